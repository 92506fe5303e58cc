package requests

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// For a request body of unknown length, clients, upstreams, the access log and the metrics see no difference between
// the fast path and Caddy's reverse proxy, which takes all requests at log level DEBUG.
func TestStreamedBodiesAreLikeReverseProxy(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	rounds := mark.Sample(t, 1, 3)
	t.Parallel()

	random := seedtest.Rand(1, 2)
	paths := startProxyPaths(t)

	var cases []*streamedCase
	for n := range rounds * streamedRound {
		c := newStreamedCase(random, n)
		cases = append(cases, c)

		// The cases run one at a time, so that the gateway's stacks show the path of each.
		if !t.Run(c.name, func(t *testing.T) { paths.compare(t, c) }) {
			return
		}
	}

	// A request is counted before it is logged, so the metrics are complete once the log is.
	paths.compareAccessLogs(t, cases)
	paths.compareMetrics(t, cases)
}

const streamedSite = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	http_port {$HTTP_PORT}
	https_port {$HTTPS_PORT}
	skip_install_trust
	grace_period 5s
	log {
		level LEVEL
	}
	servers {
		protocols h1 h2 h2c
	}
	dgate {
		storage memory
	}
}
(site) {
	log
	PLACEHOLDERS
	dgate
}
http://:{$SITE_PORT} {
	import site
}
https://127.0.0.1 {
	tls internal
	import site
}
`

// Functions that are on the stack of a request on each path.
const (
	fastPathFunction     = "(*fastPath).forward"
	reverseProxyFunction = "reverseproxy.(*Handler).ServeHTTP"
)

// proxyPaths has a gateway for each path, and the clients and upstreams that they share.
type proxyPaths struct {
	reverse, fast *fixture.Gateway
	transports    map[string]*http.Transport // by protocol
	upstreams     map[string][2]string       // URLs by protocol
	deadAddress   string
	current       atomic.Pointer[streamedRun] // serves the requests of all upstreams
}

func startProxyPaths(t *testing.T) *proxyPaths {
	p := &proxyPaths{
		transports:  map[string]*http.Transport{},
		upstreams:   map[string][2]string{},
		deadAddress: strings.TrimPrefix(harness.NewUpstream(t, "dead", harness.Dead).URL, "http://"),
	}

	serve := func(w http.ResponseWriter, r *http.Request) { p.current.Load().serve(w, r) }
	for _, protocol := range streamedUpstreams {
		p.upstreams[protocol] = [2]string{
			startStreamedUpstream(t, protocol, serve),
			startStreamedUpstream(t, protocol, serve),
		}
	}

	p.reverse = startStreamedGateway(t, "DEBUG")
	p.fast = startStreamedGateway(t, "INFO")

	for _, protocol := range streamedClients {
		p.transports[protocol] = newStreamedTransport(t, protocol)
	}
	return p
}

func startStreamedGateway(t *testing.T, logLevel string) *fixture.Gateway {
	var placeholders strings.Builder
	for _, all := range []map[string]string{proxyPlaceholders, proxyTimes} {
		for field, name := range all {
			fmt.Fprintf(&placeholders, "log_append %s {http.reverse_proxy.%s}\n", field, name)
		}
	}

	site := harness.Replace(streamedSite, "PLACEHOLDERS", placeholders.String())
	g := fixture.Start(t, harness.Replace(site, "LEVEL", logLevel))
	if err := harness.AwaitCertificate(tlsAddress(g)); err != nil {
		t.Fatal(err)
	}
	return g
}

func tlsAddress(g *fixture.Gateway) string { return "127.0.0.1:" + g.Env()["HTTPS_PORT"] }

// streamedOutcome is what the client and the upstreams of a case have seen.
type streamedOutcome struct {
	Requests []seenMessage
	Response seenMessage
}

// compare runs a case on both paths.
func (p *proxyPaths) compare(t *testing.T, c *streamedCase) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the case is %s", c)
		}
	})

	function := fastPathFunction
	if c.announcedTrailer { // the fast path leaves these to the reverse proxy
		function = reverseProxyFunction
	}

	reverse := p.run(t, c, p.reverse, reverseProxyFunction)
	fast := p.run(t, c, p.fast, function)
	if diff := cmp.Diff(reverse, fast); diff != "" {
		t.Errorf("through Caddy's reverse proxy (-), on the fast path (+):\n%s", diff)
	}

	// Both paths could be wrong in the same way.
	for _, request := range fast.Requests {
		checkStreamedRequest(t, c, request)
	}
	if c.flow != flowCancel {
		checkStreamedResponse(t, c, fast.Response)
	}
}

// run sends the request of a case through a gateway, where it must pass the given function.
func (p *proxyPaths) run(t *testing.T, c *streamedCase, g *fixture.Gateway, function string) streamedOutcome {
	g = &fixture.Gateway{Caddy: g.Caddy, T: t}
	p.addRoute(g, c)

	run := newStreamedRun(c, g)
	p.current.Store(run)

	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()

	response, err := run.call(ctx, p.transports[c.client])
	if err != nil {
		t.Fatalf("through %s: got the error %v, want a response", function, err)
	}
	outcome := streamedOutcome{Response: response}

	want := 1
	if c.retry == retryAfterStatus {
		want = 2
	}
	if got := int(run.attempts.Load()); got != want {
		t.Fatalf("through %s: upstreams got %d requests, want %d; the response is %+v", function, got, want, response)
	}

	for range want {
		select {
		case request := <-run.requests:
			outcome.Requests = append(outcome.Requests, request)
		case <-ctx.Done():
			t.Fatalf("through %s: the upstream still waits for the body, want an end or an error", function)
		}
	}

	if stacks := <-run.stacks; !strings.Contains(stacks, function) {
		t.Errorf("want the request in %s, got these stacks:\n%s", function, stacks)
	}
	return outcome
}

// addRoute gives a case a service of its own, so that no earlier failure affects the selection of its upstream.
func (p *proxyPaths) addRoute(g *fixture.Gateway, c *streamedCase) {
	first, second := p.upstreams[c.upstream][0], p.upstreams[c.upstream][1]
	service := fields{"tlsSkipVerify": strings.HasPrefix(first, "https:")}
	if c.balanced {
		service["proxy"] = fields{"load_balancing": fields{"selection_policy": fields{"policy": "first"}}}
	}

	switch c.retry {
	case retryAfterRefusal:
		scheme, _, _ := strings.Cut(first, "://")
		g.Service(c.name, service, scheme+"://"+p.deadAddress, second)
	case retryAfterStatus:
		service["retryOn"] = []int{http.StatusServiceUnavailable}
		g.Service(c.name, service, first, second)
	default:
		g.Service(c.name, service, first)
	}
	g.Route(c.name, c.name, "", nil)
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %#v, want %#v", what, got, want)
	}
}

func checkStreamedRequest(t *testing.T, c *streamedCase, got seenMessage) {
	wantEqual(t, "the request line", got.Start, c.method+" /?q=1")
	wantEqual(t, "the upstream speaks HTTP/2", got.HTTP2, isHTTP2(c.upstream))
	wantEqual(t, "the request's Content-Type", valuesOf(got.Header, "Content-Type"), c.contentType())
	wantEqual(t, "the request's TE", valuesOf(got.Header, "Te"), "trailers")
	wantEqual(t, "the request's X-B", valuesOf(got.Header, "X-B"), "1,2")
	wantEqual(t, "the request body", got.Body, fixture.Checksum(c.requestBody()))
	wantEqual(t, "the upstream's read fails", got.Broken, c.flow == flowCancel)

	if !c.endsBody() {
		return
	}
	if c.announcedTrailer {
		wantEqual(t, "the announced request trailer", valuesOf(got.Trailer, "X-Announced"), "yes")
	}

	// Go's HTTP/2 server, in the gateway or in the upstream, drops request trailers that were not announced. Its
	// HTTP/1.1 server shows them to a copy of the request, which is all that a proxy in Caddy has, only beside an
	// announced one. In the other cases, it is enough that the paths agree.
	onlyHTTP1 := !isHTTP2(c.client) && !isHTTP2(c.upstream)
	hasBoth := c.announcedTrailer && c.unannouncedTrailer
	if hasBoth && onlyHTTP1 {
		wantEqual(t, "the unannounced request trailer", valuesOf(got.Trailer, "X-Unannounced"), "yes")
	}
}

func checkStreamedResponse(t *testing.T, c *streamedCase, got seenMessage) {
	wantEqual(t, "the status", got.Start, strconv.Itoa(c.status))
	wantEqual(t, "the client speaks HTTP/2", got.HTTP2, isHTTP2(c.client))
	wantEqual(t, "the response's Content-Type", valuesOf(got.Header, "Content-Type"), c.contentType())
	wantEqual(t, "the response's X-A", valuesOf(got.Header, "X-A"), "1,2")
	wantEqual(t, "the response body", got.Body, fixture.Checksum(c.responseBody()))

	switch c.ending {
	case endsWithTrailer, endsUnannounced:
		wantEqual(t, "the trailer Grpc-Status", valuesOf(got.Trailer, "Grpc-Status"), "0")
	case endsWithHeader:
		wantEqual(t, "the header Grpc-Status", valuesOf(got.Header, "Grpc-Status"), "5")
		wantEqual(t, "the length of a response that its header ends", got.Length, 0)
	case endsByLength:
		wantEqual(t, "the response's length", got.Length, int64(len(c.responseBody())))
	}
}

func (p *proxyPaths) compareAccessLogs(t *testing.T, cases []*streamedCase) {
	reverse := awaitAccessEntries(p.reverse, len(cases))
	fast := awaitAccessEntries(p.fast, len(cases))

	for _, c := range cases {
		target := "/" + c.name + "?q=1"
		entry := fast[target]
		if diff := cmp.Diff(reverse[target], entry); diff != "" {
			t.Errorf("the log of %s: through Caddy's reverse proxy (-), on the fast path (+):\n%s", c, diff)
		}

		want := map[string]int{"bytes_read": len(c.requestBody()), "retries": 0}
		if c.retry != "" {
			want["retries"] = 1
		}
		if c.flow != flowCancel {
			want["status"] = c.status
			want["code"] = c.status
			want["size"] = len(c.responseBody())
		}

		for field, value := range want {
			wantEqual[any](t, fmt.Sprintf("%s in the log of %s", field, c), entry[field], float64(value))
		}
	}
}

// awaitAccessEntries returns the entries of the access log by their target, without what varies between requests.
func awaitAccessEntries(g *fixture.Gateway, want int) map[string]map[string]any {
	entries := map[string]map[string]any{}
	g.Eventually(func() error {
		for line := range strings.Lines(g.Log()) {
			var entry map[string]any
			if !strings.Contains(line, `"logger":"http.log.access`) || json.Unmarshal([]byte(line), &entry) != nil {
				continue
			}

			request, _ := entry["request"].(map[string]any)
			entries[fmt.Sprint(request["uri"])] = entry

			fixture.DeleteFields(entry, "ts", "duration", "remote_port", "Date", "uuid")
			for field := range proxyTimes {
				entry[field] = fmt.Sprintf("%T", entry[field])
			}
		}

		if len(entries) < want {
			return fmt.Errorf("the access log has %d requests, want %d", len(entries), want)
		}
		return nil
	})
	return entries
}

