package requests

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// plainProxies serves /http and /dgate with Caddy's reverse proxy and the transport of that name. The header X-Upstream
// has the address of the upstream.
const plainProxies = `	handle /http {
		reverse_proxy {header.X-Upstream}
	}
	handle /dgate {
		reverse_proxy {header.X-Upstream} {
			transport dgate
		}
	}
	dgate
}`

// fetchingModule sends the client's request to the service of the given name, and describes the result.
const fetchingModule = `import { service } from "dgate"
export const requestHandler = async (ctx) => {
	const req = ctx.request(), key = req.headers.get("idempotency-key")
	const options = { method: req.method, body: req.contentLength > 0 ? req.readBody() : undefined, headers: key ? { "idempotency-key": key } : {} }
	const res = await service(%q).fetch("/", options).catch(() => null)
	ctx.response().status(res?.status ?? 502).send(res ? await res.text().catch(() => "incomplete") : "")
}`

// sendOnce sends a request on a new connection, and describes the response or the error.
//
// A server that responds before it has read the whole body resets the connection, so writing the rest can fail.
// http.Client then returns either that error or the response, whichever it notices first. sendOnce always reads the
// response.
func sendOnce(req *http.Request) string {
	conn, err := new(net.Dialer).DialContext(req.Context(), "tcp", req.URL.Host)
	if err != nil {
		return err.Error()
	}
	defer conn.Close() //nolint:errcheck // the response was read

	req.Close = true
	go func() { _ = req.Write(conn) }()
	res, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return err.Error()
	}
	return http1test.Outcome(res)
}

// Wherever an upstream fails, and on every path, the client gets the same as from Caddy's reverse proxy, and the
// upstream sees the request no more often.
func TestFailingUpstream(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(
		t,
		strings.NewReplacer(
			"\tdgate\n}", plainProxies, "cpu 1s", "cpu 1m", "timeout 2s", "timeout 1m",
		).Replace(fixture.Caddyfile),
	)

	for i, tt := range []struct {
		method, key string
		size        int
	}{
		{"GET", "", 0},
		{"GET", "", 5},
		{"DELETE", "", 0},
		{"POST", "7", 0},
		{"POST", "", 5},
		{"POST", "7", 5},
		{"PUT", "7", 100_000},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			t.Parallel()
			name := func(kind string) string { return fmt.Sprint(kind, i) }
			services := map[string]fields{} // by path
			add := func(kind string, f fields, service, code string) {
				services["/"+name(kind)] = f
				g.Service(name(kind), f, "http://"+ports.Free(t))
				g.Route(name(kind), service, code, nil)
			}

			once := fields{"retries": 0}
			add("plain", once, name("plain"), "")
			add(
				"balanced",
				fields{
					"retries": 0,
					"proxy":   fields{"load_balancing": fields{"selection_policy": fields{"policy": "least_conn"}}},
				},
				name("balanced"), "",
			)
			if tt.key != "" { // a body in memory, which net/http would resend
				add(
					"hooked",
					once,
					name("hooked"),
					`export const requestModifier = (ctx) => { const r = ctx.request(); if (r.contentLength > 0) r.writeBody(r.readBody()) }`,
				)
			}

			if tt.method != http.MethodGet || tt.size == 0 {
				add("fetched", once, "", fmt.Sprintf(fetchingModule, name("fetched")))
			}
			services["/dgate"] = nil
			run := func(f http1test.Failure, path string) http1test.Result {
				var upstream string
				send := func(method, body, key string) string {
					req, err := http.NewRequestWithContext(t.Context(), method, g.Site+path, strings.NewReader(body))
					if err != nil {
						return err.Error()
					}
					req.Header.Set("X-Upstream", upstream)
					if key != "" {
						req.Header.Set("Idempotency-Key", key)
					}
					return sendOnce(req)
				}

				result, err := f.Run(func(addr string) {
					upstream = addr
					if services[path] != nil {
						g.Service(path[1:], services[path], "http://"+addr)
					}
				}, func() error {
					if got := send("GET", "", ""); got != "200 " {
						return fmt.Errorf("GET: %s", got)
					}
					return nil
				}, func() string { return send(tt.method, strings.Repeat("x", tt.size), tt.key) })
				if err != nil {
					t.Fatalf("%s: %s: %v", path, f, err)
				}

				return result
			}

			for _, f := range http1test.Failures(tt.size > 0) {
				reference := run(f, "/http")
				for path := range services {
					got := run(f, path)
					if got.Response != reference.Response {
						t.Errorf("%s: %s: got %+v, want the response of reverse_proxy: %+v", path, f, got, reference)
					}
					if got.Attempts > reference.Attempts {
						t.Errorf(
							"%s: %s: got %+v, want no more attempts than reverse_proxy: %+v",
							path,
							f,
							got,
							reference,
						)
					}
					if want := f.Attempts(tt.method, tt.size > 0); got.Attempts != want {
						t.Errorf("%s: %s: got %+v, want %d attempts", path, f, got, want)
					}
				}
			}
		})
	}
}

// An HTTP/2 client that has sent only part of its body gets the upstream's early response, as from Caddy's reverse
// proxy.
func TestEarlyResponseToStalledUpload(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(
		harness.Replace(
			fixture.Caddyfile,
			"\tdgate\n}",
			plainProxies,
		),
		"{",
		"{\n\tservers {\n\t\tprotocols h1 h2c\n\t}",
	))

	dial := listen(t, func(c net.Conn) {
		if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			part := make([]byte, 4)
			_, _ = io.ReadFull(r.Body, part)
			_, _ = fmt.Fprintf(c, "HTTP/1.1 413 Content Too Large\r\nContent-Length: 4\r\n\r\n%s", part)
			_, _ = io.Copy(io.Discard, c)
		}
	})

	g.Service("plain", nil, "http://"+dial)
	g.Service(
		"balanced",
		fields{"proxy": fields{"load_balancing": fields{"selection_policy": fields{"policy": "first"}}}},
		"http://"+dial,
	)

	g.Route("plain", "plain", "", nil)
	g.Route("balanced", "balanced", "", nil)
	h2c := &http.Transport{Protocols: new(http.Protocols)}
	h2c.Protocols.SetUnencryptedHTTP2(true)
	defer h2c.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()

	for _, path := range []string{"/http", "/dgate", "/plain", "/balanced"} {
		for _, length := range []int64{100, 32 << 10, 1 << 40} {
			body, w := io.Pipe()
			go func() { _, _ = io.WriteString(w, "part") }()
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, g.Site+path, body)
			if err != nil {
				t.Fatal(err)
			}

			req.ContentLength = length
			req.Header.Set("X-Upstream", dial)
			res, err := h2c.RoundTrip(req)
			if err != nil {
				t.Fatalf("%s, %d bytes: %v", path, length, err)
			}
			if got := http1test.Outcome(res); got != "413 part" {
				t.Errorf("%s, %d bytes: got %s", path, length, got)
			}
		}
	}
}
