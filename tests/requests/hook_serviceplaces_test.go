package requests

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// callAll makes each kind of call to each kind of service, and reports the results to the service "results". A service
// with flush_interval takes Caddy's reverse proxy. At level DEBUG, all do.
const callAll = `import { service } from "dgate";
const calls = {
	get: (to) => to.fetch("/a?b=c", { headers: { "X-Note": "note" } }),
	head: (to) => to.fetch("/a", { method: "HEAD" }),
	post: (to) => to.fetch("/a", { method: "POST", body: "text" }),
	delete: (to) => to.fetch("/a", { method: "DELETE" }),
	stream: (to) => to.fetch("/a", { method: "PUT", body: new Response("streamed").body, duplex: "half" }),
	redirect: (to) => to.fetch("/moved"),
	failure: (to) => to.fetch("/failing", { method: "POST" }),
};
async function callAll() {
	const results = {};
	for (const name of ["plain", "checked", "flushing"]) {
		results[name] = {};
		for (const [kind, call] of Object.entries(calls)) {
			results[name][kind] = await call(service(name)).then(async (r) => r.status + " " + await r.text(), String);
		}
		const unread = await service(name).fetch("/endless", { method: "POST" });
		await unread.body.cancel();
	}
	await (await service("results").fetch("/" + encodeURIComponent(JSON.stringify(results)))).text();
}
`

var resultsOfCalls = map[string]string{
	"get":      "200 GET /a?b=c note ",
	"head":     "200 ",
	"post":     "200 POST /a  text",
	"delete":   "200 DELETE /a  ",
	"stream":   "200 PUT /a  streamed",
	"redirect": "200 GET /a  ",
	"failure":  "500 POST /failing  ",
}

// placeOfCode is a module that runs callAll.
type placeOfCode struct {
	code     string
	schedule bool   // the module is a job
	route    fields // in place of a route with a step for the module
}

var placesOfCode = map[string]placeOfCode{
	"requestModifier":  {code: `export const requestModifier = callAll`},
	"fetchUpstream":    {code: `export const fetchUpstream = callAll`},
	"responseModifier": {code: `export const responseModifier = callAll`},
	"requestHandler":   {code: `export const requestHandler = async () => { await callAll(); return new Response() }`},
	"errorHandler": {
		code:  `export const errorHandler = callAll`,
		route: fields{"service": "down", "use": []fields{{"module": "m"}}},
	},
	"authenticate": {
		code:  `export const authenticate = async () => { await callAll(); return { sub: "ada" } }`,
		route: fields{"use": []fields{{"authenticate": fields{"module": "m"}}}},
	},
	"modules":   {code: `export const requestModifier = callAll`, route: fields{"modules": []string{"m"}}},
	"waitUntil": {code: `export const requestModifier = (ctx) => { ctx.waitUntil(callAll()) }`},
	"timer": {
		code: `export const requestModifier = () => new Promise((done) => setTimeout(() => callAll().then(done)))`,
	},
	"Worker":           {code: `export default { async fetch() { await callAll(); return new Response() } }`},
	"scheduled":        {code: `export const scheduled = callAll`, schedule: true},
	"scheduled Worker": {code: `export default { scheduled: callAll }`, schedule: true},
}

// A call to a service gives the same result in every place where code runs, on both proxy paths.
func TestServiceCallsInEveryPlace(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	for _, level := range []string{"INFO", "DEBUG"} {
		t.Run(level, func(t *testing.T) {
			t.Parallel()
			g, results := startWithServices(t, level)
			expect := func(place string) {
				t.Helper()
				want := map[string]map[string]string{
					"plain":    resultsOfCalls,
					"checked":  resultsOfCalls,
					"flushing": resultsOfCalls,
				}

				var got map[string]map[string]string
				g.Eventually(func() error {
					select {
					case text := <-results:
						return json.Unmarshal([]byte(text), &got)
					default:
						return fmt.Errorf("%s has reported nothing", place)
					}
				})

				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("%s (-want +got):\n%s", place, diff)
				}
			}

			g.Send("GET /site")
			expect("dgate_js")

			for name, place := range placesOfCode {
				place.run(g)
				expect(name)
			}

			if strings.Contains(g.Log(), "aborting with incomplete response") {
				t.Error("canceling a response has logged a warning")
			}
		})
	}
}

// run stores the module, runs it once, and removes it.
func (p placeOfCode) run(g *fixture.Gateway) {
	g.T.Helper()
	defer g.CLI("module", "delete", "m")

	if p.schedule {
		g.Put("module", "m", fields{"payload": []byte(callAll + p.code), "schedule": "0 0 29 2 *"})
		g.CLI("schedule", "run", "m")
		return
	}

	g.Module("m", callAll+p.code)
	route := fields{"paths": []string{"/route"}, "service": "plain"}
	if p.route == nil {
		route["use"] = []fields{{"module": "m"}}
	}

	maps.Copy(route, p.route)
	g.Put("route", "r", route)
	g.Send("GET /route")
	g.CLI("route", "delete", "r")
}

// startWithServices starts a gateway with the services of callAll, whose site runs it for /site.
func startWithServices(t *testing.T, level string) (*fixture.Gateway, <-chan string) {
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/a", http.StatusFound)
			return
		case "/endless":
			fmt.Fprint(w, "the beginning")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		case "/failing":
			w.WriteHeader(http.StatusInternalServerError)
		}

		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s %s", r.Method, r.RequestURI, r.Header.Get("X-Note"), body)
	}))
	t.Cleanup(upstream.Close)

	results := make(chan string, len(placesOfCode)+1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		results <- strings.TrimPrefix(r.URL.Path, "/")
	}))
	t.Cleanup(collector.Close)

	c := harness.New(t, strings.NewReplacer(
		"cpu 1s", "cpu 1m", "timeout 2s", "timeout 1m",
		"grace_period", "log {\nlevel "+level+"\n}\ngrace_period",
		"\tdgate\n", "\tdgate_js /site site.js\n\tdgate\n",
	).Replace(fixture.Caddyfile))

	fixture.WriteFile(t, c, "site.js", callAll+placesOfCode["requestHandler"].code)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	passive := fields{"max_fails": 100, "fail_duration": "1m"}
	g.Service("plain", nil, upstream.URL)
	g.Service("checked", fields{"proxy": fields{"health_checks": fields{"passive": passive}}}, upstream.URL)
	g.Service("flushing", fields{"proxy": fields{"flush_interval": -1}}, upstream.URL)
	g.Service("down", fields{"retries": 0}, harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Service("results", nil, collector.URL)
	return g, results
}
