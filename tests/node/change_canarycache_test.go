package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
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

func secretChange(value string) fixture.Operation {
	return fixture.Operation{Kind: "secret", Put: fields{"name": "s", "data": value}}
}

// startCachedSecret serves cachedSecret at /r. hold starts a computation of /r/slow, which lasts until finish is
// called.
func startCachedSecret(t *testing.T) (g *fixture.Gateway, hold func(client int) (finish func() string)) {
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

	g = fixture.Start(t, harness.Replace(fixture.CanarySite, "cpu 10s", "cpu 10s\ntimeout 5m"))
	g.Put("secret", "gate", fields{"data": gate.URL})
	g.Put("secret", "s", fields{"data": "old"})
	g.Route("r", "", cachedSecret, nil)
	return g, func(client int) func() string {
		body := make(chan string, 1)
		go func() { body <- g.AsClient(client, "/r/slow") }()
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
func lastIndex(g *fixture.Gateway) string {
	return regexp.MustCompile(`(?m)^\d+`).FindString(g.CLI("history"))
}

func TestCanaryHasItsOwnCache(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g, hold := startCachedSecret(t)
	g.Route("peek", "", cacheImports+`export const requestHandler = () => Response.json(getCache("/a"))`, nil)

	start := func(value string) (id string, inCanary, inBaseline int) {
		id = g.Try("canary=50", secretChange(value)).ID
		byValue := map[string]int{}
		for i := range 60 {
			byValue[g.AsClient(i, fmt.Sprint("/r/", i))] = i
		}
		return id, byValue[value], byValue["old"]
	}

	g.AsClient(0, "/r/a")
	g.AsClient(0, "/r/kept")

	id, inCanary, inBaseline := start("new")
	g.WantText("the canary beside a warm cache", g.AsClient(inCanary, "/r/a"), "new")
	g.WantText("another module", g.AsClient(inCanary, "/peek"), "old")
	g.AwaitReport(id, func(r *candidate.Report) bool { return r.Touched == 62 }) // it counts, too
	g.WantText("the baseline", g.AsClient(inBaseline, "/r/a"), "old")
	g.AsClient(inBaseline, "/r/delete")
	g.WantText("after a deletion by the other group", g.AsClient(inCanary, "/r/delete"), "false")

	finish := hold(inCanary)
	g.WantText("beside the canary's computation", g.AsClient(inBaseline, "/r/slow"), "old")
	g.CLI("candidate", "abort")
	g.WantText("after an abort", g.AsClient(inCanary, "/r/a"), "old")

	_, inCanary, inBaseline = start("good")
	g.WantText("beside the aborted canary's computation", g.AsClient(inCanary, "/r/slow"), "good")
	g.WantText("that computation", finish(), "new")
	g.CLI("candidate", "promote")
	g.Put("secret", "s", fields{"data": "next"})
	g.WantText("a promoted value", g.AsClient(inBaseline, "/r/slow"), "good")
	g.WantText("a value that the canary did not compute", g.AsClient(inBaseline, "/r/kept"), "old")
}

func TestUndoDropsCachedValues(t *testing.T) {
	t.Parallel()
	for _, undo := range []string{"revert INDEX --credentials restore", "rollback secret s"} {
		g, hold := startCachedSecret(t)
		g.Route("late", "", cacheImports+`export const requestHandler = async () => {
			setCache("/waiting", "yes");
			setCache("/b", await getOrSetCache("/slow", () => "not awaited"));
			return new Response("done");
		}`, nil)

		g.Route("peek", "", cacheImports+`export const requestHandler = () => Response.json(getCache("/waiting"))`, nil)
		g.Put("secret", "s", fields{"data": "new"})
		g.AsClient(0, "/r/a")
		finish, late := hold(0), make(chan string, 1)
		go func() { late <- g.AsClient(0, "/late") }()

		g.Eventually(func() error {
			if got := g.AsClient(0, "/peek"); got != `"yes"` {
				return fmt.Errorf("no caller waits: %s", got)
			}
			return nil
		})

		g.WantText(undo, g.CLI(strings.Fields(strings.Replace(undo, "INDEX", lastIndex(g), 1))...), "done")
		g.WantText("beside the undone computation", g.AsClient(0, "/r/slow"), "old")
		g.WantText("the requests that began before", finish()+<-late, "newdone")
		for _, path := range []string{"/r/a", "/r/b", "/r/slow"} {
			g.WantText(undo+": "+path, g.AsClient(0, path), "old")
		}
	}
}

func TestRehearsalWithWarmCache(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Put("secret", "s", fields{"data": "old"})
	code := func(compute string) string {
		return cacheImports + `export const requestHandler = async (ctx) => {
			if (ctx.request().path.endsWith("login")) setCache("session", 1), setCache("value", "old");
			if (!getCache("session")) return new Response("", { status: 401 });
			return new Response(await getOrSetCache("value", () => ` + compute + `));
		}`
	}

	edit := func(compute string) fixture.Operation {
		return fixture.Operation{Kind: "module", Put: fields{"name": "r", "payload": []byte(code(compute))}}
	}
	remote := `fetch("` + g.Site + `", { headers: { key: getSecret("s") } })`
	for _, tt := range []struct {
		compute string
		change  fixture.Operation
		want    string
	}{
		{`"old"`, edit(`"o" + "ld"`), candidate.Unchanged},
		{`"old"`, edit(`JSON.parse("{")`), "200 → 500"},
		{`getSecret("s")`, secretChange("wrong"), "dgate/storage writes, once dgate/storage has no value"},
		{remote, secretChange("wrong"), "undecided: a module sends a request"},
		{remote, fixture.Operation{Kind: "namespace", Put: fields{"name": "default", "tags": []string{"a"}}}, candidate.Unchanged},
	} {
		g.Route("r", "", code(tt.compute), nil)
		g.AsClient(0, "/r/login")
		g.WantText(tt.compute, fixture.OutcomeOf(g.Rehearsed(tt.change, "r")), tt.want)
	}
}

// counterModule is a module that counts its requests under an id. A path that ends with "peek" only reads.
func counterModule(id, options, prelude string) string {
	return cacheImports + fmt.Sprintf(`export const requestHandler = (ctx) => {
		%s;
		if (!ctx.request().path.endsWith("peek")) setCache(%[2]q, getCache(%[2]q) + 1, %[3]s);
		return Response.json(getCache(%[2]q));
	};`, prelude, id, options)
}

func moduleChange(name, code string) fixture.Operation {
	return fixture.Operation{Kind: "module", Put: fields{"name": name, "payload": []byte(code)}}
}

func wantBody(g *fixture.Gateway, what, path string, want any) {
	g.T.Helper()
	if got := g.AsClient(0, path); got != fmt.Sprint(want) {
		g.T.Errorf("%s: %s responds with %s, want %v", what, path, got, want)
	}
}

// A module that a change does not include sees the same storage during a canary, after its promotion or abort, and
// after an undo. So does one that declares its value as shared.
func TestRolloutLeavesOtherStorage(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	for name, change := range map[string]fixture.Operation{
		"service":  {Kind: "service", Put: fields{"name": "x", "urls": []string{"http://up.test"}}},
		"consumer": {Kind: "consumer", Put: fields{"name": "ada"}},
		"direct":   moduleChange("direct", counterModule("direct", "{}", "0")),
		"importer": moduleChange("lib", "export const n = 2"),
		"reader":   secretChange("new"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := fixture.Start(t, fixture.CanarySite)
			g.Put("secret", "s", fields{"data": "old"})
			g.Module("lib", "export const n = 1")
			g.Route("direct", "", counterModule("direct", "{}", ""), nil)
			g.Route("reader", "", counterModule("reader", "{}", `getSecret("s")`), nil)
			g.Route("shared", "", counterModule("shared", "{ shared: true }", `getSecret("s")`), nil)
			g.Route("importer", "", `import { n } from "lib";`+counterModule("importer", "{}", "String(n)"),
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
					wantBody(g, when, "/"+module, want)
				}
			}

			count("at first", 1)
			g.Try("canary=100", change)
			count("in a canary", 1)
			g.CLI("candidate", "abort")
			count("after the abort", 2)
			g.Try("canary=100", change)
			count("in the next canary", 1)
			g.CLI("candidate", "promote")
			count("after the promotion", 2)

			plan, drops := g.CLI("revert", lastIndex(g), "--credentials", "restore"), 0
			if name != change.Kind {
				drops = 1
				g.WantText("the plan", plan, "the values of module default/"+name+" (1 on this node)")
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
	g := fixture.Start(t, fixture.CanarySite)
	g.Route("a", "", counterModule("n", "{}", ""), nil)
	g.Route("b", "", counterModule("n", "{}", ""), nil)
	wantBody(g, "at first", "/b", 1)
	g.Try("canary=100", moduleChange("a", counterModule("n", "{}", "0")))
	wantBody(g, "the canary reads the other module's value", "/a", 2)
	wantBody(g, "but does not change it", "/b", 2)
	wantBody(g, "the other module again", "/b", 3)
	wantBody(g, "the canary sees the update", "/a", 4)
	g.CLI("candidate", "promote")
	wantBody(g, "after the promotion", "/b/peek", 3)
	wantBody(g, "the promoted module", "/a", 4)
	g.WantText("the undo", g.CLI("rollback", "module", "a"), "done")
	wantBody(g, "after the undo", "/b/peek", 4)
}

func TestCanaryReadsValuesOfItsSchedule(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	code := counterModule(
		"n",
		"{}",
		`getSecret("s")`,
	) + `export const scheduled = () => setCache("n", getCache("n") + 1)`
	g.Route("r", "", code, nil)
	g.Put("module", "r", fields{"schedule": "@yearly", "payload": []byte(code)})
	g.CLI("schedule", "run", "r")
	g.Try("canary=100", secretChange("new"))
	wantBody(g, "the canary", "/r/peek", 1)
}

func TestCanaryKeepsBans(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Put("secret", "s", fields{"data": "old"})
	g.Route("r", "", cacheImports+`export const requestHandler = (ctx) => {
		if (!getCache("token")) setCache("token", getSecret("s"));
		if (ctx.request().path.endsWith("ban")) { setCache("ban", 1); setCache("own", 1, { shared: false }) }
		return Response.json(["token", "ban", "own"].map((id) => getCache(id)));
	}`, nil)
	wantBody(g, "at first", "/r/ban", `["old",1,1]`)
	g.Try("canary=100", secretChange("new"))
	wantBody(g, "the canary", "/r", `["new",1,null]`)
}

// Only during the computation does it turn out that the change includes the module.
func TestCanaryReadsSecretFirst(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g, _ := startCachedSecret(t)
	g.Try("canary=100", secretChange("new"))
	wantBody(g, "the canary", "/r/a", "new")
	g.CLI("candidate", "abort")
	wantBody(g, "after the abort", "/r/a", "old")
}

// A vendor may accept only its newest token, so the canary must not fetch a second one.
func TestSharedTokenSurvivesAbort(t *testing.T) {
	t.Parallel()
	var issued atomic.Int64
	vendor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, issued.Add(1))
	}))
	t.Cleanup(vendor.Close)

	g := fixture.Start(t, fixture.CanarySite)
	code := cacheImports + `export const requestHandler = async () => new Response(
		await getOrSetCache("token", async () => (await fetch("` + vendor.URL + `")).text(), { shared: true }));`
	g.Route("r", "", code, nil)
	wantBody(g, "at first", "/r", 1)
	g.Try("canary=100", moduleChange("r", code+"// edited"))
	wantBody(g, "the canary", "/r", 1)
	g.CLI("candidate", "abort")
	wantBody(g, "after the abort", "/r", issued.Load())
}

