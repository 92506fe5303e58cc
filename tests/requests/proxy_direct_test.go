package requests

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// rawUpstream answers each request with what its query names in http1test.Answers, and hangs up if that does not end
// otherwise: a request that must not be repeated could come just then.
type rawUpstream struct {
	mu  sync.Mutex
	got map[string][]string // requests, by target
}

func (u *rawUpstream) serve(c net.Conn) {
	for from := bufio.NewReader(c); ; {
		r, err := http.ReadRequest(from)
		if err != nil {
			return
		}

		dump, err := httputil.DumpRequest(r, true)
		if err != nil {
			return
		}
		u.mu.Lock()
		u.got[r.RequestURI] = append(u.got[r.RequestURI], string(dump))
		u.mu.Unlock()

		answer := http1test.Answers[r.URL.Query().Get("answer")]
		if _, err := io.WriteString(c, answer); err != nil || !allowsNextResponse(answer, r) {
			return
		}
	}
}

// allowsNextResponse tells whether an answer has an end, after which another may follow.
func allowsNextResponse(answer string, r *http.Request) bool {
	for from := bufio.NewReader(strings.NewReader(answer)); ; {
		res, err := http.ReadResponse(from, r)
		if err != nil || res.Close {
			return false
		}
		_, err = io.Copy(io.Discard, res.Body)
		if res.StatusCode > 199 || err != nil {
			return err == nil
		}
	}
}

// take gives the requests for a target, and forgets them.
func (u *rawUpstream) take(target string) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	defer delete(u.got, target)
	return u.got[target]
}

// listen serves connections until the test ends, and returns the address.
func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })

	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close() //nolint:errcheck // it is over
				serve(c)
			}()
		}
	}()

	return l.Addr().String()
}

// proxyPlaceholders are those of Caddy's reverse proxy that the access log has here, by the name of their field.
var proxyPlaceholders = map[string]string{
	"address": "upstream.address", "hostport": "upstream.hostport", "host": "upstream.host", "port": "upstream.port",
	"most": "upstream.max_requests", "fails": "upstream.fails", "code": "status_code", "text": "status_text",
	"length": "header.Content-Length", "a": "header.X-A", "hook": "header.X-Hook", "retries": "retries",
}

// proxyTimes are the others, which differ from one request to the next.
var proxyTimes = map[string]string{
	"time": "duration", "time_ms": "duration_ms", "up_time": "upstream.duration", "up_time_ms": "upstream.duration_ms",
	"latency": "upstream.latency", "latency_ms": "upstream.latency_ms",
}

// largePost has a body that the fast path streams.
var largePost = strings.Replace(http1test.Requests["POST"], "Length: 5", "Length: 50005", 1) +
	strings.Repeat("0123456789", 5000)

// Most requests do not go through Caddy's reverse proxy. Clients, upstreams and the access log see no difference from
// those that do: all of them where Caddy is being debugged.
func TestFastPathIsLikeReverseProxy(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	fixture.InBothForms(t, testFastPathIsLikeReverseProxy)
}

func testFastPathIsLikeReverseProxy(t *testing.T) {
	t.Parallel()
	up := rawUpstream{got: map[string][]string{}}
	dial := listen(t, up.serve)
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()

	secure := listen(t, func(c net.Conn) {
		tc := tls.Server(c, &tls.Config{Certificates: certified.TLS.Certificates}) //nolint:gosec // a test
		defer tc.Close()                                                           //nolint:errcheck // it is over
		up.serve(tc)
	})

	site := "\tlog\n"
	for _, all := range []map[string]string{proxyPlaceholders, proxyTimes} {
		for field, name := range all {
			site += "\tlog_append " + field + " {http.reverse_proxy." + name + "}\n"
		}
	}

	site += "\theader {\n\t\tdefer\n\t\tX-Seen \"{http.reverse_proxy.upstream.hostport} {http.reverse_proxy.status_code}\"\n\t}\n"
	site = harness.Replace(fixture.Caddyfile, "\tdgate\n}", site+"\tdgate\n}")
	var ways [2]*fixture.Gateway
	site = harness.Replace(site, "{", "{\n\tservers {\n\t\ttrusted_proxies static private_ranges\n\t}")
	for i, text := range []string{harness.Replace(site, "{", "{\n\tdebug"), site} {
		ways[i] = fixture.Start(t, text)
		ways[i].Service("raw", fields{"retries": 1}, "http://"+dial)
		ways[i].Service("secure", fields{"retries": 1, "tlsSkipVerify": true}, "https://"+secure)
		ways[i].Service("balanced", fields{"retries": 1, "proxy": fields{
			"load_balancing": fields{"selection_policy": fields{"policy": "least_conn"}},
			"health_checks":  fields{"passive": fields{"unhealthy_request_count": 1000}},
			"transport":      fields{"protocol": "http", "response_header_timeout": "1h"},
		}}, "http://"+dial)

		ways[i].Route("balanced", "balanced", "", nil)
		ways[i].Route("secure", "secure", "", nil)
		ways[i].Route("raw", "raw", "", nil)
		ways[i].Route(
			"hooked", "raw", `export const responseModifier = (ctx, up) => { up.headers.set("x-hook", "1") }`, nil,
		)
	}

	requests := maps.Clone(http1test.Requests)
	requests["GET, hooked"] = strings.Replace(
		requests["GET"], "\r\n",
		"\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-For: 192.0.2.2\r\nX-Forwarded-Proto: https\r\n"+
			"X-Forwarded-Host: a.test\r\nX-Forwarded-Host: b.test\r\nConnection: X-Hop\r\nX-Hop: 1\r\nTE: trailers\r\nVia: 1.0 other\r\n", 1,
	)

	requests["GET, secure"] = requests["GET"]
	requests["GET, balanced"], requests["POST, balanced"] = requests["GET, hooked"], largePost
	requests["POST, raw"] = largePost
	t.Run("answers", func(t *testing.T) {
		for name := range http1test.Answers {
			for kind, request := range requests {
				t.Run(name+"/"+kind, func(t *testing.T) {
					t.Parallel()
					method, route, _ := strings.Cut(kind, ", ")
					query := "?" + url.Values{"answer": {name}, "kind": {kind}}.Encode()
					if route == "" {
						route = "raw"
					}

					target := "/" + route + query
					_, rest, _ := strings.Cut(request, " HTTP/1.1")
					var seen [2]string
					for i, g := range ways {
						answer := rawRoundTrip(t, g, method+" "+target+" HTTP/1.1"+rest)
						got := up.take("/" + query)
						if method != http.MethodPost { // it is repeated once more if it was sent over a kept connection
							got = slices.Compact(got)
						}
						seen[i] = answer + "\n" + strings.Join(got, "\n")
					}

					if diff := cmp.Diff(seen[0], seen[1]); diff != "" {
						t.Errorf("through Caddy's reverse proxy (-), directly (+):\n%s", diff)
					}
				})
			}
		}
	})

	want := len(http1test.Answers) * len(requests)
	if diff := cmp.Diff(accessLog(t, ways[0], want), accessLog(t, ways[1], want)); diff != "" {
		t.Errorf("access log: through Caddy's reverse proxy (-), directly (+):\n%s", diff)
	}
	if by, directly := strings.Count(
		ways[0].Log(), "upstream roundtrip",
	), strings.Count(ways[1].Log(), "upstream roundtrip"); by < want || directly != 0 {
		t.Errorf("Caddy's reverse proxy has taken %d and %d requests", by, directly)
	}
}

