package handlers

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// sendThrough sends a GET through the steps of a namespace and those of a route, both as elements of a list `use`.
// The only valid API key is k.
func sendThrough(t *testing.T, namespace, route string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	steps := func(use string) []resource.Step {
		n := &resource.Namespace{Name: "shop", Use: []byte("[" + use + "]")}
		if err := n.Validate(); err != nil {
			t.Fatal(err)
		}
		return n.Steps()
	}

	chain := &gateway.Chain{Steps: append(steps(namespace), steps(route)...), NumNamespaceSteps: len(steps(namespace))}
	chain.IDs = make([]string, len(chain.Steps))
	p := testPolicies(t)
	p.env.Consumers = oneKey("k")
	p.Keep([]*gateway.Chain{chain})
	if err := p.Problem(); err != nil {
		t.Fatal(err)
	}

	r := httptest.NewRequest("GET", "/", nil)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	return serve(t, p, chain, r, "192.0.2.1")
}

// The upstream gets identity headers only from verified credentials.
func TestIdentityHeaders(t *testing.T) {
	const (
		skipped = `, "when": "method('POST')"}`
		key     = `{"key-auth": {"headers": {"x-user": "id"}}`
		jwt     = `{"jwt": {"secret": "a", "headers": {"X-User": "sub"}}`
		inPlace = `{"key-auth": {"headers": {"X-Api-Key": "id"}}`
	)

	for name, tt := range map[string]struct{ use, key, want string }{
		"no such step":     {`{"key-auth": {}}`, "k", `{"X-User":["eve"]}`},
		"key-auth runs":    {key + "}", "k", `{"X-User":["ada"]}`},
		"key-auth skipped": {key + skipped, "", `{}`},
		"jwt skipped":      {jwt + skipped, "", `{}`},
		"oidc skipped": {
			`{"oidc": {"issuer": "https://a.test", "client_id": "a", "secret": "a", "headers": {"X-User": "sub"}}` +
				skipped,
			"",
			`{}`,
		},
		"auth skipped":       {`{"auth": {"any": [` + jwt + `}]}` + skipped, "", `{}`},
		"guest":              {`{"auth": {"any": [` + key + `}], "optional": true}}`, "", `{}`},
		"another method":     {`{"auth": {"any": [` + jwt + `}, {"key-auth": {}}]}}`, "k", `{}`},
		"later step skipped": {key + "}, " + jwt + skipped, "k", `{"X-User":["ada"]}`},
		"later guest": {
			key + `}, {"auth": {"any": [` + jwt + `}], "optional": true}}`, "k", `{"X-User":["ada"]}`,
		},
		"before other steps": {
			`{"caddy": "request_header X-Copy a{header.X-User}"}, ` + jwt + skipped, "", `{"X-Copy":["a"]}`,
		},
		"before conditions":   {key + `, "when": "{header.X-User} == ''"}`, "k", `{"X-User":["ada"]}`},
		"replaces the key":    {inPlace + "}", "k", `{"X-Api-Key":["ada"],"X-User":["eve"]}`},
		"directive skipped":   {`{"caddy": "request_header X-User: {http.auth.user.id}"` + skipped, "", `{}`},
		"directive's matcher": {`{"caddy": "request_header /other +X-User u-{http.auth.user.id}"}`, "", `{}`},
		"directive, guest":    {`{"caddy": "request_header X-User {http.auth.user.id}"}`, "", `{"X-User":[""]}`},
		"other directive":     {`{"caddy": "request_header X-User constant"` + skipped, "", `{"X-User":["eve"]}`},
		"same, skipped":       {inPlace + skipped, "bob", `{"X-User":["eve"]}`},
	} {
		t.Run(name, func(t *testing.T) {
			headers := []string{"X-User: eve"}
			if tt.key != "" {
				headers = append(headers, "X-Api-Key: "+tt.key)
			}
			if w := sendThrough(t, "", tt.use, headers...); strings.TrimSpace(w.Body.String()) != tt.want {
				t.Errorf("got %d %s, want %s", w.Code, w.Body, tt.want)
			}
		})
	}
}