// An unchanged module reads what a canary has stored, but only for its clients, and only in place of a missing value.
func TestGuardSeesSessionOfCanary(t *testing.T) {
	t.Parallel()
	login := func(version string) string {
		return cacheImports + `export const requestHandler = () => {
			const version = ` + version + `;
			setCache("version", version);
			if (version == "new") setCache("session", "ada");
			return new Response(version);
		}`
	}

	g := fixture.Start(t, fixture.CanarySite)
	g.Put("secret", "s", fields{"data": "old"})
	g.Route("login", "", login(`getSecret("s")`), nil)
	g.Module("session", cacheImports+`
		export const authenticate = () => getCache("session") && { sub: getCache("session") };`)
	g.Module("check", cacheImports+`
		export const requestModifier = () => {
			if (!getCache("session")) return new Response(null, { status: 401 });
		}`)

	respond := fixture.With("caddy", "respond admitted")
	g.Route("guard", "", "", fixture.Use(fields{"module": "check", "guard": true}, respond))
	g.Route("auth", "", "", fixture.Use(fixture.With("authenticate", fields{"module": "session"}), respond))
	g.Route("cached", "", cacheImports+`export const requestHandler = () => new Response(
		getCache("session") + " " + getCache("version"), { headers: { "Cache-Control": "public, max-age=600" } })`,
		fields{"modules": []string{"cached"}, "use": []any{fixture.With("cache", fields{})}})

	g.Route("memo", "", cacheImports+`export const requestHandler = () => {
		if (!getCache("memo") && getCache("session")) setCache("memo", getCache("session"));
		return new Response(getCache("memo") + " old");
	}`, nil)

	// The secret may affect every route with a module, whereas the module affects only its own.
	for _, change := range []fixture.Operation{secretChange("new"), moduleChange("login", login(`"new"`))} {
		g.Try("canary=50", change)
		clients := map[string]int{}
		for i := range 60 {
			clients[g.AsClient(i, "/login")] = i
		}

		check := func(group string, admitted bool, page string) {
			t.Helper()
			for _, path := range []string{"/guard", "/auth"} {
				if got := g.AsClient(clients[group], path); (got == "admitted") != admitted {
					t.Errorf("%s: %s responds with %q, want admitted: %t", change.Kind, path, got, admitted)
				}
			}
			g.WantText(change.Kind, g.AsClient(clients[group], "/cached/"+change.Kind), page)
			g.WantText(change.Kind, g.AsClient(clients[group], "/memo"), page)
		}

		check("new", true, "ada old")
		check("old", false, "null old")
		g.CLI("candidate", "abort")
		check("new", false, "null old")
	}
}
