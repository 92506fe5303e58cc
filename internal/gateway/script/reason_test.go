package script

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestScriptReason(t *testing.T) {
	modules := []*resource.Module{
		{Payload: []byte("bad.idea; user.address; service('auth')")},
		{
			Payload: []byte(
				"throw new Error('out of stock'); throw new Error(`bad token ${token} of ${user}`); throw Error('id=' + id)",
			),
		},
	}

	for message, want := range map[string]string{
		"Error: out of stock":              "Error: out of stock",
		"Error: bad token s3cret of ada":   "Error: bad token …",
		"Error: bad token user":            "Error: bad token …",
		"Error: id=s3cret":                 "Error: …",
		"s3cret":                           "…",
		"Error":                            "Error",
		"SyntaxError: Unexpected 's3cret'": "SyntaxError: …",
		"TypeError: Cannot read property 'address' of undefined": "TypeError: Cannot read property 'address' of undefined",
		"TypeError: Cannot read property 's3cret' of undefined":  "TypeError: Cannot read property '…' of undefined",

		"SyntaxError: invalid character '<' looking for beginning of value": "SyntaxError: … is not valid JSON",
		"TypeError: service auth: s3cret: EOF":                              "TypeError: service auth: … EOF",
		"TypeError: service s3cret: s3cret":                                 "TypeError: service…",

		"SyntaxError: unexpected end of JSON input":                        "SyntaxError: unexpected end of JSON input",
		"TypeError: Invalid URL: s3cret":                                   "TypeError: Invalid URL: …",
		`TypeError: service("auth").fetch: there is no service "auth"`:     `TypeError: service("auth").fetch: there is no service …`,
		`TypeError: service("s3cret").fetch: there is no service "s3cret"`: "TypeError: …",

		"Error: read the upstream's body: " + errEventStream.Error(): "Error: " + errEventStream.Error(),
	} {
		got := SafeReason(&js.Error{Kind: js.Throw, File: "m.ts", Line: 1, Column: 2, Message: message}, modules)
		if got != "m.ts:1:2: "+want {
			t.Errorf("%s: got %s, want %s", message, got, want)
		}
	}

	got := SafeReason(&js.Error{Kind: js.CPU, Message: "exceeded the CPU limit"}, modules)
	if got != "exceeded the CPU limit" {
		t.Errorf("SafeReason of a CPU limit error = %q, want its message unchanged", got)
	}
}
