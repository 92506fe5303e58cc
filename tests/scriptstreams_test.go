package tests

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

// A client may send the rest of its body only after the response has begun, also if nothing has read the body yet.
func TestResponseBeforeFirstRead(t *testing.T) {
	t.Parallel()
	g := startGateway(t, strings.ReplaceAll(caddyfile, "timeout 2s", "timeout 1m"))
	g.route("early", "", `export const requestHandler = async (ctx) => {
		ctx.write("x".repeat(Number(ctx.request().query.get("size"))))
		await new Promise((resolve) => setTimeout(resolve, 1))
		ctx.write(String(ctx.request().readBody().byteLength))
	}`, nil)
	for _, size := range []int{1, 10_000} {
		got := post(t.Context(), newClient(t, false), fmt.Sprint(g.Site, "/early/?size=", size), []byte(strings.Repeat("y", 8192)), true, true)
		if want := "200 " + checksum([]byte(strings.Repeat("x", size)+"8192")); got != want {
			t.Errorf("after %d bytes: got %s, want %s", size, got, want)
		}
	}
}

// A half-closed connection cancels the request while the client still reads. It must see that the response is incomplete.
func TestCanceledStreamIsVisiblyBroken(t *testing.T) {
	t.Parallel()
	g := startGateway(t, strings.ReplaceAll(caddyfile, "timeout 2s", "timeout 1m"))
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
		g.route(name, "", code, nil)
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
