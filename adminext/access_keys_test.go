package adminext_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// serveKeys returns a site with the token signup for the namespace a, and the token signups for all.
func serveKeys(t *testing.T) *server {
	t.Helper()
	s := serveSite(t, admintest.New(t), &adminext.Site{RequireToken: true})
	local := s.serveLocally(t)
	local.setUp(t,
		`PUT /dgate/api/v1/namespace/a {}`,
		`PUT /dgate/api/v1/namespace/b {}`,
		`PUT /dgate/api/v1/consumer/a/ada {}`,
		`PUT /dgate/api/v1/consumer/b/ada {}`,
		`POST /dgate/api/v1/apply {"operations":[
			{"kind":"consumer","project":"shop","put":{"namespace":"a","name":"staff"}},
			{"kind":"key","project":"shop",
				"put":{"namespace":"a","name":"listed","consumer":"ada","value":"0123456789abcdef-1"}}]}`,
		`PUT /dgate/api/v1/key/a/manual {"consumer":"staff","value":"0123456789abcdef-2"}`,
		`PUT /dgate/api/v1/key/b/foreign {"consumer":"ada","value":"0123456789abcdef-3"}`,
	)

	local.putTokens(t, "signup: keys a", "signups: keys")
	return s
}

func TestKeysRoleByEndpoint(t *testing.T) {
	allowed := []string{
		"GET /dgate/api/v1/usage", "GET /dgate/api/v1/consumer/{namespace}/{name}/usage", "GET /dgate/stats/keys",
	}
	for _, kind := range []string{" /dgate/api/v1/consumer", " /dgate/api/v1/key"} {
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			allowed = append(allowed, method+kind, method+kind+"/{namespace}", method+kind+"/{namespace}/{name}")
		}
	}

	s := serveKeys(t)
	fill := strings.NewReplacer("{namespace}", "a", "{index}", "1", "{", "", "}", "")
	for _, endpoint := range adminext.Endpoints() {
		method, path, _ := strings.Cut(fill.Replace(endpoint), " ")
		if path == "/dgate" {
			path += "/"
		}

		want := leastTokenFor(endpoint) != "" && !slices.Contains(allowed, endpoint)
		for _, token := range []string{"signup", "signups"} {
			for _, query := range []string{"?namespace=a", "?namespace=a&dryRun=true"} {
				if status, text := s.status(t, method, path+query, token); (status == http.StatusForbidden) != want {
					t.Errorf("%s%s as %s: %d %s", endpoint, query, token, status, text)
				}
			}
		}
	}
}

func TestKeysRoleByResource(t *testing.T) {
	s := serveKeys(t)
	const value = `"value":"0123456789abcdef-4"}`
	for _, test := range []struct {
		method, path, body string
		want               int
	}{
		{"PUT", "consumer/a/bob", `{"plan":"free"}`, 201},
		{"PUT", "key/a/bob", `{"consumer":"bob",` + value, 201},
		{"DELETE", "key/a/bob", "", 204},
		{"DELETE", "consumer/a/bob", "", 204},

		// Another namespace.
		{"GET", "key?namespace=b", "", 403},
		{"GET", "key/foreign?namespace=b", "", 403},
		{"GET", "consumer/b/ada/usage", "", 403},
		{"GET", "usage?namespace=b", "", 403},
		{"PUT", "consumer/b/ada", `{}`, 403},
		{"PUT", "consumer/a/bob", `{"namespace":"b"}`, 400},
		{"PUT", "consumer?namespace=a", `{"name":"bob","namespace":"b"}`, 403},
		{"DELETE", "key?namespace=a", `{"name":"foreign","namespace":"b"}`, 403},

		// Members of a project, and their keys.
		{"PUT", "consumer/a/staff", `{"plan":"gold"}`, 403},
		{"PUT", "consumer", `{"name":"staff","namespace":"a"}`, 403},
		{"PUT", "consumer/a/bob", `{"project":"shop"}`, 201},
		{"DELETE", "consumer/a/bob", "", 204}, // it has not become a member
		{"DELETE", "key/a/listed", "", 403},
		{"DELETE", "key/a/manual", "", 403},
		{"PUT", "key/a/manual", `{"consumer":"ada",` + value, 403},
		{"PUT", "key/a/new", `{"consumer":"staff",` + value, 403},
	} {
		got := s.send(t, test.method, "/dgate/api/v1/"+test.path, test.body,
			"Authorization", "Bearer "+tokenValue("signup"))
		if got.status != test.want {
			t.Errorf(
				"%s %s %s with the role keys = %d %s, want %d",
				test.method, test.path, test.body, got.status, got.body, test.want,
			)
		}
	}
}

// Otherwise, the role could read a variable, or get its hash.
func TestKeysRoleExpandsNoVariables(t *testing.T) {
	t.Setenv("A_LONG_VARIABLE", "0123456789abcdef-1") // as a key, this would conflict with a/listed
	t.Setenv("ITS_END", "abcdef-1")
	s := serveKeys(t)
	for value, want := range map[string]int{
		"0123456789{env.ITS_END}": http.StatusCreated,
		"{env.A_LONG_VARIABLE}":   http.StatusBadRequest, // anyone could guess the unexpanded text
	} {
		body := `{"consumer":"ada","value":"` + value + `","tags":["{env.A_LONG_VARIABLE}"]}`
		got := s.send(t, "PUT", "/dgate/api/v1/key/a/new", body, "Authorization", "Bearer "+tokenValue("signup"))
		if got.status != want {
			t.Errorf("PUT of the key %s = %d %s, want %d", value, got.status, got.body, want)
		}
		if strings.Contains(got.body, "abcdef-1") {
			t.Errorf("PUT of the key %s = %s, want a response without the variable's value", value, got.body)
		}
	}
}

func TestKeysOfConsumer(t *testing.T) {
	s := serveKeys(t)
	for query, want := range map[string]string{
		"*":                `["listed","manual"]`,
		"*&consumer=ada":   `["listed"]`,
		"a&consumer=staff": `["manual"]`,
		"a&consumer=ad":    `[]`,
		"a&consumer=":      `[]`,
	} {
		got := s.send(
			t,
			"GET",
			"/dgate/api/v1/key?namespace="+query,
			"",
			"Authorization",
			"Bearer "+tokenValue("signup"),
		)
		if gjson.Get(got.body, "data.#.name").Raw != want {
			t.Errorf("%s: %s, want %s", query, got.body, want)
		}
	}
}
