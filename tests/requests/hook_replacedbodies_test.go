package requests

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const (
	// replacedSize is the size of the bodies that are replaced.
	replacedSize = 4 << 20
	// stalledTransfers is how many are in flight when the heap is measured.
	stalledTransfers = 4
)

// replacedJSON returns a JSON object of about replacedSize bytes.
func replacedJSON() string { return `{"id":1,"text":"` + strings.Repeat("x", replacedSize) + `"}` }

// startWithScripts starts a gateway whose path /site runs a module with dgate_js, in front of Caddy's reverse proxy.
// Other paths go to routes, and the service "up" has the same upstream.
func startWithScripts(t *testing.T, siteModule, upstreamURL string) *fixture.Gateway {
	t.Helper()
	site := "route /site {\ndgate_js site.js\nreverse_proxy " + upstreamURL + "\n}\nroute {\ndgate\n}\n}"
	text := harness.Replace(fixture.WithLimits("cpu 30s,timeout 5m"), "\tdgate\n}", site)

	g := &fixture.Gateway{Caddy: harness.New(t, fixture.WithH2C(text)), T: t}
	fixture.WriteFile(t, g.Caddy, "site.js", siteModule)
	if err := g.Start(); err != nil {
		t.Fatal(err)
	}

	g.Service("up", nil, upstreamURL)
	return g
}

// expectBodiesHeld calls stall to start transfers that last until the test ends, and checks how many bodies of
// replacedSize the gateway holds for each.
func expectBodiesHeld(t *testing.T, g *fixture.Gateway, want float64, stall func()) {
	t.Helper()
	heap := func() int {
		g.Footprint() // a sync.Pool survives one collection
		return g.Footprint().Heap
	}

	before := heap()
	for range stalledTransfers {
		stall()
	}

	got := float64(heap()-before) / stalledTransfers / replacedSize
	if got > want+0.5 {
		t.Errorf("each transfer holds %.1f bodies, want %.0f", got, want)
	}
}

// While the upstream takes its time, the gateway does not keep a request body that has been replaced.
func TestReplacedRequestBodyIsReleased(t *testing.T) {
	t.Parallel()
	const (
		shortens = `export const requestModifier = async (ctx) => {
			ctx.request().writeJson({ id: (await ctx.request().json()).id })
		}`
		overwrites = `export const requestModifier = (ctx) => { ctx.request().writeJson({ id: 1 }) }`
		reads      = `export const requestModifier = async (ctx) => { await ctx.request().json() }`
		marks      = `export const responseModifier = (ctx, upstream) => { upstream.headers.set("X-Seen", "1") }`
		worker     = `export default {
			fetch: (request) => request.json().then(({ id }) => fetch(request, { body: JSON.stringify({ id }) })),
		}`
	)
	validate := fixture.With("validate", fields{"body": fields{"type": "object"}, "max_body": "8MiB"})
	step := func(module string) fields { return fields{"module": module} }

	for name, route := range map[string]fields{
		"site":                nil,
		"step":                fixture.Use(step("shortens")),
		"modules":             {"modules": []string{"shortens"}},
		"with a later hook":   fixture.Use(step("both")),
		"after a reader":      fixture.Use(step("reads"), step("marks"), step("shortens")),
		"unread after reader": fixture.Use(step("reads"), step("overwrites")),
		"after validate":      fixture.Use(validate, step("marks"), step("shortens")),
		"unread":              fixture.Use(validate, step("overwrites")),
		"Worker":              fixture.Use(fields{"module": "worker", "origin": true}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			arrived := make(chan string, stalledTransfers)
			up := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				arrived <- string(body)
				<-t.Context().Done()
			}))
			t.Cleanup(up.Close)

			g := startWithScripts(t, shortens, up.URL)
			for module, code := range map[string]string{
				"shortens": shortens, "overwrites": overwrites, "reads": reads, "marks": marks, "worker": worker,
				"both": shortens + "\n" + marks,
			} {
				g.Module(module, code)
			}
			path := "/site"
			if route != nil {
				path = "/route"
				g.Route("route", "up", "", route)
			}

			expectBodiesHeld(t, g, 0, func() {
				ended := make(chan error, 1)
				go func() {
					_, err := harness.Do(t.Context(), harness.Request{
						Method: http.MethodPost, URL: g.Site + path, Body: strings.NewReader(replacedJSON()),
						Header: http.Header{"Content-Type": {"application/json"}},
					})
					ended <- err
				}()

				select {
				case got := <-arrived:
					if want := `{"id":1}`; got != want {
						t.Fatalf("the upstream got %.40q, want %q", got, want)
					}
				case err := <-ended:
					t.Fatalf("the request ended with %v, want it to reach the upstream", err)
				}
			})
		})
	}
}

// While a client reads slowly, the gateway keeps the body that a script has made, but not the upstream's.
func TestReplacedResponseBodyIsReleased(t *testing.T) {
	t.Parallel()
	const (
		edits = `export const responseModifier = async (ctx, upstream) => {
			upstream.writeJson({ data: await upstream.json() })
		}`
		returns = `export const responseModifier = async (ctx, upstream) => Response.json([await upstream.json()])`
		worker  = `export default { fetch: async (request) => Response.json([await (await fetch(request)).json()]) }`
	)
	step := func(module string) fields { return fields{"module": module} }

	for name, route := range map[string]fields{
		"site":               nil,
		"step":               fixture.Use(step("edits")),
		"modules":            {"modules": []string{"edits"}},
		"Response in a step": fixture.Use(step("returns")),
		"Response":           {"modules": []string{"returns"}},
		"twice":              {"use": []any{step("returns")}, "modules": []string{"edits"}},
		"Worker":             fixture.Use(fields{"module": "worker", "origin": true}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startWithScripts(t, edits, serveBody(t, replacedJSON()))
			for module, code := range map[string]string{"edits": edits, "returns": returns, "worker": worker} {
				g.Module(module, code)
			}
			path := "/site"
			if route != nil {
				path = "/route"
				g.Route("route", "up", "", route)
			}

			client := fixture.NewStallingClient(t)
			expectBodiesHeld(t, g, 1, func() {
				res, err := client.Get(g.Site + path) //nolint:noctx // closing the body ends it
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = res.Body.Close() })

				if res.StatusCode != http.StatusOK {
					t.Fatalf("got status %d, want 200", res.StatusCode)
				}
			})
		})
	}
}

func TestReplacementDoesNotAwaitDiscardedBody(t *testing.T) {
	t.Parallel()
	stalling := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "1000")
		_, _ = io.WriteString(w, "the start of a page")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(stalling.Close)

	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, stalling.URL)
	const code = `export const responseModifier = () => new Response("the fallback")`

	for _, prefix := range routeAndStep(g, "page", code) {
		if res := g.Do(harness.Request{URL: prefix}); res.Status != http.StatusOK || res.Body != "the fallback" {
			t.Errorf("GET %s: got %v, want status 200 with the hook's body", prefix, res)
		}
	}
	g.AwaitCounts("/services", "default/up 2 0 0")
}