// varyingField is one that responses have only where Caddy is being debugged, or the ID in an error.
var varyingField = regexp.MustCompile(`X-(Dgate-Error|Dgate-Module|Request-Id): [^\r]*\r\n`)

// rawRoundTrip sends a request as it is and returns the answer.
func rawRoundTrip(t *testing.T, g *fixture.Gateway, request string) string {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(g.Site, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close() //nolint:errcheck // it was read
	if _, err := io.WriteString(c, request); err != nil {
		t.Fatal(err)
	}

	answer, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return varyingField.ReplaceAllString(http1test.WithoutVariableHeaders(string(answer)), "")
}

// accessLog is what the access log has of each request, when it has all.
func accessLog(t *testing.T, g *fixture.Gateway, want int) (lines []string) {
	t.Helper()
	err := harness.Await(func() error {
		lines = nil
		for line := range strings.Lines(g.Log()) {
			var e map[string]any
			if json.Unmarshal([]byte(line), &e) != nil ||
				!strings.HasPrefix(fmt.Sprint(e["logger"]), "http.log.access") {
				continue
			}

			request, _ := e["request"].(map[string]any)
			if strings.Contains(fmt.Sprint(request["uri"]), "answer=nothing&") {
				delete(e, "retries") // its retry is not counted if it happened to get a reused connection
			}
			told := fmt.Sprint(request["method"], request["uri"], e["status"], e["size"], e["dgate"])
			for _, field := range slices.Sorted(maps.Keys(proxyPlaceholders)) {
				told += fmt.Sprintf(" %s=%v", field, e[field])
			}

			for _, field := range slices.Sorted(maps.Keys(proxyTimes)) {
				told += fmt.Sprintf(" %s %T", field, e[field])
			}
			lines = append(lines, told)
		}
		if len(lines) < want {
			return errors.New("lines are missing in the access log")
		}

		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	slices.Sort(lines)
	return lines
}

// Caddy's list of upstreams has the requests that they answer now.
func TestUpstreamListCountsOpenRequests(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	begun, finish := make(chan struct{}), make(chan struct{})
	dial := listen(t, func(c net.Conn) {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			begun <- struct{}{}
			<-finish
			_, _ = io.WriteString(c, http1test.Answers["a length"])
		}
	})

	g.Service("slow", nil, "http://"+dial)
	g.Route("slow", "slow", "", nil)
	var clients sync.WaitGroup
	for range 2 {
		clients.Go(func() {
			got, err := harness.Do(context.Background(), harness.Request{URL: g.Site + "/slow"})
			switch {
			case err != nil:
				t.Errorf("GET /slow: %v", err)
			case got.Body != "hi":
				t.Errorf("GET /slow: want the body hi, got %s", got)
			}
		})
		<-begun
	}

	count := func() string { return g.Do(harness.Request{URL: g.Admin + "/reverse_proxy/upstreams"}).Body }
	got, want := count(), fmt.Sprintf(`[{"address":%q,"num_requests":2,"fails":0}]`, dial)
	if strings.TrimSpace(got) != want {
		t.Errorf("Caddy's list of upstreams with two open requests = %s, want %s", got, want)
	}

	close(finish)
	clients.Wait()
	if err := harness.Await(func() error {
		if got := count(); !strings.Contains(got, `"num_requests":0`) {
			return errors.New(got)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}

// No server guesses the type of an answer that comes in pieces: that would depend on when they come.
func TestNoTypeIsGuessed(t *testing.T) {
	t.Parallel()
	dial := listen(t, func(c net.Conn) {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			_, _ = io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n<html>hi") // until the end
		}
	})

	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("raw", nil, "http://"+dial)
	g.Route("raw", "raw", "", nil)
	for range 20 {
		if got := g.Do(harness.Request{URL: "/raw"}); got.Header["Content-Type"] != nil || got.Body != "<html>hi" {
			t.Fatalf("got %s", got)
		}
	}
}
