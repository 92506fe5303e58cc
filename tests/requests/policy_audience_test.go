package requests

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestNewTokenStepNeedsAudience(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	id := openid.New(t)
	put := func(step fields) error {
		return g.TryPut("route", "api", fields{
			"paths": []string{"/api"}, "use": []fields{step, {"caddy": "respond ok"}},
		})
	}

	token := fixture.With("jwt", fields{"issuer": id.URL, "claims": fields{"sub": "ada"}})
	g.WantText("storing jwt", fmt.Sprint(put(token)), "set audience")
	g.WantText("storing auth", fmt.Sprint(put(fixture.With("auth", fields{"any": []fields{token}}))), "set audience")

	header := http.Header{"Authorization": {"Bearer " + id.Token("")}}
	for audience, want := range map[string]int{"shop": 200, "wiki": 401, "any": 200} {
		if err := put(fixture.With("jwt", fields{"issuer": id.URL, "audience": audience})); err != nil {
			t.Fatal(err)
		}
		if got := g.Do(harness.Request{URL: "/api", Header: header}); got.Status != want {
			t.Errorf("a token for shop with the audience %s: got %s, want %d", audience, got, want)
		}
	}
}

// What a node loads at its first start counts as unchanged.
func TestExistingTokenStepWithoutAudience(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	config := harness.Replace(fixture.Caddyfile, "storage memory", "resources resources.yaml")
	c := harness.New(t, harness.Replace(config, "\tdgate\n", `
		dgate_jwt /site/own {
			issuer `+id.URL+`
		}
		dgate_jwt /site/google {
			issuer https://accounts.google.com
			jwks `+id.URL+`/keys
		}
		dgate
	`))
	fixture.WriteFile(t, c, "resources.yaml", fmt.Sprintf(`routes:
  - {name: site, paths: [/site/*], use: [caddy: respond ok]}
  - {name: own, paths: [/own], use: [jwt: {issuer: %[1]q}, caddy: respond ok]}
  - name: google
    paths: [/google]
    use: [jwt: {issuer: "https://accounts.google.com", jwks: "%[1]s/keys"}, caddy: respond ok]
`, id.URL))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	g := &fixture.Gateway{Caddy: c, T: t}

	header := http.Header{"Authorization": {"Bearer " + id.Token("")}}
	for path, want := range map[string]int{"/own": 200, "/google": 503, "/site/own": 200, "/site/google": 503} {
		if got := g.Do(harness.Request{URL: path, Header: header}); got.Status != want {
			t.Errorf("GET %s: got %s, want %d", path, got, want)
		}
	}

	const problem = ": jwt accepts tokens that were issued for other applications: set audience"
	g.WantText("audit", g.CLI("audit"), "route default/own"+problem, "route default/google"+problem)
	g.WantText("status", g.CLI("status"), "route default/google"+problem)

	out, err := g.Command(t.Context(), "caddy", "dgate", "check", "-f", "resources.yaml").CombinedOutput()
	if err == nil {
		t.Errorf("check succeeded with %s, want an error", out)
	}
	g.WantText("check", string(out), "own", "google", "set audience")
}
