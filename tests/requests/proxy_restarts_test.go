package requests

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// startReplica serves empty responses at an address. Its stop is graceful: it refuses connections, but keeps those that
// it has accepted.
func startReplica(t *testing.T, address string) (stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}

	respond := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	server := &http.Server{Handler: respond, ReadHeaderTimeout: harness.Patience}
	server.SetKeepAlivesEnabled(false)
	go func() { _ = server.Serve(listener) }()

	stop = func() { _ = listener.Close() }
	t.Cleanup(stop)
	return stop
}

func TestRollingRestartFailsNoRequest(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	addresses := []string{ports.Free(t), ports.Free(t), ports.Free(t)}
	var urls []string
	var stops []func()
	for _, address := range addresses {
		urls = append(urls, "http://"+address)
		stops = append(stops, startReplica(t, address))
	}

	// One refused connection ejects a replica for the whole test, and failed checks never take it out first.
	checks := fields{
		"active":  fields{"uri": "/health", "interval": "100ms", "timeout": "1m", "fails": 1000},
		"passive": fields{"max_fails": 1, "fail_duration": "1h", "unhealthy_status": []int{502, 503}},
	}
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("shop", fields{"retries": 3, "proxy": fields{"health_checks": checks}}, urls...)
	g.Route("shop", "shop", "", nil)
	g.Route("only", "shop", `export const fetchUpstream = (ctx) => [ctx.request().query.get("address")];`, nil)

	await := func(i int, what string, holds func(adminext.UpstreamHealth) bool) {
		g.Eventually(func() error {
			if up := serviceHealth(g, "shop").Upstreams[i]; !holds(up) {
				return fmt.Errorf("replica %d is %+v, want it %s", i, up, what)
			}
			return nil
		})
	}

	load := fixture.StartClients(g, 32, func(client *http.Client) error {
		res, err := client.Get(g.Site + "/shop")
		if err != nil {
			return err
		}
		defer res.Body.Close()

		if res.StatusCode != http.StatusOK {
			return fmt.Errorf("got the status %d, want 200", res.StatusCode)
		}
		_, err = io.Copy(io.Discard, res.Body)
		return err
	})
	defer load.End()

	for i, address := range addresses {
		stops[i]()
		// A connection that it had not accepted yet is lost, which ejects nothing. This request is certainly refused.
		g.Do(harness.Request{URL: "/only?address=" + address})
		await(i, "unhealthy and idle", func(up adminext.UpstreamHealth) bool { return !up.Healthy && up.Requests == 0 })

		startReplica(t, address)
		await(i, "a last resort", func(up adminext.UpstreamHealth) bool { return up.LastResort })
	}

	g.WantText("service health", g.CLI("service", "health", "shop", "-o", "table"), "lastResort=true", "last resort")
}
