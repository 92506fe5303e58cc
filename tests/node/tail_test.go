package node

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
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

	all("info shop hello /shop/7")
	all("GET /shop/7 200 → shop · shop requestModifier, service shop")
	all("GET /nowhere 404 →")
	for _, next := range []func(string){all, errors} {
		next("error broken a hook failed: broken.ts:1")
		next("GET /broken 500 → broken · broken requestHandler")
	}
}

// The tail of a route has what any of its hooks log, but nothing from another route that shares the module's VMs.
func TestTailOfRouteShowsModuleLogs(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)

	g.Module("talk", `
		const say = (hook) => (ctx) => console.log(hook, ctx.route().name);
		export const authenticate = (ctx) => { say("authenticate")(ctx); return { sub: "ada" }; };
		export const fetchUpstream = say("fetchUpstream");
		export const requestModifier = say("requestModifier");
		export const responseModifier = (ctx) => { say("responseModifier")(ctx); throw new Error("no"); };
		export const errorHandler = say("errorHandler");`)
	g.Module("later", `export const requestHandler = (ctx) => {
		const pause = () => new Promise((resolve) => setTimeout(resolve, 1));
		ctx.waitUntil(pause().then(() => console.log("waitUntil")));
		ctx.request().path = "/already%20encoded";
		return new Response();
	};`)
	g.Module("messages", `
		export const clientMessage = () => console.log("clientMessage");
		export const upstreamMessage = () => console.log("upstreamMessage");`)

	talk := fixture.Use(fixture.With("authenticate", fields{"module": "talk"}), fields{"module": "talk"})
	g.Route("shop", "up", "", talk)
	g.Route("blog", "up", "", talk)
	g.Route("later", "", "", fixture.Use(fields{"module": "later"}))
	g.Route("socket", "up", "", fixture.Use(fixture.With("websocket", fields{"module": "messages"})))

	shop := watchTail(t, g, "?route=shop")
	g.ExpectStatus(g.Site+"/blog", http.StatusInternalServerError)
	g.ExpectStatus(g.Site+"/shop", http.StatusInternalServerError)
	for hook := range strings.FieldsSeq("authenticate fetchUpstream requestModifier responseModifier errorHandler") {
		shop("info shop " + hook + " shop")
	}

	later := watchTail(t, g, "?route=later")
	g.Do(harness.Request{URL: "/later"})
	later("warn later later.ts:4")
	// The tail may have the request before or after this line, so it is looked up in the log.
	if err := g.AwaitLog(`"msg":"waitUntil","route":"later"`); err != nil {
		t.Error(err)
	}

	socket := watchTail(t, g, "?route=socket")
	if _, err := harness.Talk(g.Site+"/socket", "hi"); err != nil {
		t.Fatal(err)
	}
	socket("info socket clientMessage")
	socket("info socket upstreamMessage")
}

// A tail ends with a message when its token expires, also if there are no requests. On a slow machine, the token may
// expire before the tail begins, which has the same message.
func TestTailSaysThatItsTokenExpired(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, fixture.GuardedSite)
	const token = "text-of-a-brief-token"
	expiry := time.Now().Add(4 * time.Second).Format(time.RFC3339)
	g.CLI("token", "create", "brief", "role=read", "namespaces=*", "value="+token, "expiresAt="+expiry)

	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	out, err := g.Command(ctx, "dgate-cli", "tail", "--admin", g.Site, "--token", token).CombinedOutput()
	if want := "the token brief has expired"; !strings.Contains(string(out), want) {
		t.Errorf("tail = %q, %v, want the message %q", out, err, want)
	}
}

// watchTail begins to watch, and gives what compares the next event.
func watchTail(t *testing.T, g *fixture.Gateway, query string) (next func(want string)) {
	t.Helper()
	return fixture.WatchAt(t, g.Admin+"/dgate/tail"+query, "")
}
