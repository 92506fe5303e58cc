package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// No reading of a path avoids a guard's condition, intended exceptions still work, and explain agrees.
func TestAmbiguousPathsInConditions(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("s", fields{}, harness.NewUpstream(t, "up", harness.HTTP).URL)
	for when, tt := range map[string]struct{ public, ambiguous, loose string }{
		`path('/admin/*') && !path('/admin/login')`: {
			"/ /a/ /a//b /a%2Fb /A;b /admin/login", "/admin/..%2Fx /admin%5Cx /a/..;/admin/x",
			"/admin /ADMIN /admin;a/x",
		},
		`!path('/health', '/public/*')`: {
			"/health /public/ /public/A/ /public/a%2Fb", "/admin/..%2Fpublic/x /public/..%5Cadmin /public%2Fx", "",
		},
		`path('*.pdf', '/u/*/keys/')`:  {"/a.png /u/7", "", "/a.pdf/ /a.pdf;b /u/7/keys"},
		`path_regexp('^/apiKeys$')`:    {"/apiKeys/x", "/%5CapiKeys", "/apikeys /APIKEYS/"},
		`{path}.startsWith('/admin/')`: {"/a//b", "//admin/x /a/..%2Fadmin/x", "/Admin/x"},
		`{file} == 'secret'`:           {"/a/b/", "/a%5Csecret", "/a/Secret /a/secret/"},
		`{http.request.orig_uri.path} == '/a' && {http.request.host} == 'localhost'`: {"/b/", "//a", "/a/ /A"},
	} {
		g.Put("route", "r", fields{
			"paths":   []string{"/*"},
			"methods": []string{"*"},
			"service": "s",
			"use":     []fields{{"key-auth": fields{}, "when": when}},
		})

		paths := map[int]string{http.StatusOK: tt.public, http.StatusBadRequest: tt.ambiguous + " " + tt.loose}
		for want, list := range paths {
			for path := range strings.FieldsSeq(list) {
				got := g.Fate(http.MethodGet, "localhost", path, http.Header{})
				explained, body := g.Explained(http.MethodGet, "localhost", path, nil)
				if got.Status != want || explained.Status != want {
					t.Errorf("%s: %s is %d, want %d; explained as %s", when, path, got.Status, want, body)
				}
			}
		}
	}
}
