package requests

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// defectsOnRoutes has the responses to the resources of testdata/defects. Only a route that would admit everyone is
// closed.
const defectsOnRoutes = `
	200 GET /fine X-API-Key=the-key-of-ada-for-tests
	401 GET /fine X-API-Key=$KEY_OF_THE_CONSUMER
	503 GET /empty-list X-API-Key=the-key-of-ada-for-tests
	503 GET /dead-condition
	503 GET /skipped-login
	200 GET /skipped-modifier
	200 GET /folded`

// copyDefects copies testdata/defects beside the Caddyfile, and returns the text of its resource file.
func copyDefects(t *testing.T, c *harness.Caddy) string {
	t.Helper()
	if err := os.CopyFS(c.Dir, os.DirFS("../testdata/defects")); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(c.Dir + "/resources.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func expectClosedButReady(t *testing.T, g *fixture.Gateway) {
	t.Helper()
	g.Expect(defectsOnRoutes)
	for _, probe := range []string{"readyz", "readyz/traffic", "readyz/startup"} {
		g.AwaitStatus(g.Admin+"/dgate/"+probe, http.StatusOK)
	}
	g.WantText("status", g.CLI("status"),
		"route default/empty-list: key-auth admits every consumer, because plans is an empty list: add entries",
		"route default/dead-condition: key-auth admits everyone, because no request satisfies its when: begin the",
		"route default/skipped-login: no step runs the hook authenticate of module report: add authenticate",
	)
}

func TestDefectsInBackupOfEarlierRelease(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	project := copyDefects(t, g.Caddy)

	stored := []string{"empty-list", "dead-condition", "skipped-login", "skipped-modifier"}
	for file, names := range map[string][]string{
		"0.11.0.backup":  stored,
		"resources.yaml": append([]string{"lost-mark", "folded", "guessable"}, stored...),
	} {
		out, err := g.Command(t.Context(), "caddy", "dgate", "check", "-f", file).CombinedOutput()
		if err == nil || strings.Contains(string(out), "warning") {
			t.Errorf("checking %s = %v, %s; want only errors", file, err, out)
		}
		g.WantText("the check of "+file, string(out), names...)
	}

	if t.Failed() {
		return // without the backup, the rest would only wait
	}

	g.CLI("restore", "0.11.0.backup", "--yes")
	g.AwaitStatus(g.Site+"/fine", http.StatusUnauthorized)
	expectClosedButReady(t, g)

	apply := func(text string) string {
		fixture.WriteFile(t, g.Caddy, "resources.yaml", text)
		return g.CLI("apply", "-f", "resources.yaml", "--strict")
	}

	project = "edition: 2026\n" + project // that of the stored modules

	// The unchanged resources block no other change.
	project += "  - {name: new, paths: [/new], use: [caddy: respond ok]}\n"
	g.WantText("applying the project", apply(project), "applied", "needs a correction")
	g.Expect("200 GET /new")

	for _, name := range append([]string{"lost-mark", "folded"}, stored...) {
		edited := harness.Replace(project, "- name: "+name+"\n", "- name: "+name+"\n    tags: [edited]\n")
		if out := apply(edited); strings.Contains(out, "applied") || !strings.Contains(out, "route default/"+name) {
			t.Errorf("editing route %s = %s, want an error that names it", name, out)
		}
	}

	g.WantText("correcting a route", apply(harness.Replace(project, "plans: []", "")), "applied")
	g.Expect("200 GET /empty-list X-API-Key=the-key-of-ada-for-tests")
	if status := g.CLI("status"); strings.Contains(status, "empty-list") {
		t.Errorf("status after the correction = %s, want it without that route", status)
	}
}

func TestDefectsInFilesOfNode(t *testing.T) {
	t.Parallel()
	mark.Racing(t)
	c := harness.New(t, harness.Replace(fixture.Caddyfile, "storage memory", "resources resources.yaml"))
	project := copyDefects(t, c)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	g := &fixture.Gateway{Caddy: c, T: t}
	expectClosedButReady(t, g)
	g.Expect("200 GET /lost-mark\n401 DELETE /lost-mark")

	project += "  - {name: new, paths: [/new], use: [caddy: respond ok]}\n"
	fixture.WriteFile(t, c, "resources.yaml", project)
	if out, err := g.Command(t.Context(), "caddy", "validate", "--config", c.Caddyfile).CombinedOutput(); err != nil {
		t.Errorf("validating unchanged defects: %v, %s", err, out)
	}
	if err := c.Reload(); err != nil {
		t.Fatalf("reloading with unchanged defects: %v", err)
	}
	g.Expect("200 GET /new")

	project += "  - name: newer\n    paths: [/newer]\n    when: ! method('GET')\n    use: [caddy: respond ok]\n"
	fixture.WriteFile(t, c, "resources.yaml", project)
	g.WantText("reloading with a new defect", fmt.Sprint(c.Reload()), "when loses its leading !")

	if err := c.Restart(); err != nil {
		t.Fatalf("starting with a lost mark: %v", err)
	}
	g.Expect("200 DELETE /newer\n405 GET /newer")

	project += "  - {name: newest, paths: [/newest], use: [key-auth: {tags: []}]}\n"
	fixture.WriteFile(t, c, "resources.yaml", project)
	if err := c.Restart(); err != nil {
		t.Fatalf("starting with a new defect: %v", err)
	}
	expectClosedButReady(t, g)
	g.Expect("404 GET /newest")
}

func TestOnlyDefectsAreRefused(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	const handler = `export const requestHandler = () => new Response("ok");`
	g.Module("report", handler+`export function authenticate(ctx) {}`)
	g.Module("own-login", handler+`export function authenticate(ctx) {}
		export function requestModifier(ctx) { if (!authenticate(ctx)) { return Response.error(); } }`)
	g.Module("chat", `export function authenticate(ctx) {} export function clientMessage() {}`)
	g.Module("plain", handler)
	g.Module("closed", `export const requestModifier = () => new Response(null, { status: 401 });`)
	g.Put("secret", "variable", fields{"data": "$PRODUCTION_JWT_SIGNING_SHARED_SECRET"})

	const oidc = `"use": [{"oidc": {"issuer": "http://127.0.0.1:1", "client_id": "a", "secret": "s", `
	for members, wantErr := range map[string]string{
		`"use": [{"key-auth": {"tags": []}}]`:                       "tags is an empty list",
		`"use": [{"key-auth": {"plans": null}}]`:                    "reads plans as empty",
		`"use": [{"auth": {"any": [{"key-auth": {"plans": []}}]}}]`: "plans is an empty list",
		`"use": [{"ip": {"allow": [], "deny": "192.0.2.1"}}]`:       "allow is an empty list",
		`"use": [{"jwt": {"secret": "s", "claims": null}}]`:         "reads claims as empty",
		`"use": [{"jwt": {"secret": "s", "audience": []}}]`:         "audience is an empty list",
		`"use": [{"jwt": {"secret": "variable"}}]`:                  "looks like an unexpanded variable",
		oidc + `"params": {"max_age": "5m"}}}]`:                     "write a number of seconds",
		oidc + `"params": {"client_secret": "a"}}}]`:                "replace the secret",
		`"use": [{"key-auth": {}, "when": "{method} == 'post'"}]`:   "write the method in upper case",
		`"use": [{"module": "report"}]`:                             "add authenticate: { module: report }",
		`"use": [{"key-auth": {}}], "modules": ["plain", "closed"]`: "the hooks of module closed do not run",
		`"uses": [{"key-auth": {}}]`:                                "write use",
		`"policies": {"module": "closed"}`:                          "write use",

		// The module's login is needless only beside another one that every client must pass.
		`"use": [{"key-auth": {}}, {"module": "report"}]`:                       "",
		`"use": [{"module": "closed", "guard": true}, {"module": "report"}]`:    "",
		`"use": [{"key-auth": {}, "when": "path('/a')"}, {"module": "report"}]`: "add authenticate",
		`"use": [{"ip": {"allow": "10.0.0.0/8"}}, {"module": "report"}]`:        "add authenticate",

		`"use": [{"auth": {"any": [{"key-auth": {}}], "optional": true}}, {"module": "report"}]`: "add authenticate",

		`"use": [{"authenticate": {"module": "chat"}}]`:                    "",
		`"use": [{"key-auth": {}, "when": "path('/a/*', 'a/*')"}]`:         "",
		`"use": [{"key-auth": {}, "when": "!path('public/*')"}]`:           "",
		`"use": [{"caddy": "header A b", "when": "path('a')"}]`:            "",
		`"use": [{"ip": {"allow": ["10.1.2.3/8", "0.0.0.0/0"]}}]`:          "",
		`"use": [{"cors": {"origins": "https://*a.test", "methods": []}}]`: "",
		`"use": [{"module": "report"}], "public": true`:                    "",
		`"use": [{"module": "own-login"}]`:                                 "",
		`"modules": ["plain", "closed"]`:                                   "",
		`"modules": ["report"]`:                                            "",
		`"user": "ada", "uses": ["orders"], "plugins": [{"name": "a"}]`:    "",
	} {
		body := `{"name": "r", "paths": ["/r"], "methods": ["GET"], ` + members + `}`
		got := g.Do(harness.Request{
			Method: http.MethodPut, URL: g.Admin + "/dgate/api/v1/route", Body: strings.NewReader(body),
			Header: http.Header{"Content-Type": {"application/json"}},
		})
		isRefused := got.Status >= http.StatusBadRequest
		if isRefused != (wantErr != "") || !strings.Contains(got.Body, wantErr) {
			t.Errorf("storing a route with %s = %s, want the error %q", members, got, wantErr)
		}
	}

	// A change to a module is refused too, if it gives the defect to a route.
	g.Put("route", "plain", fields{"paths": []string{"/plain"}, "use": []fields{{"module": "plain"}}})
	for code, want := range map[string]string{
		"export function authenticate() {}":   "route plain: no step runs the hook authenticate",
		"export function requestModifer() {}": "did you mean requestModifier?",
	} {
		err := g.TryPut("module", "plain", fields{"payload": []byte(handler + code)})
		g.WantText("adding "+code, fmt.Sprint(err), want)
	}
}

func TestDefectInDirectiveClosesIt(t *testing.T) {
	t.Parallel()
	mark.Racing(t)
	const site = `dgate_oidc /staff {
		issuer http://127.0.0.1:1
		client_id shop
		client_secret a-secret-that-is-long-enough
		param max_age 5m
	}
	respond ok`
	g := fixture.StartSite(t, site, nil)
	g.Expect("503 GET /staff\n200 GET /other")
	g.WantText("the log", g.Log(), "responds with 503 until it is corrected", "write a number of seconds")

	config := fixture.SiteOptions + site + "\n}\n"
	if err := g.LoadConfig(harness.Replace(config, "respond ok", "respond 204")); err != nil {
		t.Fatalf("reloading with the same defect: %v", err)
	}
	g.Expect("503 GET /staff\n204 GET /other")

	err := g.LoadConfig(harness.Replace(config, "5m", "1h"))
	g.WantText("reloading with a new defect", fmt.Sprint(err), "write a number of seconds")
}
