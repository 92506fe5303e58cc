package requests

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// nextResponse reads a whole response, and returns its status and whether it announces the end of the connection.
func nextResponse(t *testing.T, from *bufio.Reader) (status int, closing bool) {
	t.Helper()
	res, err := http.ReadResponse(from, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, res.Close
}

// Whatever is left of a request body, the response ends, and the connection stays usable unless the client stalls or is
// told.
func TestUnfinishedBodies(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 1m"))
	g.Route("w", "", `export default { fetch: (request) => new Response(new ReadableStream({ async start(c) {
		c.enqueue(new Uint8Array(5000))
		await new Promise((resolve) => setTimeout(resolve, 50))
		if (request.url.endsWith("part")) await request.body.getReader().read()
		c.close()
	} })) }`, nil)

	const length, header = 200_000, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n%s"
	for name, tt := range map[string]struct {
		path, rest string
		status     int
	}{
		"partly read":              {"/w/part", "\r\n" + strings.Repeat("x", length), http.StatusOK},
		"stalled":                  {"/w/none", "\r\nx", http.StatusOK},
		"waiting for 100 Continue": {"/missing", "Expect: 100-continue\r\n\r\n", http.StatusNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			conn, responses := sendRaw(g, header, tt.path, length, tt.rest)
			defer conn.Close()
			_ = conn.SetReadDeadline(time.Now().Add(45 * time.Second)) // before Caddy's own idle timeout
			status, closing := nextResponse(t, responses)
			if status != tt.status {
				t.Errorf("got status %d, want %d", status, tt.status)
			}
			if len(tt.rest) > length && !closing {
				fmt.Fprintf(conn, header, "/missing", 0, "\r\n")
				if status, _ := nextResponse(t, responses); status != http.StatusNotFound {
					t.Errorf("the next request got status %d", status)
				}
			}
		})
	}
}

// An upgrade reaches an upstream that also speaks HTTP/2. An offer that concerns only the client's connection is
// ignored.
func TestUpgradesAndHTTP2Upstream(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if protocol := r.Header.Get("Upgrade"); protocol != "" {
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", protocol)
			w.WriteHeader(http.StatusSwitchingProtocols)
		}
	}))

	up.EnableHTTP2 = true
	up.StartTLS()
	defer up.Close()
	g.Service("up", fields{"tlsSkipVerify": true, "connectTimeout": "1m"}, up.URL)
	g.Route("up", "up", "", nil)

	for protocol, want := range map[string]int{"h2c": 200, "websocket": 101, "SPDY/3.1": 101, "tcp": 101} {
		conn, responses := sendRaw(
			g,
			"GET /up HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n",
			protocol,
		)
		if status, _ := nextResponse(t, responses); status != want {
			t.Errorf("%s: got status %d, want %d", protocol, status, want)
		}
		_ = conn.Close()
	}
}

// Active checks go on while requests occupy all connections that max_conns_per_host allows.
func TestActiveChecksDoNotQueue(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	var busy atomic.Bool
	var checks atomic.Int64

	up := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			busy.Store(true)
			<-r.Context().Done()
		} else if busy.Load() {
			checks.Add(1)
		}
	}))
	t.Cleanup(up.Close)
	g.Service("up", fields{"proxy": fields{
		"transport":     fields{"protocol": "http", "max_conns_per_host": 1},
		"health_checks": fields{"active": fields{"uri": "/health", "interval": "100ms", "timeout": "1m"}},
	}}, up.URL)

	g.Route("up", "up", "", nil)
	sendRaw(g, "GET /up HTTP/1.1\r\nHost: a\r\n\r\n")
	g.Eventually(func() error {
		if n := checks.Load(); n < 2 {
			return fmt.Errorf("%d checks during the request", n)
		}
		return nil
	})
}
