package resource

import (
	"fmt"
	"strings"
	"testing"
)

func TestIdentityHeadersAreChecked(t *testing.T) {
	for headers, want := range map[string]string{
		`{"X-User": "sub", "Remote-Groups": "https://a.test/roles"}`: "<nil>",

		`["X-User"]`:                        "must be an object",
		`{"X-User": null}`:                  "must be a string",
		`{"X-User": ""}`:                    "must be the name of a claim",
		`{"X-User": "{http.auth.user.id}"}`: "must be the name of a claim",
		`{"sub": "X-User"}`:                 "write X-User: sub",
		`{"X_User": "sub"}`:                 "must use hyphens",
		`{"host": "sub"}`:                   "choose another",
		`{"authorization": "sub"}`:          "choose another",
		`{"X-User": "sub", "x-user": "id"}`: "is also set by identityHeaders",
		`{"x-key": "key"}`:                  "is also set by credential",
	} {
		s := Service{
			Name: "a", Namespace: "a", URLs: []string{"http://a.test"}, IdentityHeaders: []byte(headers),
			Credential: []byte(`{"secret": "a", "header": "X-Key"}`),
		}
		if got := fmt.Sprint(s.Validate()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", headers, got, want)
		}
	}
}
