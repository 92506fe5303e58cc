package requests

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/quic-go/quic-go/http3"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startRawServer starts a server that does with each connection what serve does, which has read something from it,
// and then closes it. It returns its address.
func startRawServer(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	return listen(t, func(c net.Conn) {
		if _, err := c.Read(make([]byte, 4096)); err == nil {
			serve(c)
		}
	})
}

// neverRespond answers nothing until the other side has had enough.
func neverRespond(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) }

// An upstream that no connection comes about to has not seen the request. The next one gets it,
// once, whatever the method is.
func TestFailedHandshakes(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	tests := map[string]struct {
		serve  func(net.Conn)
		fields fields
	}{
		"closed": {serve: func(net.Conn) {}},
		"no TLS": {serve: func(conn net.Conn) { _, _ = conn.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n")) }},
		// handshake_failure
		"alert":   {serve: func(conn net.Conn) { _, _ = conn.Write([]byte{21, 3, 3, 0, 2, 2, 40}) }},
		"silent":  {serve: neverRespond, fields: fields{"connectTimeout": "1s"}},
		"no time": {serve: neverRespond, fields: fields{"connectTimeout": "1h", "requestTimeout": "1s"}},
		"with an object proxy": {serve: neverRespond, fields: fields{
			"proxy": fields{"transport": fields{"protocol": "http", "dial_timeout": "1s"}},
		}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			route := strings.ReplaceAll(name, " ", "-")
			f := fields{"retries": 0}
			maps.Copy(f, tt.fields)
			g.Service(route, f, "https://"+startRawServer(t, tt.serve), up.URL)
			g.Route(route, route, "", nil)

			before := up.Requests()
			for range 2 {
				if e := g.Echo(harness.Request{
					Method: "POST", URL: "/" + route, Body: strings.NewReader("once"),
				}); e.Body != "once" {
					t.Errorf(`POST beside a failing handshake: the working upstream got %+v, want the body "once"`, e)
				}
			}

			if n := up.Requests() - before; n != 2 {
				t.Errorf("2 requests have become %d", n)
			}
		})
	}
}

// The only upstream there is may be slow to connect: requests that can be repeated are, when requestTimeout
// is over before.
func TestSlowHandshake(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for method, attempts := range map[string]int{"GET": 3, "POST": 1} {
		g.Service(method, fields{"requestTimeout": "50ms", "retries": 2}, "https://"+startRawServer(t, neverRespond))
		g.Route(method, method, "", nil)
		if got := g.Do(harness.Request{Method: method, URL: "/" + method}); got.Status != 504 {
			t.Errorf("%s to an upstream that never finishes its handshake: want 504, got %s", method, got)
		}
		want := fmt.Sprintf("dgate_upstream_failures_total{namespace=\"default\",service=%q} %d\n", method, attempts)
		if got := g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"}); !strings.Contains(got.Body, want) {
			t.Errorf("%s: there is no %s in\n%s", method, want, got.Body)
		}
	}
}

// A request by HTTP/3 has a body of unknown length, also if nothing comes. It is tried again like
// others as long as that is so.
func TestRetryOfHTTP3(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, strings.NewReplacer(
		"grace_period 5s", "http_port {$HTTP_PORT}\n\thttps_port {$HTTPS_PORT}\n\tskip_install_trust",
		"http://:{$SITE_PORT} {", "https://127.0.0.1 {\n\ttls internal",
	).Replace(fixture.Caddyfile))
	if err := harness.AwaitCertificate("127.0.0.1:" + g.Env()["HTTPS_PORT"]); err != nil {
		t.Fatal(err)
	}

	up := harness.NewUpstream(t, "up", harness.HTTP)
	cut := startRawServer(t, func(net.Conn) {}) // it has seen the request
	h3 := &http3.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // of the local CA
	}
	defer h3.Close() //nolint:errcheck // it is over

	client := http.Client{Transport: h3, Timeout: harness.Patience}
	for method, want := range map[string]int{"GET": 200, "PUT": 200, "POST": 502} {
		g.Service(method, nil, "http://"+cut, up.URL)
		g.Route(method, method, "", nil)
		req, err := http.NewRequestWithContext(
			t.Context(), method, "https://127.0.0.1:"+g.Env()["HTTPS_PORT"]+"/"+method, nil,
		)
		if err != nil {
			t.Fatal(err)
		}

		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want || resp.ProtoMajor != 3 {
			t.Errorf("%s: %s %d, want %d", method, resp.Proto, resp.StatusCode, want)
		}
	}
}