// countingMetric matches the series that do not depend on time. dgate_upstream_failures_total does: it includes a
// canceled attempt that has lasted for half a second.
var countingMetric = regexp.MustCompile(
	`(?m)^dgate_(requests_total|(request|upstream)_duration_seconds_count|(upstream_)?requests_in_flight)\{.*$`,
)

func (p *proxyPaths) compareMetrics(t *testing.T, cases []*streamedCase) {
	read := func(g *fixture.Gateway) []string {
		return countingMetric.FindAllString(g.Do(harness.Request{URL: g.Admin + "/metrics"}).Body, -1)
	}

	reverse, fast := read(p.reverse), read(p.fast)
	if diff := cmp.Diff(reverse, fast); diff != "" {
		t.Errorf("metrics: through Caddy's reverse proxy (-), on the fast path (+):\n%s", diff)
	}

	for _, c := range cases {
		code := c.status
		switch {
		case c.flow == flowCancel:
			code = 499 // the client has left
		case c.ending == endsWithHeader && isHTTP2(c.upstream): // gRPC needs HTTP/2
			code = http.StatusNotFound // stands for its status 5
		}

		want := fmt.Sprintf(`dgate_requests_total{code="%d",namespace="default",route=%q} 1`, code, c.name)
		if !slices.Contains(fast, want) {
			t.Errorf("the metrics lack %s for %s", want, c)
		}
	}
}
