package requests

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The upstreams that are left keep their proportions. The bounds are over six standard deviations away.
func TestSharesWithoutOneUpstream(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	dead, first, last := harness.NewUpstream(t, "dead", harness.Dead), harness.NewUpstream(
		t, "first", harness.HTTP,
	), harness.NewUpstream(t, "last", harness.HTTP)

	weighted := fields{"policy": "weighted_round_robin", "weights": []int{50, 49, 1}}
	for name, tt := range map[string]struct {
		policy      fields
		least, most int
	}{
		"weighted": {weighted, 1, 20},
		"fallback": {fields{"policy": "cookie", "fallback": weighted}, 1, 20},
		"random":   {fields{"policy": "random_choose"}, 18, 82},
	} {
		g.Service(
			name,
			fields{"connectTimeout": "1m", "proxy": fields{"load_balancing": fields{"selection_policy": tt.policy}}},
			dead.URL, first.URL, last.URL,
		)

		g.Route(name, name, "", nil)
		got := map[string]int{}
		for range 100 {
			got[g.Echo(harness.Request{URL: "/" + name}).Upstream]++
		}
		if got["last"] < tt.least || got["last"] > tt.most {
			t.Errorf("%s: 100 requests went to %v, want %d to %d for last", name, got, tt.least, tt.most)
		}
	}
}

func TestUnusualResponses(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RawQuery {
		case "unchanged":
			w.Header().Set("Content-Length", "50")
			w.WriteHeader(http.StatusNotModified)
		case "hints":
			w.WriteHeader(http.StatusEarlyHints)
		default:
			w.Header()["Content-Type"] = nil
			w.Header().Set("Cache-Control", "max-age=600")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			fmt.Fprint(w, "<html>")
		}
	}))

	up.EnableHTTP2 = true
	up.StartTLS()
	t.Cleanup(up.Close)
	forEachServiceKind(g, t, "s", fields{
		"tlsSkipVerify": true, "connectTimeout": "1m",
	}, []string{up.URL}, func(t *testing.T, g *fixture.Gateway, name string) {
		g.Route("cached-"+name, name, "", fields{"use": []fields{{"cache": fields{}}}})
		for _, prefix := range []string{"/", "/call-", "/cached-", "/cached-"} {
			if res := g.Do(harness.Request{URL: prefix + name}); res.Header["Content-Type"] != nil ||
				res.Body != "<html>" {
				t.Errorf("GET %s with nosniff: want the body <html> and no Content-Type, got %v", prefix+name, res)
			}
		}

		_, responses := sendRaw(g, "GET /%s?hints HTTP/1.0\r\nHost: a\r\n\r\n", name)
		if status, _ := nextResponse(t, responses); status != http.StatusOK {
			t.Errorf("an HTTP/1.0 client got status %d, want 200 without early hints", status)
		}
		for range 4 {
			if res := g.Do(harness.Request{URL: "/" + name + "?unchanged"}); res.Status != http.StatusNotModified {
				t.Errorf("the upstream responded 304 with a length: want 304, got %s", res)
			}
		}

		if h := serviceHealth(g, name).Upstreams[0]; h.Fails != 0 {
			t.Errorf("health after 304 with a length = %+v, want no failures", h)
		}
	})
}

// A failed query removes no address, and a change of the list closes no WebSocket. Buffers do not hold one up.
func TestPartialDiscovery(t *testing.T) {
	t.Parallel()
	z, up := startZone(t), harness.NewUpstream(t, "up", harness.HTTP)
	port := up.URL[strings.LastIndex(up.URL, ":")+1:]
	records := []string{
		"dual.test. A 127.0.0.1", "dual.test. AAAA ::1", "a.test. A 127.0.0.1", "b.test. A 127.0.0.2",
		"grows.test. A 127.0.0.1",
		"_s._tcp.test. SRV 1 1 80 a.test.", "_s._tcp.test. SRV 2 1 80 b.test.", "shrinks.test. A 127.0.0.1",
	}

	z.set(t, append(records, "shrinks.test. AAAA ::1")...)
	g := fixture.Start(
		t,
		harness.Replace(fixture.WithLimits("cpu 10s"), "limits {", "resolvers "+z.addr+"\nlimits {"),
	)

	await := func(name string, upstreams int, failed bool) {
		g.Eventually(func() error {
			if h := serviceHealth(g, name); len(h.Upstreams) != upstreams || len(h.Problems) > 0 != failed {
				return fmt.Errorf("%s: %+v", name, h)
			}
			return nil
		})
	}

	g.Service("dual", fields{"discovery": "dns"}, "http://dual.test")
	g.Service("shrinks", fields{"discovery": "dns"}, "http://shrinks.test")
	g.Service("srv", fields{"discovery": "srv"}, "http://_s._tcp.test")
	g.Service(
		"grows",
		fields{"discovery": "dns", "proxy": fields{"stream_close_delay": 1, "response_buffers": 4096}},
		"http://grows.test:"+port,
	)

	g.Route("grows", "grows", "", nil)
	for _, name := range []string{"dual", "shrinks", "srv"} {
		await(name, 2, false)
	}
	conn := fixture.SocketFlight(g, "/grows")
	if err := <-conn.Begun; err != nil {
		t.Fatal(err)
	}

	z.set(t, append(records, "grows.test. A 127.0.0.2")...)
	z.mu.Lock()
	z.failing = []string{"dual.test.", "a.test."}
	z.mu.Unlock()
	await("grows", 2, false)
	await("shrinks", 1, false)
	await("dual", 2, true)
	await("srv", 2, true)
	close(conn.Land)
	if err := <-conn.Landed; err != nil {
		t.Error(err)
	}
}

