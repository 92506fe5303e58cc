package node

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// homeModule is a backend for a frontend. Its calls and its response contain the time and random values.
const homeModule = `== home.ts
import { service } from "dgate";
const get = async (name, init) => (await service(name).fetch("/", init)).text();
export const requestHandler = async () => {
  const id = crypto.randomUUID();
  const search = { method: "POST", body: JSON.stringify({ id, at: Date.now() }) };
  const user = await get("app"), orders = await get("next", search);
  return Response.json({ id, at: Date.now(), user, orders });
};
`

func TestDeployComparesModuleThatCallsServices(t *testing.T) {
	t.Parallel()
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	s.files += homeModule
	s.busy = []string{"/home"}
	s.edit(`modules: → modules: + {name: home, payloadFile: home.ts}
		routes: → routes: + {name: home, paths: [/home], public: true, use: [module: home]}`)
	s.mustRun("apply -f $NS")

	s.edit("user, orders }) → user })")
	if out, code := s.deploy(""); code != 2 || !strings.Contains(out, "--accept response:route/home:body") {
		t.Errorf("a dropped field: exit code %d, want 2 because of the body:\n%s", code, out)
	}

	s.edit(`user }) → user, orders })
		user = await get("app"), orders = await get("next", search) → [orders, user] = await Promise.all($CALLS)
		$CALLS → [get("next", search), get("app", { headers })]
		const search → const headers = { "X-Id": crypto.randomUUID(), "X-Time": String(Date.now()) }; const search`)
	if out, code := s.deploy(""); code != 0 || strings.Contains(out, "could not compare") {
		t.Errorf("a refactoring: exit code %d, want 0 with all requests compared:\n%s", code, out)
	}
}