// A key that the namespace's step has removed still counts for the route's.
func TestRemovedKeyCountsForLaterStep(t *testing.T) {
	for plan, want := range map[string]int{"gold": 200, "silver": 403} {
		w := sendThrough(
			t, `{"key-auth": {}}`, `{"auth": {"any": [{"key-auth": {"plans": "`+plan+`"}}], "optional": true}}`,
			"X-Api-Key: k",
		)
		if w.Code != want {
			t.Errorf("%s: got %d, want %d", plan, w.Code, want)
		}
	}
}

func TestWhenUnset(t *testing.T) {
	const guard, number = `"key-auth": {}`, `int({header.X-Version}) < 2`
	for _, tt := range []struct {
		step, when, header string
		want               int
	}{
		{guard, `{http.auth.user.id} == ''`, "", 401},
		{guard, `{http.auth.user.id} == null`, "", 401},
		{guard, `{http.auth.user.id} != ''`, "", 200},
		{guard, `!{http.auth.user.email}.endsWith('@shop.example')`, "", 401},
		{guard, `{cookie.beta} in ['', 'no']`, "", 401},
		{guard, `{query.a} != 'b' && size({header.X-A}) == 0`, "", 401},
		{guard, number, "X-Version: 2", 200},
		{guard, number, "X-Version: two", 500},
		{guard, number, "", 401},
		{`"ip": {"deny": "192.0.2.1"}`, number, "", 403},
		{`"validate": {"query": {"required": ["a"]}}`, number, "", 400},
		{`"cors": {"origins": "*"}`, number, "", 200},
		{`"caddy": "error 418"`, number, "X-Version: 1", 418},
		{`"caddy": "error 418"`, number, "", 400},
	} {
		when, _ := json.Marshal(tt.when)
		w := sendThrough(t, "", fmt.Sprintf(`{%s, "when": %s}`, tt.step, when), tt.header)
		if w.Code != tt.want || w.Header().Get("Access-Control-Allow-Origin") == "*" {
			t.Errorf(
				"%s when %s, header %q: got %d %v, want %d", tt.step, tt.when, tt.header, w.Code, w.Header(), tt.want,
			)
		}
	}
}

// One cors step runs: the first of the route that applies, else the namespace's, at the position of the first.
func TestCORSOfRouteReplacesNamespace(t *testing.T) {
	const all, admin = `{"cors": {"origins": "*"}}`, `{"cors": {"origins": "https://admin.test"}`
	for name, tt := range map[string]struct{ namespace, route, origin, want string }{
		"other origin":  {all, admin + "}", "https://other.test", "200 "},
		"own origin":    {all, admin + "}", "https://admin.test", "200 https://admin.test"},
		"wider":         {admin + "}", all, "https://other.test", "200 *"},
		"skipped":       {all, admin + `, "when": "method('POST')"}`, "https://other.test", "200 *"},
		"first of two":  {"", admin + `, "when": "method('GET')"}, ` + all, "https://other.test", "200 "},
		"before guards": {all + `, {"key-auth": {}}`, admin + "}", "https://admin.test", "401 https://admin.test"},
	} {
		t.Run(name, func(t *testing.T) {
			w := sendThrough(t, tt.namespace, tt.route, "Origin: "+tt.origin)
			if got := fmt.Sprint(w.Code, " ", w.Header().Get("Access-Control-Allow-Origin")); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestTraitsOfDirectives(t *testing.T) {
	for _, tt := range []struct {
		lines    string
		identity []string
		rewrites bool
	}{
		{"forward_auth a.test {\nuri /check\ncopy_headers X-A X-User\n}", []string{"X-A", "X-User"}, false},
		{
			"forward_auth a.test {\ncopy_headers {\nX-A\nRemote-User>X-User\n}\nuri /\n}\nrewrite * /a",
			[]string{"X-A", "X-User"},
			true,
		},
		{"uri strip_prefix /v1", nil, true},
		{"header X-User {http.auth.user.id}", nil, false},
	} {
		options, _ := json.Marshal(tt.lines)
		if got := policyinfo.TraitsOf("caddy", options); !slices.Equal(got.IdentityHeaders, tt.identity) ||
			got.RewritesPath != tt.rewrites {
			t.Errorf("%q: got %+v", tt.lines, got)
		}
	}
}
