package requests

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startWithResolver starts a gateway whose discovery asks z.
func startWithResolver(t *testing.T, z *zone) *fixture.Gateway {
	return fixture.Start(
		t,
		harness.Replace(fixture.WithLimits("cpu 10s"), "limits {", "resolvers "+z.addr+"\nlimits {"),
	)
}

// awaitRouteStatus waits until the route of a service responds with a status.
func awaitRouteStatus(g *fixture.Gateway, name string, want int) {
	g.T.Helper()
	g.Eventually(func() error {
		if res := g.Do(harness.Request{URL: "/" + name}); res.Status != want {
			return fmt.Errorf("GET /%s: got %v, want status %d", name, res, want)
		}
		return nil
	})
}

// Without any option, an address is dropped once DNS no longer knows its name, until the name returns.
func TestDiscoveryDropsGoneName(t *testing.T) {
	t.Parallel()
	z, replicas := startZone(t), startReplicas(t, 1, (*httptest.Server).Start)
	z.announce(t, replicas...)

	g := startWithResolver(t, z)
	url := fmt.Sprint("http://orders.test:", replicas[0].addr.Port())
	g.Service("orders", fields{"discovery": "dns"}, url)
	g.Route("orders", "orders", "", nil)
	awaitRouteStatus(g, "orders", http.StatusOK)

	z.set(t, "other.test. A 127.0.0.1")
	awaitRouteStatus(g, "orders", http.StatusServiceUnavailable)
	awaitSeriesWithoutAddress(g, fmt.Sprintf(seriesWithoutAddress, "orders", url))

	z.announce(t, replicas...)
	awaitRouteStatus(g, "orders", http.StatusOK)
	awaitSeriesWithoutAddress(g)
}

// While DNS fails for its name, an address is dropped only by the services with discoveryMaxAge. So is one SRV target
// among others.
func TestDiscoveryMaxAge(t *testing.T) {
	t.Parallel()
	z, replicas := startZone(t), startReplicas(t, 2, (*httptest.Server).Start)
	port := replicas[0].addr.Port()
	shop := "shop.test. A " + replicas[0].addr.Addr().String()
	others := []string{
		fmt.Sprintf("_http._tcp.mall.test. SRV 10 1 %d a.test.", port), "a.test. A " + replicas[0].addr.Addr().String(),
		fmt.Sprintf("_http._tcp.mall.test. SRV 10 1 %d b.test.", port), "b.test. A " + replicas[1].addr.Addr().String(),
	}
	z.set(t, append(others, shop)...)

	g := startWithResolver(t, z)
	shopURL := fmt.Sprint("http://shop.test:", port)
	g.Service("limited", fields{"discovery": "dns", "discoveryMaxAge": "10s"}, shopURL)
	g.Service("unlimited", fields{"discovery": "dns"}, shopURL)
	g.Service("mall", fields{"discovery": "srv", "discoveryMaxAge": "10s"}, "http://_http._tcp.mall.test")
	g.Service(
		"mixed", fields{"discovery": "dns", "discoveryMaxAge": "10s"},
		"http://"+replicas[0].addr.String(), "http://never.test", shopURL+"?a", shopURL+"?b",
	)
	for _, name := range []string{"limited", "unlimited", "mall"} {
		g.Route(name, name, "", nil)
		awaitRouteStatus(g, name, http.StatusOK)
	}
	awaitServingUpstreams(g, "mall", 2)

	z.mu.Lock()
	z.failing = []string{"shop.test.", "b.test."}
	z.mu.Unlock()

	awaitRouteStatus(g, "limited", http.StatusServiceUnavailable)
	awaitServingUpstreams(g, "mall", 1)
	if res := g.Do(harness.Request{URL: "/unlimited"}); res.Status != http.StatusOK {
		t.Errorf("the service without a limit: got %v, want status 200", res)
	}

	const reason = "discoveryMaxAge (10s) has dropped 1 of 1 addresses"
	if out := g.CLI("cluster", "status"); !strings.Contains(out, reason) {
		t.Errorf("got the status:\n%s\nwant it to contain %q", out, reason)
	}
	if err := g.AwaitLog("discovered addresses have expired"); err != nil {
		t.Error(err)
	}

	// The alert needs a series for each URL that has lost all its addresses, and for no other.
	awaitSeriesWithoutAddress(
		g, fmt.Sprintf(seriesWithoutAddress, "limited", shopURL), fmt.Sprintf(seriesWithoutAddress, "mixed", shopURL),
	)

	z.mu.Lock()
	z.failing = []string{"b.test."}
	z.mu.Unlock()
	awaitRouteStatus(g, "limited", http.StatusOK)
	awaitSeriesWithoutAddress(g)
}

// seriesWithoutAddress is the format of the series for a service's URL that has lost all its addresses.
const seriesWithoutAddress = `dgate_upstream_healthy{address="",namespace="default",service=%q,url=%q} 0`

// awaitSeriesWithoutAddress waits until exactly the wanted lines of the metrics have an empty address.
func awaitSeriesWithoutAddress(g *fixture.Gateway, want ...string) {
	g.T.Helper()
	withoutAddress := regexp.MustCompile(`(?m)^dgate_.*address="".*$`)

	g.Eventually(func() error {
		res := g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"})
		if res.Status != http.StatusOK {
			return fmt.Errorf("the metrics: got %v, want status 200", res)
		}
		if got := withoutAddress.FindAllString(res.Body, -1); !slices.Equal(got, want) {
			return fmt.Errorf("the series without an address: got %q, want %q", got, want)
		}
		return nil
	})
}

// The idle connections to an address close when discovery drops it, and those to the other addresses stay.
func TestConnectionsToDroppedAddressClose(t *testing.T) {
	t.Parallel()
	var opened, closed []*atomic.Int64 // connections, by replica
	replicas := startReplicas(t, 2, func(s *httptest.Server) {
		opens, closes := new(atomic.Int64), new(atomic.Int64)
		opened, closed = append(opened, opens), append(closed, closes)

		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(true)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				opens.Add(1)
			case http.StateClosed:
				closes.Add(1)
			default:
			}
		}
		s.Start()
	})
	z := startZone(t)
	z.announce(t, replicas...)
	g := startWithResolver(t, z)

	// Without the drop, idle connections would stay for two minutes, or here for a day.
	patient := fields{"transport": fields{"protocol": "http", "keep_alive": fields{"idle_timeout": "24h"}}}
	for name, service := range map[string]fields{
		"http1": {"discovery": "dns"},
		"h2c":   {"discovery": "dns", "http2Only": true},
		"own":   {"discovery": "dns", "proxy": patient},
	} {
		g.Service(name, service, fmt.Sprint("http://orders.test:", replicas[0].addr.Port()))
		g.Route(name, name, "", nil)
		awaitServingUpstreams(g, name, 2)
	}

	z.announce(t, replicas[1])
	g.Eventually(func() error {
		if got, want := closed[0].Load(), opened[0].Load(); got != want {
			return fmt.Errorf("%d connections to the dropped address are closed, want all %d", got, want)
		}
		return nil
	})
	if got := closed[1].Load(); got != 0 {
		t.Errorf("%d connections to the remaining address are closed, want 0", got)
	}
}
