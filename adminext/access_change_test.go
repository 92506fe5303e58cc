package adminext_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// What a token may change depends on the change, not on the endpoint alone.
func TestRightsDependOnTheChange(t *testing.T) {
	s := serveSite(t, admintest.New(t), &adminext.Site{RequireToken: true})
	local := s.serveLocally(t)
	local.setUp(
		t, `PUT /dgate/api/v1/namespace/a {"tags":["x"]}`,
		`PUT /dgate/api/v1/domain/a/shop {"patterns":["shop.example"]}`,
		`PUT /dgate/api/v1/token/passing {"role":"admin","value":"`+tokenValue("passing")+`","expiresAt":"2999-01-01"}`,
	)

	local.putTokens(t, "writer: write a", "writeall: write", "reader: read a")
	const (
		namespace = `{"kind":"namespace","put":{"name":"a","tags":["x"]}}`
		domain    = `{"kind":"domain","put":{"name":"shop","namespace":"a","patterns":["shop.example"]}}`
		service   = `{"kind":"service","put":{"name":"s","namespace":"a","urls":["http://s.example"]}}`
	)

	token := func(end string) string {
		return `{"kind":"token","put":{"name":"more","role":"admin","value":"0123456789abcdef","expiresAt":"` + end +
			`"}}`
	}
	for name, tt := range map[string]struct {
		who, operations, want string // the error
	}{
		"a resource file that lists its namespace": {"writer", namespace + "," + domain + "," + service, ""},
		"another tag of the namespace": {
			"writer", strings.Replace(namespace, `"x"`, `"y"`, 1), "is limited to a",
		},
		"another host": {
			"writer", strings.Replace(domain, "shop.example", "*", 1), "is limited to a",
		},
		"a domain that goes": {
			"writer", `{"kind":"domain","delete":{"name":"shop","namespace":"a"}}`, "is limited to a",
		},
		"the domain of another namespace": {
			"writer", strings.Replace(domain, `"a"`, `"default"`, 1), "is limited to a",
		},
		"one of two": {
			"writer", service + "," + strings.Replace(service, `"a"`, `"default"`, 1), `cannot access \"default\"`,
		},
		"a plan, by a reader": {"reader", namespace + "," + domain + "," + service, ""},
		"another host, by a reader": {
			"reader", strings.Replace(domain, "shop.example", "*", 1), "is limited to a",
		},
		"another namespace, by a reader": {
			"reader", strings.Replace(service, `"a"`, `"default"`, 1), `cannot access \"default\"`,
		},
		"a token, by a reader":      {"reader", token(""), "has the role read"},
		"a token, by a writer":      {"writeall", token(""), "has the role write"},
		"a token that lasts longer": {"passing", token("3000-01-01"), "expires later"},
		"a token without end":       {"passing", token(""), "expires later"},
		"a token that ends before":  {"passing", token("2998-01-01"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := s.send(
				t, "POST", "/dgate/api/v1/apply?dryRun=true", `{"operations":[`+tt.operations+`]}`, "Authorization",
				"Bearer "+tokenValue(tt.who),
			)
			if tt.want == "" {
				if got.status != http.StatusOK {
					t.Errorf("dry run by %s = %d %s, want 200", tt.who, got.status, got.body)
				}
				return
			}

			if got.status != http.StatusForbidden {
				t.Errorf("dry run by %s = %d %s, want 403", tt.who, got.status, got.body)
			}
			if !strings.Contains(got.body, tt.want) {
				t.Errorf("dry run by %s = %s, want an error with %q", tt.who, got.body, tt.want)
			}
		})
	}
}

// The CLI of 0.12.0 sends strict=all and the retired fields, which its nodes have also stored.
func TestWriterMayListNamespaceWithRetiredFields(t *testing.T) {
	const namespace = `{"name":"a","strictPaths":true,"strictGuards":true}`
	app := admintest.New(t)
	stored := state.Op{Key: resource.Key{Kind: "namespace", Name: "a"}, Data: []byte(namespace)}
	if _, err := app.Store.Propose(t.Context(), stored); err != nil {
		t.Fatal(err)
	}
	s := serveSite(t, app, &adminext.Site{RequireToken: true})
	s.serveLocally(t).putTokens(t, "writer: write a")

	got := s.send(
		t, "POST", "/dgate/api/v1/apply?strict=all", `{"operations":[{"kind":"namespace","put":`+namespace+`}]}`,
		"Authorization", "Bearer "+tokenValue("writer"),
	)
	if got.status != http.StatusOK || !strings.Contains(got.body, `"action":"unchanged"`) {
		t.Errorf("got %d %s, want 200 and the action unchanged", got.status, got.body)
	}
}
