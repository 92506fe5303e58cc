package node

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Whoever watches sees requests with what they went through, and what modules write.
func TestTail(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testTail)
}

func testTail(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("shop", nil, up.URL)

	g.Route(
		"shop",
		"shop",
		`export const requestModifier = (ctx) => { console.log("hello", ctx.request().path); ctx.request().path = "/elsewhere"; }`,
		fields{"paths": []string{"/shop/{item}"}},
	)

	g.Route(
		"broken", "", `export const requestHandler = () => { throw new Error("no") }`,
		fields{"paths": []string{"/broken"}},
	)

	all, errors := watchTail(t, g, ""), watchTail(t, g, "?errors=true")
	for _, path := range []string{"/shop/7?key=secret", "/nowhere", "/broken"} {
		g.Do(harness.Request{URL: g.Site + path})
	}

	all("info  hello /shop/7")
	all("GET /shop/7 200 → shop · shop requestModifier, service shop")
	all("GET /nowhere 404 →")
	for _, next := range []func(string){all, errors} {
		next("error broken a hook failed: broken.ts:1")
		next("GET /broken 500 → broken · broken requestHandler")
	}
}

// watchTail begins to watch, and gives what compares the next event.
func watchTail(t *testing.T, g *fixture.Gateway, query string) (next func(want string)) {
	t.Helper()
	return fixture.WatchAt(t, g.Admin+"/dgate/tail"+query, "")
}
