package requests

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestModuleEdition(t *testing.T) {
	t.Parallel()
	const missing = `export const requestHandler = (ctx) => Response.json([ctx.request().headers.get("x-none")])`
	g := fixture.StartSite(t, "dgate_js /site m.ts {\nedition 2027\n}\ndgate", map[string]string{"m.ts": missing})
	g.WantText("dgate_js", g.Send("GET /site").Body, "[null]")

	up := harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("up", nil, up.URL)
	g.Module("lib", missing)
	g.Route("r", "up", missing, nil)
	put := func(edition int, code string) {
		g.Put("module", "r", fields{"edition": edition, "payload": []byte(code), "imports": []string{"lib"}})
	}

	for edition, want := range map[int]string{2026: `[""]`, 2027: `[null]`} {
		put(edition, `export { requestHandler } from "lib"`)
		g.WantText("the imported hook", g.Send("GET /r").Body, want)
	}
	if g.TryPut("module", "r", fields{"edition": 2028, "payload": []byte(missing)}) == nil {
		t.Error("an unknown edition was accepted")
	}

	own := strings.TrimPrefix(up.URL, "http://")
	for code, want := range map[string]string{
		`[...h.keys()].filter((k) => k.startsWith("x-internal-")).forEach((k) => h.delete(k))`: own + " ",

		`h.set("host", "www." + h.get("host"))`:                   "www.shop.test admin",
		`return fetch(url, ctx.request())`:                        own + " admin",
		`return fetch(url, { headers: new Headers(h) })`:          own + " admin",
		`return fetch(url, { headers: Object.fromEntries(h) })`:   own + " admin",
		`return fetch(url, { headers: { host: h.get("host") } })`: "shop.test ",
	} {
		put(2027, `const url = "`+up.URL+`";
		export function requestModifier(ctx) { const h = ctx.request().headers; `+code+` }`)
		e := g.Echo(sentTo("", "/r", "Host: shop.test", "X-Internal-Role: admin"))
		if got := e.Host + " " + e.Headers["X-Internal-Role"]; got != want {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}

	put(2027, `export function requestModifier(ctx) { ctx.response().headers.append("X-A", "hook") }`)
	standard := g.Send("GET /r?header=X-A:up").Header["X-A"]
	if len(standard) != 2 {
		t.Errorf("append has not kept both values: %q", standard)
	}
}
