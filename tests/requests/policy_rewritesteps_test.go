package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Caddy runs only the first matching rewrite of a block. That must not reach beyond one step.
func TestRewritesOfSeparateSteps(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Replace(fixture.Caddyfile, "storage memory", "storage memory\ndirectives handle"))
	route := `{"paths": ["/*"], "use": [{"caddy": "rewrite /x /a/x\nrewrite /a/x /never"},
		{"caddy": "rewrite * /b{path}"}, {"caddy": "rewrite * /b{path}"},
		{"caddy": "handle {\nrewrite * /c{path}\n}"}, {"caddy": "handle {\nrewrite * /c{path}\n}"}, {"caddy": "respond {path}"}]}`

	a, err := harness.Do(t.Context(), harness.Request{
		Method: "PUT", URL: c.Admin + "/dgate/api/v1/route/default/r", Body: strings.NewReader(route),
	})
	if err != nil {
		t.Fatalf("creating the route: %v", err)
	}
	if a.Status != http.StatusCreated {
		t.Fatalf("creating the route: want 201, got %s", a)
	}
	if a, err = harness.Get(c.Site + "/x"); err != nil || a.Body != "/c/c/b/b/a/x" {
		t.Errorf("GET /x = %v, %v; want it rewritten to /c/c/b/b/a/x", a, err)
	}
}
