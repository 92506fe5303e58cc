package requests

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startWithServiceLogin starts a gateway whose service up has the given steps.
func startWithServiceLogin(t *testing.T, steps ...any) (g *fixture.Gateway, upstreamURL string) {
	t.Helper()
	g = fixture.StartWithKey(t, fixture.Caddyfile)
	upstreamURL = harness.NewUpstream(t, "locked", harness.HTTP).URL
	g.Module("trace", `export const requestModifier = (ctx) => {
		const { headers } = ctx.request();
		headers.set("X-Trace", (headers.get("X-Trace") ?? "") + ctx.options.id + (ctx.consumer ? "+" : "-"));
	}`)
	g.Service("up", fixture.Use(steps...), upstreamURL)
	return g, upstreamURL
}

// traced is a step that appends id to X-Trace, and + or - for whether it knows the consumer.
func traced(id string) fields { return fields{"module": "trace", "options": fields{"id": id}} }

func TestRouteStepsWaitForServiceLogin(t *testing.T) {
	t.Parallel()
	g, _ := startWithServiceLogin(t, fixture.With("key-auth", fields{}))
	g.Module("link", `export const requestModifier = (ctx) => ctx.redirect("https://files.test/signed")`)
	g.Module("page", `export const requestHandler = () => new Response("page")`)
	g.Module("prepare", `export const requestModifier = (ctx) => {
		ctx.request().headers.set("X-API-Key", ctx.request().headers.get("X-Old-Key") ?? "");
	}`)

	link := fields{"module": "link"}
	g.On("/link", fixture.Use(link))
	g.On("/page", fixture.Use(fields{"module": "page"}))
	g.On("/paid", fixture.Use(fields{"caddy": "error 402", "when": "{http.auth.user.plan} == 'free'"}))
	g.On("/name", fixture.Use(fixture.With("caddy", "request_header X-Name {http.auth.user.id}")))
	g.On("/old", fixture.Use(link, fields{"module": "prepare", "public": true}))
	g.On("/health", fixture.Use(link, fixture.With("caddy", "respond ok")))
	g.On("/cors", fixture.Use(link, fixture.With("cors", fields{"origins": "https://a.test"})))
	g.On("/ip", fixture.Use(link, fixture.With("ip", fields{"allow": "10.0.0.0/8"})))
	g.On("/limit", fixture.Use(link, fixture.With("rate-limit", fields{"limit": 1, "window": "1h"})))

	g.Expect(`
		401 GET /link
		307 GET /link key
		401 GET /page
		200 GET /page key
		402 GET /paid key
		307 GET /old X-Old-Key=` + fixture.AdaKey + `
		200 GET /health
		204 OPTIONS /cors Origin=https://a.test Access-Control-Request-Method=GET
		403 GET /ip
		401 GET /limit
		429 GET /limit`)

	request := harness.Request{URL: "/name", Header: http.Header{"X-Api-Key": {fixture.AdaKey}}}
	if got := g.Echo(request).Headers["X-Name"]; got != "ada" {
		t.Errorf("a step whose options read the user has set X-Name: %q, want ada", got)
	}
}

// A module that waits must not lead a request past the condition of the login, which was evaluated before it.
func TestConditionalServiceLoginSeesEditedPath(t *testing.T) {
	t.Parallel()
	limit := fields{"rate-limit": fields{"limit": 3, "window": "1h", "by": "all"}, "when": "path('/admin/*')"}
	g, _ := startWithServiceLogin(t, limit, fields{"key-auth": fields{}, "when": "path('/admin/*')"})
	g.Module("alias", `export const requestModifier = (ctx) => {
		ctx.request().path = ctx.request().path.replace("/manage/", "/admin/");
	}`)
	g.On("/*", fixture.Use(fields{"module": "alias"}))

	// Each of the three requests for /admin counts once.
	g.Expect(`
		200 GET /shop
		401 GET /manage/users
		200 GET /manage/users key
		200 GET /admin/users key
		429 GET /admin/users key`)
}

