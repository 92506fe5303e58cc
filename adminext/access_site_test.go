package adminext_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// Who gets in, and as whom, depends on the site and on the token.
func TestAccess(t *testing.T) {
	const (
		admin   = `"author":"%s","role":"admin","namespaces":["*"]`
		reader  = `"author":"token/reader","role":"read","namespaces":["default"]`
		expired = "the token old has expired"
		unknown = "unknown or deleted bearer token"
		first   = "dgate-cli token create <name> role=admin"
	)

	as := func(name string) string { return strings.Replace(admin, "%s", name, 1) }
	sites := map[string]struct {
		site adminext.Site
		want map[string]string // by token
	}{
		"open": {
			adminext.Site{}, map[string]string{"": as(""), "reader": reader, "old": expired, "nobody": unknown},
		},
		"with a token": {
			adminext.Site{Tokens: []string{tokenValue("line")}},
			map[string]string{
				"":       "a bearer token is needed",
				"line":   as("token"),
				"reader": reader,
				"old":    expired,
				"nobody": unknown,
			},
		},
		"require_token": {
			adminext.Site{RequireToken: true},
			map[string]string{"": first, "line": unknown, "reader": reader, "old": expired, "nobody": unknown},
		},
		"both of them": {
			adminext.Site{RequireToken: true, Tokens: []string{tokenValue("line")}},
			map[string]string{"": first, "line": as("token"), "reader": reader},
		},
	}

	for name, tt := range sites {
		t.Run(name, func(t *testing.T) {
			s := serveSite(t, admintest.New(t), &tt.site)
			local := s.serveLocally(t)
			local.putTokens(t, "reader: read default")
			local.setUp(
				t,
				`PUT /dgate/api/v1/token/old {"role":"admin","value":"`+tokenValue("old")+`","expiresAt":"2020-01-01"}`,
			)

			for token, want := range tt.want {
				var headers []string
				if token != "" {
					headers = []string{"Authorization", "Bearer " + tokenValue(token)}
				}

				got := s.send(t, "GET", "/dgate/access", "", headers...)
				if refused := !strings.HasPrefix(want, `"`); !strings.Contains(got.body, want) ||
					refused != (got.status == http.StatusUnauthorized) {
					t.Errorf(
						"GET /dgate/access with the token %q = %d %s, want %s (with status 401: %t)",
						token, got.status, got.body, want, refused,
					)
				}
				if got.status != http.StatusUnauthorized {
					continue
				}

				if got.header.Get("WWW-Authenticate") == "" {
					t.Errorf("the 401 for the token %q has the headers %v, want WWW-Authenticate", token, got.header)
				}
				if index := got.header.Get("X-DGate-Index"); index != "0" {
					t.Errorf("the 401 for the token %q has X-DGate-Index %q, want 0", token, index)
				}
			}
		})
	}
}

// Where something else takes bearer tokens, one that is not stored is for that, unless it was one of ours.
func TestForeignBearer(t *testing.T) {
	app := admintest.New(t)
	s := &server{App: app}
	s.serveLocally(t).putTokens(t, "reader: read default")
	for name, tt := range map[string]struct {
		bearer, user, want string
	}{
		"of an identity provider": {"eyJhbGciOi.e30.c2ln", "", `"role":"admin"`},
		"with a user":             {"dgate_laptop_key", "ada", `"author":"ada","role":"admin"`},
		"one that was deleted":    {"dgate_ci_gone", "", `"code":"unauthorized"`},
		"a stored one":            {tokenValue("reader"), "ada", `"author":"token/reader","role":"read"`},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/dgate/access", http.NoBody)
			if tt.user != "" {
				r = adminext.WithUser(r, tt.user)
			}
			w := httptest.NewRecorder()
			app.Handler().ServeHTTP(w, adminext.WithBearer(r, tt.bearer))
			if !strings.Contains(w.Body.String(), tt.want) {
				t.Errorf("%d %s, want %s", w.Code, w.Body, tt.want)
			}
		})
	}
}
