package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A malformed query does not skip a guard whose condition reads the query, and does not matter otherwise.
func TestConditionsOnMalformedQueries(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	for name, when := range map[string]string{
		"matcher": "query({'admin': '1'})", "placeholder": "{query.admin} == '1'",
	} {
		g.Route("step-"+name, "up", "", fixture.Use(fields{"key-auth": fields{}, "when": when}))
		g.Route("route-"+name, "up", "", nil)
		g.Route("guarded-"+name, "up", "", fields{
			"paths": []string{"/route-" + name}, "when": when, "use": []any{fixture.With("key-auth", fields{})},
		})

		for query, want := range map[string][2]int{
			"admin=1":                               {http.StatusUnauthorized, http.StatusUnauthorized},
			"admin=1&a=100%":                        {http.StatusUnauthorized, http.StatusUnauthorized},
			"admin=1&a=b;c":                         {http.StatusUnauthorized, http.StatusUnauthorized},
			"admin=0&a=100%":                        {http.StatusOK, http.StatusOK},
			"a=b;%61dmin=1":                         {http.StatusUnauthorized, http.StatusBadRequest},
			"admin=1;x":                             {http.StatusUnauthorized, http.StatusBadRequest},
			"admin=1" + strings.Repeat("&", 10_000): {http.StatusUnauthorized, http.StatusBadRequest},
		} {
			for i, path := range []string{"/step-", "/route-"} {
				if got := g.Do(harness.Request{URL: g.Site + path + name + "?" + query}).Status; got != want[i] {
					t.Errorf("%s%s?%.20s: status %d, want %d", path, name, query, got, want[i])
				}
			}
		}
	}
}