func TestWaitingStepsSeePathBeforeServiceRewritesIt(t *testing.T) {
	t.Parallel()
	g, _ := startWithServiceLogin(t, fixture.With("caddy", "rewrite * /v2{path}"), fixture.With("key-auth", fields{}))
	g.On("/*", fixture.Use(fields{"caddy": "error 402", "when": "path('/paid') && {http.auth.user.plan} == 'free'"}))
	g.Expect("402 GET /paid key")

	request := harness.Request{URL: "/free", Header: http.Header{"X-Api-Key": {fixture.AdaKey}}}
	if got := g.Echo(request).Path; got != "/v2/free" {
		t.Errorf("the upstream got the path %s, want /v2/free", got)
	}
}

func TestEachStepRunsOnceIfHookChoosesService(t *testing.T) {
	t.Parallel()
	key := fixture.With("key-auth", fields{})
	g, url := startWithServiceLogin(t, traced("a"), key, traced("b"))
	g.Service("locked", fixture.Use(traced("c"), key, traced("d")), url)
	g.Service("open", fixture.Use(traced("e")), url)
	g.Module("choose", `import { service } from "dgate";
		export const fetchUpstream = (ctx) => {
			const name = ctx.request().headers.get(ctx.options?.header ?? "X-Last");
			if (name) return service(name);
		}`)

	choose := func(header string) fields { return fields{"module": "choose", "options": fields{"header": header}} }
	public := traced("p")
	public["public"] = true
	steps := []any{traced("1"), choose("X-First"), public, traced("2"), choose("X-Second"), traced("3")}
	g.On("/r", fixture.Use(steps...))
	g.On("/last", fields{"use": steps, "modules": []string{"choose"}})

	for request, want := range map[string]string{
		"/r":                              "p-a-1+2+3+b+",
		"/r X-First=locked":               "p-a-1+c+2+3+d+",
		"/r X-First=open":                 "p-a-1+2+3+e+",
		"/r X-First=locked X-Second=up":   "p-a-1+c+2+3+b+",
		"/r X-First=open X-Second=locked": "p-a-1+2+c+3+d+",
		"/last X-Last=locked":             "p-a-1+2+3+b+c+d+",
	} {
		answer := g.Send("GET " + request + " key")
		var echo harness.Echo
		if err := json.Unmarshal([]byte(answer.Body), &echo); err != nil || echo.Headers["X-Trace"] != want {
			t.Errorf("GET %s: got\n%s\nwant the trace %s", request, answer, want)
		}
	}
	g.Expect("401 GET /r X-First=open")
}

func TestReportsShowOrderOfWaitingSteps(t *testing.T) {
	t.Parallel()
	g, url := startWithServiceLogin(t, fixture.With("key-auth", fields{}))
	g.Service("open", nil, url)
	const steps = `use: [{module: trace}, {cors: {origins: "https://a.test"}},
  {caddy: error 402, when: "{http.auth.user.plan} == 'free'"}]`
	fixture.WriteFile(t, g.Caddy, "r.yaml", "routes: [{name: r, paths: [/r], service: up, "+steps+"}]")
	if out := g.CLI("apply", "-f", g.Dir+"/r.yaml"); strings.Contains(out, "warning") {
		t.Errorf("apply: got\n%s\nwant no warning", out)
	}

	var report audit.Report
	if err := json.Unmarshal([]byte(g.CLI("audit", "-o", "json")), &report); err != nil {
		t.Fatal(err)
	}
	if e := report.Endpoints[0]; e.Access != audit.Guarded || !slices.Equal(e.StepOrder, []int{1, 3, 0, 2}) {
		t.Errorf("audit says %+v, want a guarded route with the order [1 3 0 2]", e)
	}

	split := []fields{{"service": "up", "weight": 1}, {"service": "open", "weight": 1}}
	g.Put("route", "split", fields{"paths": []string{"/split"}, "split": split, "use": []any{traced("1")}})
	stepLine := regexp.MustCompile(`step \d+ +(\S+)`)
	for path, want := range map[string]string{
		"/r":     "cors key-auth module caddy",
		"/split": "key-auth module module", //nolint:dupword // one for each share
	} {
		out := g.CLI("explain", "GET", g.Site+path)
		var got []string
		for _, match := range stepLine.FindAllStringSubmatch(out, -1) {
			got = append(got, match[1])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("explain %s: got\n%s\nwant the steps %s", path, out, want)
		}
	}
}
