package node

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const (
	// apiProbe responds with what a missing header is: standardAPI or originalAPI.
	apiProbe    = `export const requestHandler = (ctx) => Response.json([ctx.request().headers.get("x-missing")]);`
	standardAPI = "[null]"
	originalAPI = `[""]`

	// emptyOnlyGuard works only with the original's API.
	emptyOnlyGuard = `export const requestModifier = (ctx) => {
		if (ctx.request().headers.get("x-token") === "") return new Response("no token", { status: 401 });
	};`
)

// probeFile returns a resource file with the module probe. It begins with top, and the module has more fields.
func probeFile(top, more string) string {
	return top + `
modules: [{name: probe, payloadFile: probe.ts, ` + more + `}]
routes: [{name: probe, paths: [/probe], public: true, use: [module: probe]}]
`
}

func wantAPI(g *fixture.Gateway, when, path, want string) {
	g.T.Helper()
	if got := g.Send("GET " + path); got.Body != want {
		g.T.Errorf("%s: got %d %s, want %s", when, got.Status, got.Body, want)
	}
}

// putAsOriginal stores a module through the original DGate's endpoint.
func putAsOriginal(g *fixture.Gateway, name, code string) {
	g.T.Helper()
	body := `{"name": "` + name + `", "namespace": "default", "payload": "` + encodeCode(code) + `"}`
	url := g.Admin + "/dgate/api/v1/module"
	got := g.Do(harness.Request{Method: http.MethodPut, URL: url, Body: strings.NewReader(body)})
	if got.Status != http.StatusCreated {
		g.T.Fatalf("PUT %s: got %v, want 201", url, got)
	}
}

func encodeCode(code string) string { return base64.StdEncoding.EncodeToString([]byte(code)) }

func TestNewModuleGetsSameAPIEveryWay(t *testing.T) {
	t.Parallel()
	site := "dgate_js /site probe.ts\ndgate_js /old-site probe.ts {\nedition 2026\n}\ndgate"
	g := fixture.StartSite(t, site, map[string]string{
		"probe.ts":  apiProbe,
		"file.yaml": "modules: [{name: file, payloadFile: probe.ts}]",
		"old.yaml":  "edition: 2026\nmodules: [{name: old-file, payloadFile: probe.ts}]",
	})

	g.CLI("apply", "-f", "file.yaml", "-f", "old.yaml")
	g.CLI("module", "create", "command", "payload@=probe.ts")
	g.Put("module", "api", fixture.Fields{"payload": []byte(apiProbe)})
	g.Apply(`{"operations": [{"kind": "module", "put": {"name": "batch", "payload": "` + encodeCode(apiProbe) + `"}}]}`)
	putAsOriginal(g, "original", apiProbe)

	for name, want := range map[string]string{
		"file": standardAPI, "command": standardAPI, "api": standardAPI, "batch": standardAPI,
		"old-file": originalAPI, "original": originalAPI,
	} {
		g.Route(name, "", "", fixture.Use(fixture.Fields{"module": name}))
		wantAPI(g, name, "/"+name, want)
	}
	wantAPI(g, "dgate_js", "/site", standardAPI)
	wantAPI(g, "dgate_js with edition 2026", "/old-site", originalAPI)
}

