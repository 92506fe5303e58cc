package requests

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var updates = flag.Int("updates", 60, "how many times TestModuleUpdates changes a module")

// A module is changed again and again while requests go through it. No request fails, each runs at
// least the version whose put was answered before it was sent, and nothing is left behind. With
// `-args -updates 5000` it takes a minute or two.
func TestModuleUpdates(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	fixture.InBothForms(t, testModuleUpdates)
}

func testModuleUpdates(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, harness.DefaultCaddyfile) // in storage memory the log is on the heap
	g.Service("up", nil, up.URL)
	version := func(i int) string {
		return fmt.Sprintf(`const version = "%d"
			export const requestModifier = (ctx) => { ctx.set("version", version) }
			export const responseModifier = (ctx, upstream) => upstream.headers.set("X-Version", ctx.get("version"))`, i)
	}
	g.Route("changing", "up", version(0), nil)
	g.ChangeUnderLoad("X-Version", *updates, func(i int) { g.Module("changing", version(i)) })
}

// BenchmarkNeighbour tells how long requests to an ordinary script take beside a script that
// misbehaves all the time, and how long without it: p50 and p99.
func BenchmarkNeighbour(b *testing.B) {
	for name, code := range map[string]string{
		"nobody":        ``,
		"a loop":        `for (;;);`,
		"a string":      `let a = "x"; for (;;) a += a`,
		"an array":      `const a = []; for (;;) a.push({})`,
		"an expression": `/^(?=(a+)+b)/.test("a".repeat(100))`,
		"a wait":        `return new Promise(() => {})`,
		"deep calls":    `const f = () => [1].map(f); f()`,
	} {
		b.Run(name, func(b *testing.B) {
			g := fixture.Start(b, fixture.Caddyfile)
			g.Route("good", "", `export const requestHandler = (ctx) => ctx.response().json({ ok: true })`, nil)
			g.Route("bad", "", `export const requestHandler = () => { `+code+` }`, nil)
			clients := 1
			if code == "" {
				clients = 0
			}

			l := fixture.StartClients(g, clients, func(c *http.Client) error {
				resp, err := c.Get(g.Site + "/bad")
				if err != nil {
					return err
				}
				return resp.Body.Close()
			})

			client := &http.Client{Transport: new(http.Transport)}
			defer client.CloseIdleConnections()
			var took []time.Duration
			for b.Loop() {
				start := time.Now()
				resp, err := client.Get(g.Site + "/good")
				if err != nil || resp.StatusCode != http.StatusOK {
					b.Fatalf("GET /good beside %s = %v, %v; want 200", name, resp, err)
				}
				resp.Body.Close() //nolint:errcheck // not read
				took = append(took, time.Since(start))
			}

			l.End()
			slices.Sort(took)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "µs/p50")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "µs/p99")
		})
	}
}
