package tests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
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
	g.wantText("another module", g.asClient(inCanary, "/peek"), "old")
	g.awaitReport(id, func(r *candidate.Report) bool { return r.Touched == 62 }) // it counts, too
	g.wantText("the baseline", g.asClient(inBaseline, "/r/a"), "old")
	g.asClient(inBaseline, "/r/delete")
	g.wantText("after a deletion by the other group", g.asClient(inCanary, "/r/delete"), "false")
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

func TestUndoDropsCachedValues(t *testing.T) {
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

// counter is a module that counts its requests under an id. A path that ends with "peek" only reads.
func counter(id, options, prelude string) string {
	return cacheImports + fmt.Sprintf(`export const requestHandler = (ctx) => {
		%s;
		if (!ctx.request().path.endsWith("peek")) setCache(%[2]q, getCache(%[2]q) + 1, %[3]s);
		return Response.json(getCache(%[2]q));
	};`, prelude, id, options)
}

func moduleChange(name, code string) operation {
	return operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
}

func (g *gateway) wantBody(what, path string, want any) {
	g.t.Helper()
	if got := g.asClient(0, path); got != fmt.Sprint(want) {
		g.t.Errorf("%s: %s responds with %s, want %v", what, path, got, want)
	}
}

// A module that a change does not include sees the same storage during a canary, after its promotion or abort, and
// after an undo. So does one that declares its value as shared.
func TestRolloutLeavesOtherStorage(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]operation{
		"service":  {Kind: "service", Put: fields{"name": "x", "urls": []string{"http://up.test"}}},
		"consumer": {Kind: "consumer", Put: fields{"name": "ada"}},
		"direct":   moduleChange("direct", counter("direct", "{}", "0")),
		"importer": moduleChange("lib", "export const n = 2"),
		"reader":   secretChange("new"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGateway(t, canarySite)
			g.put("secret", "s", fields{"data": "old"})
			g.module("lib", "export const n = 1")
			g.route("direct", "", counter("direct", "{}", ""), nil)
			g.route("reader", "", counter("reader", "{}", `getSecret("s")`), nil)
			g.route("shared", "", counter("shared", "{ shared: true }", `getSecret("s")`), nil)
			g.route("importer", "", `import { n } from "lib";`+counter("importer", "{}", "String(n)"),
				fields{"modules": []string{"importer", "lib"}})
			round := 0
			count := func(when string, ofIncluded int) {
				t.Helper()
				round++
				for _, module := range []string{"direct", "importer", "reader", "shared"} {
					want := round
					if module == name {
						want = ofIncluded
					}
					g.wantBody(when, "/"+module, want)
				}
			}
			count("at first", 1)
			g.try("canary=100", change)
			count("in a canary", 1)
			g.cli("candidate", "abort")
			count("after the abort", 2)
			g.try("canary=100", change)
			count("in the next canary", 1)
			g.cli("candidate", "promote")
			count("after the promotion", 2)
			plan, drops := g.cli("revert", g.lastIndex(), "--credentials", "restore"), 0
			if name != change.Kind {
				drops = 1
				g.wantText("the plan", plan, "the values of module default/"+name+" (1 on this node)")
			}
			if strings.Count(plan, "drops from dgate/storage") != drops || !strings.Contains(plan, "done") {
				t.Errorf("the plan should drop the values of %d modules:\n%s", drops, plan)
			}
			count("after the undo", 1)
		})
	}
}

func TestRolloutKeepsValuesOfOtherWriters(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	g.route("a", "", counter("n", "{}", ""), nil)
	g.route("b", "", counter("n", "{}", ""), nil)
	g.wantBody("at first", "/b", 1)
	g.try("canary=100", moduleChange("a", counter("n", "{}", "0")))
	g.wantBody("the canary reads the other module's value", "/a", 2)
	g.wantBody("but does not change it", "/b", 2)
	g.wantBody("the other module again", "/b", 3)
	g.wantBody("the canary sees the update", "/a", 4)
	g.cli("candidate", "promote")
	g.wantBody("after the promotion", "/b/peek", 3)
	g.wantBody("the promoted module", "/a", 4)
	g.wantText("the undo", g.cli("rollback", "module", "a"), "done")
	g.wantBody("after the undo", "/b/peek", 4)
}

func TestCanaryReadsValuesOfItsSchedule(t *testing.T) {
	t.Parallel()
	g := startGateway(t, canarySite)
	code := counter("n", "{}", `getSecret("s")`) + `export const scheduled = () => setCache("n", getCache("n") + 1)`
	g.route("r", "", code, nil)
	g.put("module", "r", fields{"schedule": "@yearly", "payload": []byte(code)})
	g.cli("schedule", "run", "r")
	g.try("canary=100", secretChange("new"))
	g.wantBody("the canary", "/r/peek", 1)
}

// Only during the computation does it turn out that the change includes the module.
func TestCanaryReadsSecretFirst(t *testing.T) {
	t.Parallel()
	g, _ := startCachedSecret(t)
	g.try("canary=100", secretChange("new"))
	g.wantBody("the canary", "/r/a", "new")
	g.cli("candidate", "abort")
	g.wantBody("after the abort", "/r/a", "old")
}

// A vendor may accept only its newest token, so the canary must not fetch a second one.
func TestSharedTokenSurvivesAbort(t *testing.T) {
	t.Parallel()
	var issued atomic.Int64
	vendor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, issued.Add(1))
	}))
	t.Cleanup(vendor.Close)
	g := startGateway(t, canarySite)
	code := cacheImports + `export const requestHandler = async () => new Response(
		await getOrSetCache("token", async () => (await fetch("` + vendor.URL + `")).text(), { shared: true }));`
	g.route("r", "", code, nil)
	g.wantBody("at first", "/r", 1)
	g.try("canary=100", moduleChange("r", code+"// edited"))
	g.wantBody("the canary", "/r", 1)
	g.cli("candidate", "abort")
	g.wantBody("after the abort", "/r", issued.Load())
}
