package requests

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// zone is a DNS server on loopback.
type zone struct {
	addr string

	mu      sync.Mutex
	records []dns.RR // nil: queries fail
	failing []string // names whose A queries fail
}

func startZone(t *testing.T) *zone {
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	z, started := &zone{addr: conn.LocalAddr().String()}, make(chan struct{})
	server := &dns.Server{PacketConn: conn, Handler: z, NotifyStartedFunc: func() { close(started) }}
	go func() { _ = server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() { _ = server.Shutdown() })
	return z
}

// ServeDNS implements [dns.Handler].
func (z *zone) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	z.mu.Lock()
	defer z.mu.Unlock()
	reply, q := new(dns.Msg).SetReply(query), query.Question[0]
	reply.Authoritative, reply.Compress = true, true

	for _, record := range z.records {
		if h := record.Header(); h.Name == q.Name && h.Rrtype == q.Qtype {
			reply.Answer = append(reply.Answer, record)
		}
	}
	if z.records == nil || (q.Qtype == dns.TypeA && slices.Contains(z.failing, q.Name)) {
		reply.Rcode, reply.Answer = dns.RcodeServerFailure, nil
	}

	_ = w.WriteMsg(reply)
}

// set replaces all records, given in the syntax of zone files.
func (z *zone) set(t *testing.T, lines ...string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.records = nil
	for _, line := range lines {
		record, err := dns.NewRR(line)
		if err != nil {
			t.Fatal(err)
		}
		z.records = append(z.records, record)
	}
}

// replica is one of several servers with the same port.
type replica struct {
	*httptest.Server
	addr netip.AddrPort
}

// startReplicas starts servers that respond with their index, the Host header and the TLS server name.
func startReplicas(t *testing.T, n int, start func(*httptest.Server)) (all []replica) {
	port := uint16(0)
	for i := range n {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprintf("127.0.53.%d:%d", i+1, port))
		if err != nil && i == 0 {
			t.Skip("needs more loopback addresses:", err)
		} else if err != nil {
			t.Fatal(err)
		}

		server := &httptest.Server{
			Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				fmt.Fprint(w, i, " ", r.Host)
				if r.TLS != nil {
					_, _ = io.WriteString(w, " "+r.TLS.ServerName)
				}
			})},
		}

		start(server)
		t.Cleanup(server.Close)
		all = append(all, replica{server, netip.MustParseAddrPort(l.Addr().String())})
		port = all[0].addr.Port()
	}

	return all
}

// kill ends the server and its connections at once.
func (r replica) kill() { _ = r.Config.Close() }

// announce publishes replicas as A records of orders.test, and as SRV records.
func (z *zone) announce(t *testing.T, replicas ...replica) {
	var lines []string
	for i, r := range replicas {
		lines = append(
			lines, "orders.test. A "+r.addr.Addr().String(),
			fmt.Sprintf("p%d-%x.test. A %s", r.addr.Port(), r.addr.Addr().AsSlice(), r.addr.Addr()),
			fmt.Sprintf(
				"_http._tcp.orders.test. SRV 10 %d %d p%[2]d-%x.test.", i, r.addr.Port(), r.addr.Addr().AsSlice(),
			),
		)
	}
	z.set(t, lines...)
}

// awaitServingUpstreams waits until the service's upstreams are n, and that many have responded on its route.
func awaitServingUpstreams(g *fixture.Gateway, name string, n int) {
	g.T.Helper()
	seen := map[string]bool{}
	g.Eventually(func() error {
		if h := serviceHealth(g, name); len(h.Upstreams) != n {
			return fmt.Errorf("%s: %+v, want %d upstreams", name, h, n)
		}
		for range n {
			seen[g.Do(harness.Request{URL: "/" + name}).Body] = true
		}
		if len(seen) != n {
			return fmt.Errorf("%s: responses %v, want %d different ones", name, seen, n)
		}
		return nil
	})
}

// No GET fails while replicas are added, killed and removed, the service is edited, and DNS fails.
func TestDiscoveryUnderLoad(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	z, replicas := startZone(t), startReplicas(t, 5, (*httptest.Server).Start)
	z.announce(t, replicas[:2]...)
	g := fixture.Start(
		t,
		harness.Replace(fixture.WithLimits("cpu 10s"), "limits {", "resolvers "+z.addr+"\nlimits {"),
	)

	var paths, services []string
	for mode, url := range map[string]string{
		"dns": fmt.Sprint("http://orders.test:", replicas[0].addr.Port()), "srv": "http://_http._tcp.orders.test",
	} {
		forEachServiceKind(g, t, mode, fields{
			"discovery": mode, "connectTimeout": "1m",
		}, []string{url}, func(t *testing.T, g *fixture.Gateway, name string) {
			if res := g.Do(harness.Request{URL: "/" + name}); res.Body[1:] != " "+
				strings.TrimPrefix(strings.TrimPrefix(url, "http://"), "_http._tcp.") {
				t.Errorf("the first request: %v", res)
			}
			paths, services = append(paths, "/"+name, "/call-"+name), append(services, name)
		})
	}

	clients := fixture.NewLoad(g)
	defer clients.End()
	for range 2 {
		clients.Run(func(i int) error {
			res, err := harness.Get(g.Site + paths[i%len(paths)])
			if err == nil && res.Status != http.StatusOK {
				err = fmt.Errorf("%s: %v", paths[i%len(paths)], res)
			}
			return err
		})
	}

	scale := func(to ...replica) {
		z.announce(t, to...)
		for _, name := range services {
			awaitServingUpstreams(g, name, len(to))
		}
	}

	scale(replicas...)
	g.CLI("service", "set", "dns-balanced", "retries=4")
	replicas[0].kill()
	replicas[1].kill()
	scale(replicas[2:]...)
	replicas[2].kill() // one of three, which DNS goes on listing

	g.Eventually(func() error {
		if h := serviceHealth(g, "srv-plain"); h.Upstreams[0].Healthy || !h.Upstreams[2].Healthy {
			return fmt.Errorf("%+v", h)
		}
		return nil
	})

	scale(replicas[4])

	z.set(t)
	if err := g.AwaitLog("service discovery failed"); err != nil {
		t.Fatal(err)
	}

	g.Eventually(func() error {
		if out := g.CLI("cluster", "status"); !strings.Contains(
			out, "service default/dns-balanced: discovery: lookup orders.test on "+z.addr,
		) {
			return fmt.Errorf("status: %s", out)
		}
		return nil
	})

	awaitServingUpstreams(g, "dns-balanced", 1)
	g.AwaitEvent("discovery", event.Changed)
	g.AwaitEvent("discovery", event.Failing)
}

