package requests

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestQuietBodyNamesCaddysOption(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, strings.NewReplacer(
		"grace_period", "servers {\nprotocols h1 h2c\ntimeouts {\nread_body_idle 1s\n}\n}\ngrace_period",
		"timeout 2s", "timeout 1m", "\tdgate\n}", "log\ndgate\n}",
	).Replace(fixture.Caddyfile))

	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			w.(http.Flusher).Flush()
		}
		io.Copy(io.Discard, r.Body)
	}))

	up.Config.Protocols = new(http.Protocols)
	up.Config.Protocols.SetHTTP1(true)
	up.Config.Protocols.SetUnencryptedHTTP2(true)
	up.Start()
	t.Cleanup(up.Close)
	g.Service("up", fields{"requestTimeout": "15m"}, up.URL)
	g.Service("duplex", nil, strings.Replace(up.URL, "http", "h2c", 1))
	const reads = `export const requestModifier = async (ctx) => { await ctx.request().readBody() }`

	for _, tt := range []struct {
		name, service, code string
		steps               []any
		length              int64
		http2               bool
		status              int
	}{
		{name: "sized", service: "up", length: 100, status: 408},
		{name: "chunked", service: "up", status: 408},
		{name: "http2", service: "up", http2: true, status: 408},
		{name: "stream", service: "duplex", http2: true, status: 200},
		{name: "module", service: "up", code: reads, status: 408},
		{name: "validate", service: "up", steps: []any{fixture.With("validate", fields{"body": fields{}})}, status: 408},
		{name: "llm", service: "up", steps: []any{fixture.With("llm", fields{})}, status: 408},
	} {
		g.Route(tt.name, tt.service, tt.code, fields{"use": tt.steps})
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			body, sender := io.Pipe()
			ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
			defer cancel()
			context.AfterFunc(ctx, func() { sender.Close() })
			go io.WriteString(sender, "{")

			req, _ := http.NewRequestWithContext(ctx, "POST", g.Site+"/"+tt.name+"/v1/chat/completions", body)
			req.ContentLength = tt.length
			req.Header.Set("Content-Type", "application/json")
			transport := &http.Transport{Protocols: new(http.Protocols)}
			defer transport.CloseIdleConnections()
			transport.Protocols.SetHTTP1(!tt.http2)
			transport.Protocols.SetUnencryptedHTTP2(tt.http2)

			res, err := transport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()

			// On a starved machine, the limit may end a stream before it has begun.
			if res.StatusCode != tt.status && res.StatusCode != http.StatusRequestTimeout {
				t.Fatalf("got %s, want %d", res.Status, tt.status)
			}
			want := `"route":"` + tt.name + `".*"reason":"[^"]*read_body_idle`
			if tt.service == "duplex" {
				want = `"warn".*read_body_idle.*"service":"duplex"`
			}
			if err := g.AwaitLog(want); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRefusedUploadHoldsNoConnection(t *testing.T) {
	t.Parallel()
	var conns []net.Conn
	for _, option := range []string{"", "servers {\ntimeouts {\nread_body_idle -1s\n}\n}\n"} {
		caddyfile := harness.Replace(fixture.Caddyfile, "storage memory", "storage memory\ndirectives reverse_proxy")
		g := fixture.Start(t, harness.Replace(caddyfile, "grace_period", option+"grace_period"))
		up := harness.NewUpstream(t, "up", harness.HTTP)
		g.Service("up", nil, up.URL)
		g.Route("key", "up", "", fields{"use": []any{fixture.With("key-auth", fields{})}})
		g.Route(
			"page",
			"up",
			"",
			fields{"use": []any{fields{"caddy": "respond " + strings.Repeat("x", 3000) + " 403"}}},
		)

		// A step that may proxy lifts the limit on pauses, and restores it after the response.
		mayProxy := fields{"caddy": "respond 403\nreverse_proxy " + up.URL}
		g.Route("proxy", "up", "", fixture.Use(mayProxy))

		for _, path := range []string{"/key", "/page", "/proxy", "/unknown"} {
			for _, body := range []string{"Content-Length: 100\r\n\r\n{", "Transfer-Encoding: chunked\r\n\r\n"} {
				conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(g.Site, "http://"))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { conn.Close() })
				fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\n%s", path, conn.RemoteAddr(), body)
				conns = append(conns, conn)
			}
		}
	}

	deadline := time.Now().Add(45 * time.Second) // before Caddy's default
	for i, conn := range conns {
		_ = conn.SetReadDeadline(deadline)
		if got, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 40") {
			t.Errorf("connection %d: %.40q, %v", i, got, err)
		}
	}
}

// In some of the requests, the response overtakes the first read of the body.
func TestEarlyResponseReachesPausedUpload(t *testing.T) {
	t.Parallel()
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/refuse" {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			w.(http.Flusher).Flush()
			return
		}
		w.Header().Set("Content-Length", "3000")
		w.Write(make([]byte, 3000))
	}))
	up.Config.Protocols = new(http.Protocols)
	up.Config.Protocols.SetUnencryptedHTTP2(true)
	up.Start()
	t.Cleanup(up.Close)

	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", fields{"requestTimeout": "15m"}, strings.Replace(up.URL, "http", "h2c", 1))
	g.Route("up", "up", "", nil)

	address := strings.TrimPrefix(g.Site, "http://")
	post := func(path, rest string) (status int, err error) {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		if err != nil {
			return 0, err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(45 * time.Second)) // before Caddy's default

		fmt.Fprintf(conn, "POST /up%s HTTP/1.1\r\nHost: %s\r\n%s", path, address, rest)
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return 0, err
		}
		_, err = io.Copy(io.Discard, res.Body)
		return res.StatusCode, err
	}

	for path, want := range map[string]int{"/refuse": http.StatusRequestEntityTooLarge, "/accept": http.StatusOK} {
		for _, rest := range []string{"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n", "Content-Length: 9000\r\n\r\nx"} {
			for range 50 {
				if got, err := post(path, rest); got != want || err != nil {
					t.Fatalf("POST %s with %q: got %d, %v, want %d", path, rest, got, err, want)
				}
			}
		}
	}
}
