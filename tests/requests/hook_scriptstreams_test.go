package requests

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A client may send the rest of its body only after the response has begun, also if nothing has read the body yet.
func TestResponseBeforeFirstRead(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testResponseBeforeFirstRead)
}

func testResponseBeforeFirstRead(t *testing.T) {
	t.Parallel()

	// A hook's output is sent when the hook has to wait, and a short timer may be due before that. So the script waits
	// for a server that responds only after the client has seen the response begin.
	responseBegun := make(chan struct{}, 1)
	gate := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-responseBegun:
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(gate.Close)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		GotFirstResponseByte: func() { responseBegun <- struct{}{} },
	})

	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 1m"))
	g.Route("early", "", `export const requestHandler = async (ctx) => {
		ctx.write("x".repeat(Number(ctx.request().query.get("size"))))
		await fetch("`+gate.URL+`")
		ctx.write(String(ctx.request().readBody().byteLength))
	}`, nil)

	for _, size := range []int{1, 10_000} {
		got := fixture.Post(
			ctx, fixture.NewClient(t, false), fmt.Sprint(g.Site, "/early/?size=", size),
			[]byte(strings.Repeat("y", 8192)), true, true,
		)
		if want := "200 " + fixture.Checksum([]byte(strings.Repeat("x", size)+"8192")); got != want {
			t.Errorf("after %d bytes: got %s, want %s", size, got, want)
		}
	}
}

// A half-closed connection cancels the request while the client still reads. It must see that the response is
// incomplete.
func TestCanceledStreamIsVisiblyBroken(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testCanceledStreamIsVisiblyBroken)
}

func testCanceledStreamIsVisiblyBroken(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 1m"))
	for name, code := range map[string]string{
		"handler": `export const requestHandler = async (ctx) => {
			ctx.write("started")
			await new Promise((resolve) => setTimeout(resolve, 3600e3))
		}`,
		"worker": `export default { fetch: () => new Response(new ReadableStream({ start(c) {
			c.enqueue(new TextEncoder().encode("started"))
			setTimeout(() => c.close(), 3600e3)
		} })) }`,
	} {
		g.Route(name, "", code, nil)
		conn, err := net.Dial("tcp", strings.TrimPrefix(g.Site, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		fmt.Fprintf(conn, "GET /%s/ HTTP/1.1\r\nHost: a\r\n\r\n", name)

		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(res.Body); string(body) != "started" || err == nil {
			t.Errorf("%s: got %d %q, %v; want an incomplete body", name, res.StatusCode, body, err)
		}

		_ = res.Body.Close()
	}
}

// A script that ignores a short body does not cost the connection, and the body is never taken for a request.
func TestUnreadBodyKeepsConnection(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testUnreadBodyKeepsConnection)
}

func testUnreadBodyKeepsConnection(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 1m"))
	for name, code := range map[string]string{
		"json":     `ctx.response().json(text.slice(2))`,
		"send":     `ctx.response().send(text)`,
		"writes":   `ctx.write("x"); ctx.write(text.slice(1))`,
		"response": `return new Response(text)`,
	} {
		g.Route(name, "", `export const requestHandler = (ctx) => {
			const text = "x".repeat(Number(ctx.request().query.get("size"))); `+code+` }`, nil)
		conn, err := net.Dial("tcp", strings.TrimPrefix(g.Site, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })

		responses := bufio.NewReader(conn)
		for _, size := range []int{1500, 50_000, 10} {
			for _, repeat := range []int{1, 1000} {
				body := strings.Repeat("GET /missing HTTP/1.1\r\nHost: a\r\n\r\n", repeat)
				fmt.Fprintf(
					conn, "POST /%s/?size=%d HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", name, size,
					len(body), body,
				)

				res, err := http.ReadResponse(responses, nil)
				if err != nil {
					t.Fatalf("%s, %d bytes: read the response on the same connection: %v", name, size, err)
				}
				got, err := io.ReadAll(res.Body)
				if err != nil {
					t.Fatalf("%s, %d bytes: reading the body failed after %d bytes: %v", name, size, len(got), err)
				}

				if res.StatusCode != http.StatusOK {
					t.Fatalf("%s, %d bytes: POST with an unread body = %d, want 200", name, size, res.StatusCode)
				}
				if len(got) != size {
					t.Fatalf("%s: the response has %d bytes, want %d", name, len(got), size)
				}
				if res.Close {
					t.Fatalf("%s, %d bytes: the response closes the connection, want it kept open", name, size)
				}
			}
		}
	}
}