func TestSRVDiscoveryHonorsPriorityAndServerName(t *testing.T) {
	t.Parallel()
	z, replicas := startZone(t), startReplicas(t, 2, (*httptest.Server).StartTLS)
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))

	// The test certificate is for example.com.
	transport := fields{"protocol": "http", "resolver": fields{"addresses": []string{z.addr}}, "tls": fields{
		"ca": fields{
			"provider":         "inline",
			"trusted_ca_certs": []string{base64.StdEncoding.EncodeToString(replicas[0].Certificate().Raw)},
		},
	}}

	g.Service(
		"s",
		fields{"discovery": "srv", "connectTimeout": "1m", "proxy": fields{"transport": transport}},
		"https://_https._tcp.example.com",
	)

	g.Route("s", "s", "", nil)
	g.Route("script", "s", `export const fetchUpstream = (ctx) => ctx.service().urls[0]`, nil)
	if res := g.Do(harness.Request{URL: "/s"}); res.Status != http.StatusServiceUnavailable {
		t.Errorf("GET without DNS records: want 503, got %v", res)
	}

	port := replicas[0].addr.Port()
	z.set(t, "a.test. A "+replicas[0].addr.Addr().String(), "b.test. A "+replicas[1].addr.Addr().String(),
		fmt.Sprintf("_https._tcp.example.com. SRV 20 1 %d a.test.", port),
		fmt.Sprintf("_https._tcp.example.com. SRV 10 1 %d b.test.", port))

	g.Eventually(func() error {
		if h := serviceHealth(g, "s"); len(h.Upstreams) != 2 || len(h.Problems) > 0 {
			return fmt.Errorf("health with two SRV records = %+v, want two upstreams and no problems", h)
		}
		return nil
	})

	for i, r := range slices.Backward(replicas) { // the lower priority is the backup
		for _, path := range []string{"/s", "/s", "/script", "/script"} {
			if res := g.Do(harness.Request{URL: path}); res.Body != fmt.Sprintf("%d %s %[2]s", i, "example.com") {
				t.Errorf("GET %s: want replica %d, with example.com as Host and server name, got %v", path, i, res)
			}
		}
		r.kill()
	}
}

// Retries, timeouts, credentials and discovery keep a large POST on the fast path. Only the stack of a waiting request
// shows which path it has taken.
func TestServiceFieldsKeepTheFastPath(t *testing.T) {
	t.Parallel()
	arrived, release := make(chan struct{}), make(chan struct{})
	up := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		arrived <- struct{}{}
		<-release
	}))
	t.Cleanup(up.Close)

	z := startZone(t)
	z.set(t, "orders.test. A 127.0.0.1")
	g := fixture.Start(
		t,
		harness.Replace(fixture.WithLimits("cpu 10s"), "limits {", "resolvers "+z.addr+"\nlimits {"),
	)

	g.Put("secret", "key", fields{"data": "key"})
	url := strings.Replace(up.URL, "127.0.0.1", "orders.test", 1)
	settings := fields{
		"discovery": "dns", "retryOn": []int{503}, "totalTimeout": "5m", "credential": fields{"secret": "key"},
	}

	forEachServiceKind(
		g,
		t,
		"s",
		settings,
		[]string{url + "/a", url + "/b"},
		func(t *testing.T, g *fixture.Gateway, name string) {
			ended := make(chan map[string]int)
			go func() { ended <- g.AtOnce(1, "/"+name, strings.Repeat("x", 32<<10), "") }()
			select {
			case <-arrived:
			case got := <-ended:
				t.Fatal(got)
			}

			stacks := g.Page(t, "/debug/pprof/goroutine?debug=1")
			release <- struct{}{}
			want := "(*fastPath).forward"
			if name == "s-buffered" {
				want = "reverseproxy.(*Handler).reverseProxy"
			}
			if !strings.Contains(stacks, want) {
				t.Errorf("no goroutine is in %s", want)
			}

			<-ended
		},
	)
}
