package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// portGuard forbids one port.
type portGuard uint16

func (g portGuard) Forbidden(a netip.AddrPort) error {
	if a.Port() == uint16(g) {
		return errors.New("forbidden")
	}
	return nil
}
func (g portGuard) Allowed(a netip.AddrPort) error        { return g.Forbidden(a) }
func (g portGuard) NeedsAddress(port uint16, _ bool) bool { return port == uint16(g) }

// newTestTransports starts a server and counts the connections that it accepts.
func newTestTransports(t *testing.T, h http.HandlerFunc) (_ *transports, url string, dialled func() int) {
	t.Helper()
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	var (
		mu    sync.Mutex
		count int
	)

	srv := httptest.NewUnstartedServer(h)
	srv.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			mu.Lock()
			count++
			mu.Unlock()
		}
	}

	srv.Start()
	t.Cleanup(srv.Close)
	conns := newTransports(ctx, portGuard(0))
	t.Cleanup(conns.close)
	return conns, srv.URL, func() int { mu.Lock(); defer mu.Unlock(); return count }
}

// get sends a request through the pool for key and returns the response body.
func get(ctx context.Context, conns *transports, key upstream.TransportKey, url string) (string, error) {
	rt, err := conns.poolFor(key)
	if err != nil {
		return "", err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := rt.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() //nolint:errcheck // it was read

	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// A hostname is dialled again after a while, even under constant load. Requests in flight keep their connection.
func TestConnectionsAreRenewed(t *testing.T) {
	started, finish := make(chan struct{}), make(chan struct{})
	conns, url, dialled := newTestTransports(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(started)
			<-finish
		}
		_, _ = io.WriteString(w, r.RemoteAddr)
	})

	conns.dnsRefresh = 10 * time.Millisecond
	named := upstream.TransportKey{Named: true}
	slow := make(chan error, 1)
	go func() {
		_, err := get(t.Context(), conns, named, url+"/slow")
		slow <- err
	}()

	<-started
	var last string
	for seen := map[string]bool{}; len(seen) < 3; seen[last] = true {
		var err error
		if last, err = get(t.Context(), conns, named, url); err != nil {
			t.Fatal(err)
		}
	}

	close(finish)
	if err := <-slow; err != nil {
		t.Error(err)
	}
	before := dialled()

	for range 3 { // connections to an IP address are not renewed
		if _, err := get(t.Context(), conns, upstream.TransportKey{}, url); err != nil {
			t.Fatal(err)
		}
	}

	if n := dialled() - before; n != 1 {
		t.Errorf("%d connections to an IP address", n)
	}
}

// A burst of a hundred requests reuses the connections of the previous one.
func TestIdleConnectionsAreKept(t *testing.T) {
	const many = 100
	var together sync.WaitGroup
	conns, url, dialled := newTestTransports(t, func(http.ResponseWriter, *http.Request) {
		together.Done()
		together.Wait()
	})

	for range 3 {
		together.Add(many)
		var clients sync.WaitGroup
		for range many {
			clients.Go(func() {
				if _, err := get(t.Context(), conns, upstream.TransportKey{}, url); err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
	}

	if n := dialled(); n != many {
		t.Errorf("%d connections for %d requests at a time", n, many)
	}
}

// A forward proxy gets the target's host, not the Host header, and is bypassed if the guard must see the IP address.
func TestNetworkProxy(t *testing.T) {
	var asked string
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked = r.RequestURI }))
	defer srv.Close()
	by, err := url.Parse(srv.URL)
	if err != nil {
		t.Fatal(err)
	}

	rt := &http.Transport{Proxy: http.ProxyURL(by), DialContext: new(net.Dialer).DialContext}
	defer rt.CloseIdleConnections()
	egress.Protect(rt, portGuard(2019), false)
	tests := map[string]struct{ url, want string }{
		"a name":                       {"http://up.invalid/a%2Fb?c", "http://up.invalid/a%2Fb?c"},
		"a name, and the guarded port": {"http://up.invalid:2019/", ""},
		"an address":                   {"http://127.0.0.1:2019/", ""},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			asked = ""
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, tt.url, nil)
			if err != nil {
				t.Fatal(err)
			}

			req.Host = "127.0.0.1:2019"
			if resp, err := rt.RoundTrip(req); err == nil {
				_ = resp.Body.Close()
			}
			if asked != tt.want {
				t.Errorf("the proxy was asked for %q, want %q", asked, tt.want)
			}
		})
	}
}

// The guard also checks connections from DialTLSContext.
func TestGuardOfTLS(t *testing.T) {
	srv := httptest.NewTLSServer(http.NotFoundHandler())
	defer srv.Close()
	at := srv.Listener.Addr().(*net.TCPAddr).AddrPort()
	rt := &http.Transport{
		Proxy: func(*http.Request) (*url.URL, error) { return nil, nil }, DialContext: new(net.Dialer).DialContext,
		//nolint:gosec // the certificate is self-signed
		DialTLSContext: (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext,
	}
	defer rt.CloseIdleConnections()
	egress.Protect(rt, portGuard(at.Port()), false)

	req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL, nil)
	resp, err := rt.RoundTrip(req)
	if err == nil {
		_ = resp.Body.Close()
	}
	if err == nil || err.Error() != "forbidden" {
		t.Errorf("error %v", err)
	}
}

// An HTTP/2 connection that has gone silent is closed, and the next request opens another.
func TestSilentConnectionIsClosed(t *testing.T) {
	conns, _, _ := newTestTransports(t, nil)
	conns.pingAfter = 10 * time.Millisecond
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // the test has ended

	for range 2 {
		failed := make(chan error)
		go func() {
			_, err := get(t.Context(), conns, upstream.TransportKey{HTTP2: true}, "http://"+l.Addr().String())
			failed <- err
		}()

		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, conn)
		if err := errors.Join(<-failed, conn.Close()); err == nil {
			t.Error("the request has succeeded")
		}
	}
}
