package requests

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// What is said over an upgraded connection arrives whole: what comes at once with the answer, much at a
// time, and what one side says after the other has finished.
func TestTunnels(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testTunnels)
}

func testTunnels(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	echo := fixture.Hijacked(func(conn net.Conn) {
		_, _ = io.WriteString(conn, fixture.Switching+"hello,")
		_, _ = io.Copy(conn, conn)
		_, _ = io.WriteString(conn, ",bye")
		_ = conn.Close()
	})

	up, secret := httptest.NewServer(echo), httptest.NewTLSServer(echo)
	t.Cleanup(up.Close)
	t.Cleanup(secret.Close)
	tests := map[string]struct {
		url    string
		fields fields
		code   string
	}{
		"plain": {url: up.URL},
		"tls":   {url: secret.URL, fields: fields{"tlsSkipVerify": true}},
		"hook": {
			url: up.URL, code: `export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Seen", "1") }`,
		},
		"object": {url: up.URL, fields: fields{"proxy": fields{"stream_buffer_size": 4096}}},
	}

	for name, tt := range tests {
		g.Service(name, tt.fields, tt.url)
		g.Route(name, name, tt.code, nil)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn, r, err := fixture.UpgradeTo(strings.TrimPrefix(g.Site, "http://"), "/"+name)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close() //nolint:errcheck // it is over

			words := make([]byte, 1<<20)
			_, _ = rand.Read(words)
			go func() {
				for _, part := range [][]byte{words[:1], words[1:1025], words[1025:5000], words[5000:]} {
					_, _ = conn.Write(part)
				}
				_ = conn.(*net.TCPConn).CloseWrite()
			}()

			got, err := io.ReadAll(r)
			if want := "hello," + string(words) + ",bye"; err != nil || string(got) != want {
				t.Errorf(
					"got %d bytes of %d, which begin with %q, and error %v", len(got), len(want),
					got[:min(len(got), 10)], err,
				)
			}
		})
	}
}

// A side that leaves takes the other one with it, and the request is counted and logged then.
func TestTunnelEndsWhenEitherSideCloses(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}", "\tlog\n\tdgate\n}"))
	left := make(chan struct{})
	g.Service("waits", nil, "http://"+startRawServer(t, func(conn net.Conn) {
		_, _ = io.WriteString(conn, fixture.Switching)
		_, _ = io.Copy(io.Discard, conn)
		close(left)
	}))

	g.Service(
		"leaves",
		nil,
		"http://"+startRawServer(t, func(conn net.Conn) { _, _ = io.WriteString(conn, fixture.Switching+"bye") }),
	)

	for name, end := range map[string]func(net.Conn, *bufio.Reader){
		"waits": func(conn net.Conn, _ *bufio.Reader) { _ = conn.Close(); <-left },
		"leaves": func(conn net.Conn, r *bufio.Reader) {
			if got, err := io.ReadAll(r); err != nil || string(got) != "bye" {
				t.Errorf("got %q, %v", got, err)
			}
			_ = conn.Close()
		},
	} {
		g.Route(name, name, "", nil)
		conn, r, err := fixture.UpgradeTo(strings.TrimPrefix(g.Site, "http://"), "/"+name)
		if err != nil {
			t.Fatal(err)
		}

		count := fmt.Sprintf(`dgate_requests_total{code="101",namespace="default",route=%q} 1`, name)
		metrics := func() string { return g.Do(harness.Request{URL: g.Admin + "/metrics"}).Body }
		if strings.Contains(metrics(), count) && name == "waits" {
			t.Errorf("%s: counted before it has ended", name)
		}

		end(conn, r)
		if err := harness.Await(func() error {
			if got := metrics(); !strings.Contains(got, count) {
				return fmt.Errorf("no %s in\n%s", count, got)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
		if err := g.AwaitLog(`"uri":"/` + name + `".*"status":101`); err != nil {
			t.Error(err)
		}
	}
}

// When Caddy stops, whoever has a WebSocket is told, also if that is older than the last reload.
func TestShutdownClosesWebSockets(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	open := map[string]*websocket.Conn{}

	services := map[string]fields{
		"plain": nil, "object": {"proxy": fields{"stream_buffer_size": 4096}},
		"delayed": {"proxy": fields{"stream_close_delay": "1h"}},
		"newer":   {"proxy": fields{"stream_buffer_size": 2048}},
	}

	for _, name := range []string{"plain", "object", "delayed", "newer"} {
		if name == "newer" {
			if err := g.Write(harness.Replace(fixture.Caddyfile, "\tdgate\n}", "\tlog\n\tdgate\n}")); err != nil {
				t.Fatal(err)
			}
			if err := g.Reload(); err != nil {
				t.Fatal(err)
			}
		}

		g.Service(name, services[name], up.URL)
		g.Route(name, name, "", nil)
		conn, _, err := websocket.Dial(t.Context(), g.Site+"/"+name, nil) //nolint:bodyclose // Dial has read it
		if err != nil {
			t.Fatal(err)
		}
		defer conn.CloseNow() //nolint:errcheck // it is over

		open[name] = conn
		// The proxy registers a connection only after the handshake. An echo shows that it has.
		if err := conn.Write(t.Context(), websocket.MessageText, []byte(name)); err != nil {
			t.Fatal(err)
		}
		if _, _, err := conn.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	if err := g.Stop(); err != nil {
		t.Fatal(err)
	}
	for name, conn := range open {
		if _, _, err := conn.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusGoingAway {
			t.Errorf("reading the WebSocket %s after Caddy stopped = %v, want the close code 1001", name, err)
		}
	}
}

// Who does not read cannot keep Caddy from stopping.
func TestStopWithoutReaders(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	var sent atomic.Int64

	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		for data := make([]byte, 1<<20); err == nil; sent.Add(1) {
			err = conn.Write(r.Context(), websocket.MessageBinary, data)
		}
	}))
	t.Cleanup(up.Close)

	for name, f := range map[string]fields{"plain": nil, "delayed": {"proxy": fields{"stream_close_delay": "1h"}}} {
		g.Service(name, f, up.URL)
		g.Route(name, name, "", nil)
		conn, _, err := websocket.Dial(t.Context(), g.Site+"/"+name, nil) //nolint:bodyclose // Dial has read it
		if err != nil {
			t.Fatal(err)
		}
		defer conn.CloseNow() //nolint:errcheck // it is over
	}

	before := int64(0)
	if err := harness.Await(func() error { // until all buffers are full
		if now := sent.Load(); now == 0 || now != before {
			before = now
			return fmt.Errorf("%d messages were sent, and more are", now)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := g.Stop(); err != nil {
		t.Error(err)
	}
}
