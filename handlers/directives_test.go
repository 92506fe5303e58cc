package handlers

import (
	"encoding/json"
	"errors"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp/fileserver"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp/requestbody"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy/forwardauth"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestDirectiveSteps(t *testing.T) {
	tests := map[string]struct{ lines, want string }{
		"header":  {"request_header X-A \"a b\"\nrequest_header X-B {method}", `"X-A":["a b"],"X-B":["GET"]`},
		"matcher": {"respond /other 404\nheader /a* X-C c", `{}`},
		"block":   {"header {\n\t+X-A {http.request.host}\n\t-X-B\n}", `{}`},
		"answer":  {"respond no 403", "no"},
		"typo":    {"respnd no", "error: respnd is an unknown directive; did you mean respond?"},
		"nothing": {"", "error: there are no directives"},
		"other": {
			"file_server /etc",
			"error: file_server can be used only if the server's global option dgate has: directives file_server",
		},
		"named matcher": {
			"@a path /a\nheader @a X-A a",
			"error: line 1: named matchers cannot be used here; the field when of the step can",
		},
		"option": {
			"header X-A a\nrequest_body {\n\tbogus 1\n}",
			"error: line 3: unrecognized request_body subdirective 'bogus'",
		},
		"variable":    {"respond {$HOME}", "error: environment variables"},
		"environment": {"respond {env.HOME}", "error: the placeholder {env.HOME} cannot be used here"},
		"file": {
			"respond \"a {file./etc/passwd}\"", "error: the placeholder {file./etc/passwd} cannot be used here",
		},
		"import":          {"import /etc/passwd", "error: import cannot be used here"},
		"import in block": {"header {\nimport /etc/passwd\n}", "error: line 2: import cannot be used here"},
		"out":             {"respond a\n}\n}\nhttp://x {\nfile_server", "error: line 2: unexpected }"},
		"out, one line":   {"respond a }\nfile_server {", "error: line 1: unexpected }"},
		"open":            {"header {", "error: unclosed {"},
		"continued":       {"respond \\\nfile_server", `file_server`},
		"here document":   {"respond <<X\n  a\n  X\nfile_server", "error: line 4: file_server can be used only if"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			options, err := json.Marshal(tt.lines)
			if err != nil {
				t.Fatal(err)
			}

			step := resource.Step{Policy: "caddy", Options: options}
			var got string
			if err := testPolicies(t).Try("use[0]", step); err != nil {
				got = "error: " + strings.TrimPrefix(err.Error(), "use[0].caddy is invalid: ")
			} else {
				got = serveSteps(t, httptest.NewRequest("GET", "/a", nil), "", step).Body.String()
			}

			if strings.HasPrefix(tt.want, "error") {
				if !strings.HasPrefix(got, tt.want) {
					t.Errorf("the step %q gave %q, want the prefix %q", tt.lines, got, tt.want)
				}
				return
			}
			if !strings.Contains(got, tt.want) {
				t.Errorf("the step %q gave %q, want it to contain %q", tt.lines, got, tt.want)
			}
		})
	}

	err := testPolicies(t).Try("use[0]", resource.Step{Policy: "caddy", Options: json.RawMessage(`{}`)})
	if err == nil || err.Error() != "use[0].caddy must be a string, not object" {
		t.Errorf("Try of caddy with an object = %v, want an error that it must be a string", err)
	}
	err = testPolicies(t).Try("use[0]", resource.Step{Policy: "cors", Options: json.RawMessage(`"*"`)})
	if err == nil || err.Error() != "use[0].cors must be an object, not string" {
		t.Errorf("Try of cors with a string = %v, want an error that it must be an object", err)
	}
}

// The global option directives allows more, but only what it names, wherever that stands.
func TestDirectives(t *testing.T) {
	ctx, err := caddy.ProvisionContext(nil) // a reverse proxy needs a configuration
	if err != nil {
		t.Fatal(err)
	}

	const hidden = "forward_auth a.test {\n\turi /\n\thandle_response {\n\t\tfile_server\n\t}\n}"
	tests := map[string]struct {
		allowed     Directives
		lines, want string
	}{
		"allowed":        {Directives{"forward_auth"}, "forward_auth a.test {\n\turi /\n\tcopy_headers X-User\n}", ""},
		"still harmless": {Directives{"forward_auth"}, "encode gzip", ""},
		"other":          {Directives{"forward_auth"}, "file_server", "has: directives file_server"},
		"in a block":     {Directives{"forward_auth"}, hidden, "line 4: file_server can be used only if"},
		"both":           {Directives{"forward_auth", "file_server"}, hidden, ""},
		"in a route": {
			Directives{"route"},
			"route {\n\troute {\n\t\tfile_server\n\t}\n}",
			"line 3: file_server can be used only if",
		},
		"all":           {Directives{"*"}, "@a path /a\nroute @a {\n\tfile_server\n}", ""},
		"all, import":   {Directives{"*"}, "route {\n\timport a\n}", "line 2: import cannot be used here"},
		"all, no route": {Directives{"*"}, "log", "log"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			p := NewPolicies(ctx, nil, nil, nil)
			p.Directives = tt.allowed
			err := errors.Join(tt.allowed.Check(), p.Try("use[0]", resource.Step{
				Policy: "caddy", Options: []byte(strconv.Quote(tt.lines)),
			}))

			if tt.want == "" {
				if err != nil {
					t.Errorf("Try(%q) with the directives %v = %v, want success", tt.lines, tt.allowed, err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf(
					"Try(%q) with the directives %v = %v, want an error with %q",
					tt.lines, tt.allowed, err, tt.want,
				)
			}
		})
	}

	if err := (Directives{"encode", "forwardauth", "a b"}).Check(); err == nil ||
		strings.Count(err.Error(), "an unknown directive") != 2 {
		t.Errorf("Check with two unknown directives = %v, want both reported", err)
	}
}