func TestStoredModuleKeepsItsAPI(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	fixture.WriteFile(t, g.Caddy, "probe.ts", apiProbe)
	putAsOriginal(g, "probe", apiProbe) // as earlier releases have stored it, without an edition
	g.Put("route", "probe", fixture.Fields{
		"paths": []string{"/probe"}, "public": true, "use": []any{fixture.Fields{"module": "probe"}},
	})

	g.CLI("module", "create", "probe", "payload@=probe.ts", "tags=a")
	wantAPI(g, "after module create", "/probe", originalAPI)
	g.Put("module", "probe", fixture.Fields{"payload": []byte(apiProbe)})
	wantAPI(g, "after a PUT", "/probe", originalAPI)

	for name, want := range map[string]string{"probe": originalAPI, "unsaved": standardAPI} {
		module := `{"name": "` + name + `", "payload": "` + encodeCode(apiProbe) + `"}`
		tested := g.Do(harness.Request{
			Method: http.MethodPost, URL: g.Admin + "/dgate/api/v1/module-test",
			Body: strings.NewReader(`{"module": ` + module + `, "request": {"method": "GET", "url": "/` + name + `"}}`),
		})
		g.WantText("the test run of "+name, strings.ReplaceAll(tested.Body, `\"`, `"`), want)
	}

	export := g.CLI("export")
	g.WantText("the export", export, "edition: 2026")
	fixture.WriteFile(t, g.Caddy, "export.yaml", export)
	g.WantText("applying the export", g.CLI("apply", "-f", "export.yaml"), "nothing to change")

	fixture.WriteFile(t, g.Caddy, "f.yaml", probeFile("", ""))
	g.ExpectCLIError("\n  edition: 2026\n", "apply", "-f", "f.yaml")
	wantAPI(g, "after the refusal", "/probe", originalAPI)

	g.CLI("apply", "-f", "f.yaml", "--accept", "module-edition-changed")
	wantAPI(g, "after accepting", "/probe", standardAPI)
	g.WantText("applying again", g.CLI("apply", "-f", "f.yaml"), "nothing to change")
	if export := g.CLI("export"); strings.Contains(export, "edition") {
		t.Errorf("got the export\n%s\nwant no edition, which is the default", export)
	}

	fixture.WriteFile(t, g.Caddy, "f.yaml", probeFile("edition: 2026", ""))
	g.CLI("apply", "-f", "f.yaml")
	wantAPI(g, "with the line", "/probe", originalAPI)
	fixture.WriteFile(t, g.Caddy, "f.yaml", probeFile("edition: 2026", "edition: 2027"))
	g.CLI("apply", "-f", "f.yaml")
	wantAPI(g, "with the module's own edition", "/probe", standardAPI)
}

func TestNodeKeepsDisputedEdition(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	c := harness.New(t, harness.Replace(fixture.Caddyfile, "storage memory", "resources resources.yaml"))
	fixture.WriteFile(t, c, "probe.ts", apiProbe)
	fixture.WriteFile(t, c, "resources.yaml", probeFile("edition: 2026", ""))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	g := &fixture.Gateway{Caddy: c, T: t}

	fixture.WriteFile(t, c, "resources.yaml", probeFile("", "tags: [edited]"))
	if err := c.Reload(); err != nil {
		t.Fatal(err)
	}
	wantAPI(g, "after the reload", "/probe", originalAPI)
	g.WantText("the module", g.CLI("module", "get", "probe"), "edited")
	g.WantText("the events", g.CLI("stats", "events"), "keeps edition 2026")
}

func TestGuardThatAdmitsMissingValueIsClosed(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	const resources = `
modules: [{name: guard, payloadFile: guard.ts}, {name: old, payloadFile: guard.ts, edition: 2026}]
routes:
  - {name: new, paths: [/new], use: [{module: guard, guard: true}, caddy: respond ok]}
  - {name: old, paths: [/old], use: [{module: old, guard: true}, caddy: respond ok]}
`
	caddyfile := harness.Replace(fixture.SiteOptions, "grace_period 5s", "dgate {\nresources resources.yaml\n}") +
		"dgate_js /site guard.ts\ndgate\n}\n"
	c := harness.New(t, caddyfile)
	fixture.WriteFile(t, c, "guard.ts", emptyOnlyGuard)
	fixture.WriteFile(t, c, "resources.yaml", resources)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	g.Expect(`
		503 GET /new
		503 GET /site
		401 GET /old
		200 GET /old X-Token=a`)
	g.WantText("the status", g.CLI("status"), "test !value")
	g.ExpectCLIError("test !value", "module", "create", "another", "payload@=guard.ts")

	if err := c.Reload(); err != nil {
		t.Errorf("a reload with the same files: %v, want no error", err)
	}
	fixture.WriteFile(t, c, "guard.ts", harness.Replace(emptyOnlyGuard, `("x-token") === ""`, `("x-token") === null`))
	fixture.WriteFile(t, c, "resources.yaml", harness.Replace(resources, ", edition: 2026", ", edition: 2027"))
	if err := c.Reload(); err != nil {
		t.Fatal(err)
	}
	g.Expect("401 GET /new\n401 GET /site\n200 GET /new X-Token=a")
}