// Some servers, such as those for WSGI, see no body in a chunked request.
func TestBufferedBodyGetsItsLength(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "length %d, %q, sum %q", r.ContentLength, body, r.Trailer.Get("X-Sum"))
	}))
	t.Cleanup(up.Close)

	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("s", fields{"proxy": fields{"request_buffers": 4}}, up.URL)
	g.Route("s", "s", "", nil)

	for rest, want := range map[string]string{
		"\r\n1\r\na\r\n2\r\nbc\r\n0\r\n\r\n":                    `length 3, "abc", sum ""`,
		"\r\n0\r\n\r\n":                                         `length 0, "", sum ""`,
		"\r\n5\r\nabcde\r\n0\r\n\r\n":                           `length -1, "abcde", sum ""`,
		"Trailer: X-Sum\r\n\r\n1\r\na\r\n0\r\nX-Sum: 7\r\n\r\n": `length -1, "a", sum "7"`,
	} {
		_, responses := sendRaw(g, "POST /s HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n%s", rest)
		res, err := http.ReadResponse(responses, nil)
		if err != nil {
			t.Fatal(err)
		}

		got, err := io.ReadAll(res.Body)
		_ = res.Body.Close()
		if err != nil || string(got) != want {
			t.Errorf("for %q, the upstream saw %s (%v), want %s", rest, got, err, want)
		}
	}
}

func TestBuffersPassStreams(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service(
		"s", fields{"proxy": fields{"request_buffers": 4096, "response_buffers": 4096}},
		"http://"+listen(t, func(c net.Conn) {
			if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
				fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Type: %s\r\n\r\nx", r.URL.RawQuery)
				_, _ = io.Copy(io.Discard, c)
			}
		}),
	)

	g.Route("s", "s", "", nil)
	for kind, rest := range map[string]string{
		"text/event-stream":        "\r\n",
		"application/connect+json": "Content-Length: 1\r\n\r\nx",
		"application/grpc":         "Content-Type: application/grpc\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n",
	} {
		conn, responses := sendRaw(g, "POST /s?%s HTTP/1.1\r\nHost: a\r\n%s", kind, rest)
		_ = conn.SetReadDeadline(time.Now().Add(45 * time.Second))
		res, err := http.ReadResponse(responses, nil)
		if err == nil {
			_, err = io.ReadFull(res.Body, make([]byte, 1))
		}
		if err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		_ = conn.Close()
	}
}

// A sticky session moves only to an upstream that has served the request.
func TestStickyCookieAfterRetries(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	a, b, closing := harness.NewUpstream(
		t, "a", harness.HTTP,
	).URL, harness.NewUpstream(t, "b", harness.HTTP).URL, "http://"+listen(t, closeAfterRequest)

	policy := fields{"policy": "cookie", "fallback": fields{"policy": "first"}}
	for status, urls := range map[int][]string{200: {closing, a}, 429: {a, b}, 502: {closing}} {
		name := fmt.Sprint("s", status)
		g.Service(
			name,
			fields{
				"retryOn":        []int{429},
				"connectTimeout": "1m",
				"proxy":          fields{"load_balancing": fields{"selection_policy": policy}},
			},
			urls...,
		)

		g.Route(name, name, "", nil)
		res := g.Do(harness.Request{URL: fmt.Sprintf("/%s?status=%d", name, status)})
		if cookies := res.Header["Set-Cookie"]; res.Status != status || len(cookies) != map[int]int{200: 1}[status] {
			t.Errorf("%s: got %d with %q", name, res.Status, cookies)
		}
	}
}

// A check with a body and a space in its query passes, although the upstream closes each connection as it is reused.
func TestActiveCheckWithBody(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	var checks atomic.Int64
	active := fields{
		"uri": "/?q=a b", "method": "POST", "body": "x", "interval": "100ms", "timeout": "1m", "passes": 10_000,
	}

	g.Service(
		"s", fields{"connectTimeout": "1m", "proxy": fields{"health_checks": fields{"active": active}}},
		"http://"+listen(t, func(c net.Conn) {
			checks.Add(1)
			if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
				_, _ = io.Copy(io.Discard, r.Body)
				fmt.Fprint(c, "HTTP/1.1 204 No Content\r\n\r\n")
				closeAfterRequest(c)
			}
		}),
	)

	g.Eventually(func() error {
		if n := checks.Load(); n < 3 {
			return fmt.Errorf("%d health checks have arrived, want at least 3", n)
		}
		return nil
	})

	if h := serviceHealth(g, "s").Upstreams[0]; !h.Healthy {
		t.Errorf("after three checks with a body, the upstream is %+v, want healthy", h)
	}
}