func TestRehearsalReplaysCalls(t *testing.T) {
	t.Parallel()
	const credential = "stored-credential"
	var received atomic.Int64
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch r.URL.Path {
		case "/hang": // not counted, because the module may give up before the request arrives
			<-r.Context().Done()
			return
		case "/token":
			fmt.Fprint(w, "issued-token")
		case "/echo":
			fmt.Fprint(w, r.Header.Get("Authorization"))
		case "/moved":
			http.Redirect(w, r, "/a", http.StatusFound)
		case "/large":
			fmt.Fprint(w, strings.Repeat("x", 300<<10))
		default:
			w.(http.Flusher).Flush() // so that the length is unknown
			fmt.Fprint(w, r.URL.Path, r.Header.Get("Accept-Language"))
		}
		received.Add(1)
	}))
	t.Cleanup(upstream.Close)

	g := fixture.Start(t, fixture.CanarySite)
	g.Put("secret", "api", fields{"data": credential})
	g.Service("api", fields{"credential": fields{"secret": "api"}}, upstream.URL)
	worker := func(body string) string {
		return `import { service } from "dgate";
			const UP = "` + upstream.URL + `";
			const get = async (path, init) => (await service("api").fetch(path, init)).text();
			const lang = (value) => get("/a", { headers: { "Accept-Language": value } });
			export default { async fetch(request, env, ctx) {
				let out = "";
				` + body + `;
				return new Response(out);
			} }`
	}

	const (
		same       = candidate.Unchanged
		otherBody  = "differs in response body"
		unrecorded = "undecided: a module sends a request to service api that was not recorded"
	)
	for _, tt := range []struct {
		name, live string
		old, new   string // an edit of live. Without one, the change only adds a statement
		calls      int64  // that the upstream counts for the live request
		want       string
	}{
		{"plain fetch", `out = (await fetch(UP + "/moved")).url`, ".url", ".redirected", 2, otherBody},
		{"the Worker's origin", `out = await (await fetch(request)).text()`, "text()", "text() + 1", 1, otherBody},
		{
			"the order of arrival", `await Promise.all([..."abcdef"].map((p) => get("/" + p).then((s) => out += s)))`,
			"", "", 6, same,
		},
		{
			"calls that differ in a header", `const a = await lang("de"), b = await lang("fr"); out = a + b`,
			`a = await lang("de"), b = await lang("fr")`, `b = await lang("fr"), a = await lang("de")`, 2, same,
		},
		{"a random query", `out = await get("/a?n=" + Math.random())`, "", "", 1, same},
		{"a query in another spelling", `out = await get("/a?x=1%202&y=3")`, "x=1%202&y=3", "y=3&x=1+2", 1, same},
		{"another query", `out = await get("/a?x=1&x=2")`, "x=1&x=2", "x=2&x=1", 1, unrecorded},
		{
			"a form", `const body = new FormData(); body.set("a", "b"); out = await get("/a", { method: "POST", body })`,
			"", "", 1, same,
		},
		{
			"a further random id", `out = await get("/a") + crypto.randomUUID()`,
			"out =", "crypto.randomUUID(); out =", 1, same,
		},
		{
			"one random id less", `crypto.randomUUID(); out = await get("/a") + crypto.randomUUID()`,
			"crypto.randomUUID();", "", 1, same,
		},
		{
			"a further random id, and a dropped field", `out = await get("/a"); out += crypto.randomUUID()`,
			"out +=", "crypto.randomUUID(); out =", 1, otherBody,
		},
		{
			"a reused random id", `const a = crypto.randomUUID(), b = crypto.randomUUID(); out = a + b`,
			"b = crypto.randomUUID()", "b = a", 0, otherBody,
		},
		{
			"a streamed body", `out = await get("/a", { method: "POST", body: new Response("x").body, duplex: "half" })`,
			"", "", 1, same,
		},
		{
			"an aborted call", `out = await get("/hang", { signal: AbortSignal.timeout(20) }).catch((e) => e.name)`,
			"", "", 0, same,
		},
		{"a background call", `ctx.waitUntil(get("/a").then(() => get("/b")))`, "", "", 2, same},
		{"an unread body", `out = (await fetch(UP + "/a")).status`, "", "", 1, same},
		{"a large body", `out = (await get("/large")).length`, "", "", 1, "larger than 256 KiB"},
		{"another header", `out = await lang("de")`, "de", "fr", 1, "request header Accept-Language to service api"},
		{"a dropped call", `await get("/a")`, `await get("/a")`, "", 1, "differs in request to service api"},
		{"another body", `out = await get("/a", { method: "POST", body: "1" })`, "1", "2", 1, unrecorded},
		{"a caught error", `out = await get("/a").catch(() => "fallback")`, "/a", "/b", 1, unrecorded},
		{"a service's credential", `await get("/echo")`, "await", "out = await", 1, otherBody},
		{
			"a token", `const t = await get("/token"); await fetch(UP, { headers: { Authorization: "Bearer " + t } })`,
			"} })", "} }); throw new Error(t)", 2, "200 → 500",
		},
		{
			"a token in a query", `const path = "/a?access_token=" + await get("/token"); await get(path)`,
			"get(path)", "get(path); throw new Error(path)", 2, "200 → 500",
		},
		{
			"a token in another header", `const t = await get("/token"); await get("/a", { headers: { "X-Token": t } })`,
			"} })", "} }); out = t", 2, otherBody,
		},
	} {
		g.Route("r", "api", worker(tt.live), nil)
		received.Store(0)
		id := g.Try("rehearse=1h", moduleChange("r", worker(strings.Replace(tt.live, tt.old, tt.new, 1)+"; out"))).ID
		g.Expect("200 GET /r/a")
		report := g.AwaitReport(id, func(r *candidate.Report) bool { return r.Decided+fixture.Undecided(r) == 1 })
		g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/candidate"})

		g.WantText(tt.name, fixture.OutcomeOf(report), tt.want)
		if got := received.Load(); got != tt.calls {
			t.Errorf("%s: the upstream got %d requests, want only the %d live ones", tt.name, got, tt.calls)
		}
		if text := fmt.Sprintf("%+v", report); strings.Contains(text, credential) || strings.Contains(text, "issued-") {
			t.Errorf("%s: got the report %s, want no secret in it", tt.name, text)
		}
	}

	// Recorded responses say nothing about a service with other URLs or settings.
	g.Route("r", "", worker(`out = await get("/a")`), nil)
	for want, service := range map[string]fields{
		unrecorded:                    {"name": "api", "urls": []string{upstream.URL + "/v2"}},
		"calls reach the service api": {"name": "api", "urls": []string{upstream.URL}},
	} {
		report := g.Rehearsed(fixture.Operation{Kind: "service", Put: service}, "r")
		g.WantText("a changed service", fixture.OutcomeOf(report), want)
	}
}
