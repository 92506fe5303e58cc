package tests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
)

const cacheImports = `import { getSecret } from "dgate/secret";
	import { deleteCache, getCache, getOrSetCache, setCache } from "dgate/storage";`

// cachedSecret caches the secret s under the request's path. For /slow, the value "new" waits for a server.
const cachedSecret = cacheImports + `export const requestHandler = async (ctx) => {
	const id = ctx.request().path.replace("/r/", "/");
	if (id == "/delete") return Response.json(deleteCache("/a"));
	return new Response(await getOrSetCache(id, async () => {
		const value = getSecret("s");
		if (id == "/slow" && value == "new") await fetch(getSecret("gate"));
		return value;
	}));
}`

func secretChange(value string) operation {
	return operation{Kind: "secret", Put: fields{"name": "s", "data": value}}
}

// startCachedSecret serves cachedSecret at /r. hold starts a computation of /r/slow, which lasts until finish is
// called.
func startCachedSecret(t *testing.T) (g *gateway, hold func(client int) (finish func() string)) {
	t.Helper()
	arrived, release := make(chan struct{}, 1), make(chan struct{}, 1)
	gate := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		select {
		case <-release:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(gate.Close)
	g = startGateway(t, strings.Replace(canarySite, "cpu 10s", "cpu 10s\ntimeout 5m", 1))
	g.put("secret", "gate", fields{"data": gate.URL})
	g.put("secret", "s", fields{"data": "old"})
	g.route("r", "", cachedSecret, nil)
	return g, func(client int) func() string {
		body := make(chan string, 1)
		go func() { body <- g.asClient(client, "/r/slow") }()
		select {
		case <-arrived:
		case got := <-body:
			t.Fatalf("the computation did not wait: %s", got)
		}
		return func() string {
			release <- struct{}{}
			return <-body
		}
	}
}

// lastIndex returns the index of the newest transaction.
func (g *gateway) lastIndex() string {
	return regexp.MustCompile(`(?m)^\d+`).FindString(g.cli("history"))
}

func TestCanaryHasItsOwnCache(t *testing.T) {
	t.Parallel()
	g, hold := startCachedSecret(t)
	g.route("peek", "", cacheImports+`export const requestHandler = () => Response.json(getCache("/a"))`, nil)
	start := func(value string) (id string, inCanary, inBaseline int) {
		id = g.try("canary=50", secretChange(value)).ID
		byValue := map[string]int{}
		for i := range 60 {
			byValue[g.asClient(i, fmt.Sprint("/r/", i))] = i
		}
		return id, byValue[value], byValue["old"]
	}
	g.asClient(0, "/r/a")
	g.asClient(0, "/r/kept")

	id, inCanary, inBaseline := start("new")
	g.wantText("the canary beside a warm cache", g.asClient(inCanary, "/r/a"), "new")
	g.wantText("another module", g.asClient(inCanary, "/peek"), "new")
	g.awaitReport(id, func(r *candidate.Report) bool { return r.Touched == 62 }) // it counts, too
	g.wantText("the baseline", g.asClient(inBaseline, "/r/a"), "old")
	g.asClient(inBaseline, "/r/delete")
	g.wantText("after a deletion by the other group", g.asClient(inCanary, "/peek"), "null")
	finish := hold(inCanary)
	g.wantText("beside the canary's computation", g.asClient(inBaseline, "/r/slow"), "old")
	g.cli("candidate", "abort")
	g.wantText("after an abort", g.asClient(inCanary, "/r/a"), "old")

	_, inCanary, inBaseline = start("good")
	g.wantText("beside the aborted canary's computation", g.asClient(inCanary, "/r/slow"), "good")
	g.wantText("that computation", finish(), "new")
	g.cli("candidate", "promote")
	g.put("secret", "s", fields{"data": "next"})
	g.wantText("a promoted value", g.asClient(inBaseline, "/r/slow"), "good")
	g.wantText("a value that the canary did not compute", g.asClient(inBaseline, "/r/kept"), "old")
}

func TestUndoEmptiesCache(t *testing.T) {
	t.Parallel()
	for _, undo := range []string{"revert INDEX --credentials restore", "rollback secret s"} {
		g, hold := startCachedSecret(t)
		g.route("late", "", cacheImports+`export const requestHandler = async () => {
			setCache("/waiting", "yes");
			setCache("/b", await getOrSetCache("/slow", () => "not awaited"));
			return new Response("done");
		}`, nil)
		g.route("peek", "", cacheImports+`export const requestHandler = () => Response.json(getCache("/waiting"))`, nil)
		g.put("secret", "s", fields{"data": "new"})
		g.asClient(0, "/r/a")
		finish, late := hold(0), make(chan string, 1)
		go func() { late <- g.asClient(0, "/late") }()
		g.eventually(func() error {
			if got := g.asClient(0, "/peek"); got != `"yes"` {
				return fmt.Errorf("no caller waits: %s", got)
			}
			return nil
		})
		g.wantText(undo, g.cli(strings.Fields(strings.Replace(undo, "INDEX", g.lastIndex(), 1))...), "done")
		g.wantText("beside the undone computation", g.asClient(0, "/r/slow"), "old")
		g.wantText("the requests that began before", finish()+<-late, "newdone")
		for _, path := range []string{"/r/a", "/r/b", "/r/slow"} {
			g.wantText(undo+": "+path, g.asClient(0, path), "old")
		}
	}
}

func TestRehearsalWithWarmCache(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	g.put("secret", "s", fields{"data": "old"})
	code := func(compute string) string {
		return cacheImports + `export const requestHandler = async (ctx) => {
			if (ctx.request().path.endsWith("login")) setCache("session", 1), setCache("value", "old");
			if (!getCache("session")) return new Response("", { status: 401 });
			return new Response(await getOrSetCache("value", () => ` + compute + `));
		}`
	}
	edit := func(compute string) operation {
		return operation{Kind: "module", Put: fields{"name": "r", "payload": []byte(code(compute))}}
	}
	remote := `fetch("` + g.Site + `", { headers: { key: getSecret("s") } })`
	for _, tt := range []struct {
		compute string
		change  operation
		want    string
	}{
		{`"old"`, edit(`"o" + "ld"`), candidate.Unchanged},
		{`"old"`, edit(`JSON.parse("{")`), "200 → 500"},
		{`getSecret("s")`, secretChange("wrong"), "dgate/storage writes, once dgate/storage has no value"},
		{remote, secretChange("wrong"), "undecided: a module sends a request"},
		{remote, operation{Kind: "namespace", Put: fields{"name": "default", "tags": []string{"a"}}}, candidate.Unchanged},
	} {
		g.route("r", "", code(tt.compute), nil)
		g.asClient(0, "/r/login")
		g.wantText(tt.compute, outcomeOf(g.rehearsed(tt.change, "r")), tt.want)
	}
}

// A canary must not lift a ban, but computes again what a request has stored after a miss.
func TestCanaryReadsProvidedValues(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	g.put("secret", "s", fields{"data": "old"})
	g.put("module", "job", fields{"schedule": "@yearly", "payload": []byte(
		cacheImports + `export const scheduled = () => setCache("runs", getCache("runs") + 1)`,
	)})
	g.route("r", "", cacheImports+`export const requestHandler = (ctx) => {
		if (!getCache("token")) setCache("token", getSecret("s"));
		if (!getCache("late")) ctx.waitUntil(new Promise((done) => setTimeout(done)).then(() => setCache("late", 1)));
		if (ctx.request().path.endsWith("ban")) setCache("ban", "yes");
		if (ctx.request().path.endsWith("lift")) return Response.json(deleteCache("ban"));
		return Response.json(["token", "ban", "runs", "late"].map((id) => getCache(id)));
	}`, nil)
	g.cli("schedule", "run", "job")
	g.eventually(func() error {
		if got := g.asClient(0, "/r/ban"); got != `["old","yes",1,1]` {
			return fmt.Errorf("before the canary: %s", got)
		}
		return nil
	})
	g.try("canary=100", secretChange("new"))
	g.wantText("the canary", g.asClient(0, "/r"), `["new","yes",1,null]`)
	g.cli("schedule", "run", "job")
	g.wantText("a deletion", g.asClient(0, "/r/lift"), "true")
	g.wantText("after both", g.asClient(0, "/r"), `["new",null,2,`)
}
