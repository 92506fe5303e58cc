package tests

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
)

// The groups of a canary share dgate/storage. A value that the canary cached neither outlives an abort nor spoils the
// baseline, and a value that the baseline cached is no evidence for the change.
func TestCanaryWithCachedValue(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	const imports = `import { getSecret } from "dgate/secret"; import { getCache, setCache } from "dgate/storage";`
	g.put("secret", "s", fields{"data": "old"})
	g.route("group", "", imports+`export const requestHandler = () => new Response(getSecret("s"))`, nil)
	g.route(
		"count", "",
		imports+
			`export const requestHandler = () => { setCache("n", getCache("n") + 1); return Response.json(getCache("n")) }`,
		nil,
	)
	g.route("r", "", imports+`export const requestHandler = (ctx) => {
		const id = ctx.request().path;
		if (!getCache(id)) setCache(id, getSecret("s"));
		return new Response(getCache(id), { status: getCache(id) == "bad" ? 500 : 200 })
	}`, nil)
	const clients = 60
	start := func(value string) (id string, inCanary, inBaseline int) {
		id = g.try("canary=50", operation{Kind: "secret", Put: fields{"name": "s", "data": value}}).ID
		byValue := map[string]int{}
		for i := range clients {
			byValue[g.asClient(i, "/group")] = i
		}
		return id, byValue[value], byValue["old"]
	}

	id, inCanary, inBaseline := start("new")
	g.asClient(inBaseline, "/r/a")
	g.wantText("the baseline's value", g.asClient(inCanary, "/r/a"), "old")
	if r := g.awaitReport(id, func(r *candidate.Report) bool {
		return r.Requests == clients+2 && r.Touched+r.Decided == r.Requests
	}); r.Touched != clients+1 {
		t.Errorf("%d requests are affected, want %d", r.Touched, clients+1)
	}
	g.wantText("the canary's value", g.asClient(inCanary, "/r/b"), "new")
	g.asClient(inCanary, "/count")
	g.cli("candidate", "abort")
	g.wantText("after an abort", g.asClient(inCanary, "/r/b"), "old")
	g.wantText("an unaffected value", g.asClient(inCanary, "/count"), "2")

	id, inCanary, _ = start("bad")
	g.wantText("the bad value", g.asClient(inCanary, "/r/c"), "bad")
	r := g.awaitReport(id, func(r *candidate.Report) bool {
		for i := range clients {
			g.asClient(i, "/r/c")
		}
		return hasEnded(r) && !r.Pending || r.Live.Failures > 0
	})
	if r.Live.Failures > 0 {
		t.Fatalf("the baseline has %d failures", r.Live.Failures)
	}
	g.wantText("after an automatic abort", g.asClient(inCanary, "/r/c"), "old")

	_, inCanary, inBaseline = start("good")
	g.asClient(inCanary, "/r/d")
	g.cli("candidate", "promote")
	g.try("canary=100", operation{Kind: "secret", Put: fields{"name": "s", "data": "next"}})
	for _, i := range []int{inCanary, inBaseline} {
		g.wantText(fmt.Sprint("client ", i, " after a promotion"), g.asClient(i, "/r/d"), "good")
	}
}
