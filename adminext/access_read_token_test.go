package adminext_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
)

// A read token gets the same response for the stored value as for any other.
func TestReadTokenCannotGuess(t *testing.T) {
	cert, key := resourcetest.Certificate(t, "shop.example")
	otherCert, otherKey := resourcetest.Certificate(t, "shop.example")
	const right, wrong = "the-stored-value-0123", "another-value-0123456"
	s := serveSite(t, admintest.New(t), &adminext.Site{RequireToken: true})
	local := s.serveLocally(t)
	local.setUp(t, `PUT /dgate/api/v1/namespace/a {}`, `PUT /dgate/api/v1/secret/a/s {"data":"`+right+`"}`,
		`PUT /dgate/api/v1/consumer/a/c {}`, `PUT /dgate/api/v1/key/a/k {"consumer":"c","value":"`+right+`"}`,
		fmt.Sprintf(`PUT /dgate/api/v1/domain/a/d {"patterns":["shop.example"],"cert":%q,"key":%q}`, cert, key),
		`PUT /dgate/api/v1/token/t {"role":"admin","value":"`+right+`"}`)

	local.putTokens(t, "reader: read a", "readall: read", "writer: write a")
	send := func(who, query, kind, fields, guess string) answer {
		quoted, _ := json.Marshal(guess)
		body := `{"operations":[{"kind":"` + kind + `","put":{` + strings.ReplaceAll(fields, "GUESS", string(quoted)) +
			`}}]}`
		return s.send(t, "POST", "/dgate/api/v1/apply"+query, body, "Authorization", "Bearer "+tokenValue(who))
	}

	version := regexp.MustCompile(`,"version":\d+`)
	const secret, domain = `"name":"s","namespace":"a","data":GUESS`, `"name":"d","namespace":"a","patterns":["shop.example"],"key":GUESS,"cert":%q`
	for name, tt := range map[string]struct{ kind, fields, want string }{
		"secret": {"secret", secret, `"action":"unchanged","uncompared":["data"]`},
		"secret and tags": {
			"secret",
			secret + `,"tags":["x"]`,
			`"fields":[{"field":"tags","old":null,"new":["x"]}],"uncompared":["data"]`,
		},
		"new secret": {"secret", `"name":"new","namespace":"a","data":GUESS`, `"action":"created"}`},
		"key": {
			"key",
			`"name":"k","namespace":"a","consumer":"c","value":GUESS`,
			`"action":"unchanged","uncompared":["hash"]`,
		},
		"new key":     {"key", `"name":"new","namespace":"a","consumer":"c","value":GUESS`, `"action":"created"`},
		"invalid key": {"key", `"name":"new","namespace":"a","consumer":"c","value":GUESS,"tags":[""]`, "tags[0]"},
		"key of nobody": {
			"key", `"name":"new","namespace":"a","consumer":"nobody","value":GUESS`, "consumer not found",
		},
		"token":       {"token", `"name":"t","role":"admin","value":GUESS`, "needs the role admin"},
		"private key": {"domain", fmt.Sprintf(domain, cert), `"uncompared":["key"]`},
		"new certificate": {
			"domain", fmt.Sprintf(domain, otherCert), `"fields":[{"field":"cert"}],"uncompared":["key"]`,
		},
	} {
		guesses := [2]string{right, wrong}
		if tt.kind == "domain" {
			guesses = [2]string{key, otherKey}
		}

		for _, who := range []string{"reader", "readall"} {
			for _, query := range []string{
				"?dryRun=true", "?dryRun=true&strict=true", "", "?dryRun=false", "?dryRun=1",
			} {
				a, b := send(
					who, query, tt.kind, tt.fields, guesses[0],
				), send(who, query, tt.kind, tt.fields, guesses[1])
				if a.status != b.status || a.body != b.body {
					t.Errorf(
						"%s, by %s with %q: want the same response to both guesses\nright: %d %s\nwrong: %d %s",
						name, who, query, a.status, a.body, b.status, b.body,
					)
				}
				if !strings.Contains(query, "dryRun=true") && a.status != http.StatusForbidden {
					t.Errorf("%s: apply by %s with %q = %d %s, want 403", name, who, query, a.status, a.body)
				}
			}
		}

		got := send("readall", "?dryRun=true", tt.kind, tt.fields, guesses[1])
		if !strings.Contains(version.ReplaceAllString(got.body, ""), tt.want) {
			t.Errorf("%s: dry run with a wrong guess = %s, want it to contain %s", name, got.body, tt.want)
		}
	}

	// A write token compares, and may list its domain with the private key.
	got := send("writer", "?dryRun=true", "secret", secret, wrong)
	if !strings.Contains(got.body, `"action":"changed"`) || strings.Contains(got.body, "readOnly") {
		t.Errorf("a writer's dry run with another value = %s, want the action changed, without readOnly", got.body)
	}
	if got := send(
		"writer", "", "domain", fmt.Sprintf(domain, cert), key,
	); !strings.Contains(got.body, `"action":"unchanged"`) {
		t.Errorf("a writer's apply of the stored domain = %s, want the action unchanged", got.body)
	}

	for _, cert := range []string{cert, otherCert} {
		got := send("writer", "", "domain", fmt.Sprintf(domain, cert), otherKey)
		if got.status != http.StatusForbidden {
			t.Errorf("a writer's apply of the domain with another key = %d %s, want 403", got.status, got.body)
		}
	}
}
