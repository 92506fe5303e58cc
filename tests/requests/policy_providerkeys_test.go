package requests

import (
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// While an identity provider is down, its tokens stay valid across reloads and changes of the route.
func TestProviderKeysSurviveReloads(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	provider := openid.New(t)
	config := harness.Replace(
		fixture.Caddyfile,
		"\tdgate\n",
		"\tdgate_jwt /site {\nissuer "+provider.URL+"\naudience shop\n}\ndgate\n",
	)

	g := fixture.Start(t, config)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("site", "up", "", nil)
	g.Route("route", "up", "", fixture.Use(fixture.With("jwt", fields{"issuer": provider.URL, "audience": "any"})))
	header := http.Header{"Authorization": {"Bearer " + provider.Token("")}}

	wantAdmitted := func(when string) {
		t.Helper()
		for _, path := range []string{"/site", "/route"} {
			if got := g.Do(harness.Request{URL: path, Header: header}); got.Status != http.StatusOK {
				t.Errorf("GET %s with a valid token %s: want 200, got %s", path, when, got)
			}
		}
	}

	wantAdmitted("before the outage")
	provider.Close()

	if err := g.Write(harness.Replace(config, "dgate_jwt", "header X-Reloaded yes\ndgate_jwt")); err != nil {
		t.Fatal(err)
	}
	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}

	wantAdmitted("after a reload")
	g.Route(
		"route",
		"up",
		"",
		fixture.Use(fixture.With("jwt", fields{"issuer": provider.URL, "audience": openid.ClientID})),
	)

	wantAdmitted("after a change")
}
