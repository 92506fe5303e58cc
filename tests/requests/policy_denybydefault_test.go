package requests

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// denyByDefault is turned on last, so it meets routes that could not be stored under it.
func TestDenyByDefaultAtRequestTime(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.Replace(withDirectives("reverse_proxy"), "\tdgate\n", "\tlog\n\tdgate\n"))
	hidden := harness.NewUpstream(t, "hidden", harness.HTTP)
	key := fixture.With("key-auth", fields{})
	g.Module(
		"check",
		`export const requestModifier = (ctx) => { if (!ctx.queryParam("ok")) return new Response("", { status: 402 }) }`,
	)

	g.Module("handler", `export const requestHandler = (ctx) => ctx.send("secret")`)
	g.On("/open", nil)
	g.On("/public/{x}", fields{"public": true})
	g.On("/key", fixture.Use(fixture.With("cors", fields{"origins": "*"}), key))
	g.On("/when", fixture.KeyAuthWhen("method('POST')"))
	g.On("/query", fixture.KeyAuthWhen("query({'action': 'show'})"))
	g.On("/feed", fields{"public": true, "when": "query({'action': 'show'})"})
	g.On("/part/*", fixture.KeyAuthWhen("!{path}.startsWith('/part/closed/')"))
	g.On("/denylist", fixture.Use(fixture.With("ip", fields{"deny": "192.0.2.1"})))
	g.On("/allowlist", fixture.Use(fixture.With("ip", fields{"allow": "127.0.0.0/8"})))
	g.On("/optional", fixture.Use(fixture.With("auth", fields{"any": []any{key}, "optional": true})))
	g.On("/module", fixture.Use(fields{"module": "check"}))
	g.On("/entry", fields{"modules": []string{"check"}})
	g.On("/declared", fixture.Use(fields{"module": "check", "guard": true}))
	g.Module(
		"verdict",
		`export const requestModifier = async (ctx) => ({ no: false, yes: true, nil: null, code: 401, plain: { status: 401 } })[ctx.queryParam("v")]`,
	)

	g.On("/verdict", fixture.Use(fields{"module": "verdict", "guard": true}))
	g.Module(
		"hasty",
		`const fail = async () => { throw new Error("no") }, ask = () => fetch("`+
			harness.NewUpstream(t, "sessions", harness.HTTP).URL+`");
		export const requestModifier = async (ctx) => {
			const work = ctx.queryParam("fail") ? fail() : ask();
			if (ctx.queryParam("wait")) await work;
			if (ctx.queryParam("later")) ctx.waitUntil(work);
		}`,
	)

	g.On("/hasty", fixture.Use(fields{"module": "hasty", "guard": true}))

	// A new route with a requestHandler before its guard is refused, so the module gains that hook afterwards.
	g.Module("early", `export const requestModifier = () => {}`)
	g.On("/handler", fixture.Use(fields{"module": "early"}, key))
	g.Module("early", `export const requestHandler = (ctx) => ctx.send("secret")`)

	g.On("/later", fixture.Use(key, fields{"module": "handler"}))
	g.On("/script", fields{"service": "", "modules": []string{"handler"}})
	g.On("/proxy", fixture.Use(fixture.With("caddy", "reverse_proxy "+hidden.URL), key))
	g.On("/mirror", fixture.Use(fixture.With("mirror", fields{"to": hidden.URL})))
	g.On("/cached", fixture.Use(
		fields{"key-auth": fields{}, "when": "header({'X-Api-Key': '*'})"}, fixture.With("cache", fields{"ttl": "1h"}),
	))

	if err := g.TryPut("route", "wrong", fields{
		"paths": []string{"/wrong"}, "use": []fields{{"ip": fields{"deny": "192.0.2.1"}, "guard": true}},
	}); !strings.Contains(fmt.Sprint(err), "use[0].guard") {
		t.Errorf("a deny list as a guard: %v", err)
	}

	g.Expect("200 GET /open\n200 GET /cached\n200 GET /public/a%2Fb")
	g.SetNamespace(`"denyByDefault": true`)
	g.Expect(`
		403 GET /open
		403 OPTIONS /open Origin=https://a.test Access-Control-Request-Method=GET
		200 GET /public/a
		400 GET /public/a%2Fb
		401 GET /key
		200 GET /key key
		204 OPTIONS /key Origin=https://a.test Access-Control-Request-Method=GET
		403 GET /when key
		200 POST /when key
		200 GET /query?action=show&action=show key
		403 GET /query?action=show&action=drop key
		403 GET /query?action=drop;action=drop key
		200 GET /feed?action=show&action=show
		400 GET /feed?action=show&action=drop
		200 GET /part//other key
		403 GET /part//closed/x key
		403 GET /denylist
		200 GET /allowlist
		403 GET /optional key
		403 GET /module?ok=1
		403 GET /entry?ok=1
		402 GET /declared
		200 GET /declared?ok=1
		200 GET /verdict
		500 GET /verdict?v=no
		500 GET /verdict?v=yes
		500 GET /verdict?v=nil
		500 GET /verdict?v=code
		500 GET /verdict?v=plain
		500 GET /hasty
		500 GET /hasty?fail=1
		200 GET /hasty?wait=1
		200 GET /hasty?later=1
		403 GET /handler
		200 GET /later key
		403 GET /script
		403 GET /proxy
		403 GET /mirror
		200 GET /cached key
		403 GET /cached`)

	err := g.AwaitLog(`"reason":"[^"]*denyByDefault: no guard has accepted the request, and route open is not public`)
	if err != nil {
		t.Error(err)
	}

	for path, want := range map[string]int{
		"/open": 403, "/when": 403, "/denylist": 403, "/proxy": 403, "/key": 200, "/public/a": 200,
	} {
		if got, body := g.Explained(http.MethodGet, "localhost", path, nil); got.Status != want {
			t.Errorf("explain %s: want %d, got %s", path, want, body)
		}
	}

	if err := g.Stop(); err != nil || hidden.Requests() != 0 { // pending copies are sent on shutdown
		t.Errorf("%d requests reached an upstream without a guard; %v", hidden.Requests(), err)
	}
}
