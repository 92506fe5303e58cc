package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/grpctest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestGRPCWebClientsOnAnotherOrigin(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()
	b, page, server := newBrowser(t), newPage(t), grpctest.Start(t)

	g := fixture.Start(t, fixture.Caddyfile)
	cors := fmt.Sprintf(`{"cors": {"origins": %q, "expose_headers": ["x-reason"]}}`, page)
	g.SetNamespace(`"errors": "json", "use": [` + cors + `, {"grpc-web": {}}]`)
	dead := "h2c://" + ports.Free(t)
	g.Service("orders", nil, dead, server.URL)
	g.Service("dead", nil, dead)
	g.Route("open", "orders", "", nil)
	g.Route("dead", "dead", "", nil)
	g.Route("guarded", "orders", "", fixture.Use(fixture.With("key-auth", fixture.Fields{})))

	bundle := api.Build(
		api.BuildOptions{EntryPoints: []string{"../testdata/counterparts/grpc-web/page.js"}, Bundle: true},
	)
	if len(bundle.Errors) > 0 {
		t.Fatalf("bundling the clients: %v", bundle.Errors)
	}
	b.open(page)
	b.run(string(bundle.OutputFiles[0].Contents) + `"loaded"`)

	for _, client := range []string{"connect", "text", "binary"} {
		call := func(route, method string, size int, want string) {
			script := fmt.Sprintf("call(%q, %q, %q, %d)", client, g.Site+route, method, size)
			if got := b.run(script); got != want {
				t.Errorf("%s: got %q, want %q", script, got, want)
			}
		}

		for _, size := range []int{1, 0, 1 << 20} {
			call("/open", "Echo", size, "echo, cost 7")
		}
		call("/open", "Fail", 1, "error 5")
		call("/open", "Refuse", 1, "error 9: sold-out")
		call("/open", "FailLate", 1, "echo, error 10")
		call("/guarded", "Echo", 1, "error 16")
		call("/dead", "Echo", 1, "error 14")
		call("/unrouted", "Echo", 1, "error 12")
		if client == "binary" {
			continue // in this mode, Google's client waits for the end of the response
		}

		call("/open", "Hold", 1, "echo, left")
		select {
		case <-server.Left:
		case <-time.After(harness.Patience):
			t.Errorf("%s has canceled its stream, but the server's is still open", client)
		}
	}
}
