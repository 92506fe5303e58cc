// Package egress restricts the addresses that outgoing connections may reach.
package egress

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// Guard decides which addresses connections may reach. Its methods return an error to reject an address.
type Guard interface {
	// Forbidden checks the address of any upstream.
	Forbidden(netip.AddrPort) error
	// Allowed checks the address of an upstream that a script chose.
	Allowed(netip.AddrPort) error
}

// portFilter is a [Guard] that reports whether its decision for a port can depend on the IP address. Other guards are
// assumed to need the address for every port.
type portFilter interface {
	Minds(port uint16, scripted bool) bool
}

// offlineGuard is a [Guard] that can replace the network with one in memory.
type offlineGuard interface {
	Network() fetch.Network
}

// Protect makes a transport check every connection with the guard before it sends a request. scripted says whether a
// script has chosen the upstream.
func Protect(t *http.Transport, guard Guard, scripted bool) {
	if o, ok := guard.(offlineGuard); ok && o.Network() != nil {
		fetch.Connect(t, o.Network())
		return
	}

	t.DialContext = guardDial(t.DialContext, guard, scripted)
	if t.DialTLSContext != nil {
		t.DialTLSContext = guardDial(t.DialTLSContext, guard, scripted)
	}
	t.Proxy = guardProxy(t.Proxy, guard, scripted)
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// guardDial checks the remote address of each established connection, so DNS cannot bypass the guard.
func guardDial(dial dialFunc, guard Guard, scripted bool) dialFunc {
	check := guard.Forbidden
	if scripted {
		check = guard.Allowed
	}

	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}

		if remote, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
			if err := check(remote.AddrPort()); err != nil {
				conn.Close() //nolint:errcheck // nothing was sent
				return nil, reverseproxy.NewDialError(err)
			}
		}
		return conn, nil
	}
}

type proxyFunc = func(*http.Request) (*url.URL, error)

// guardProxy uses a forward proxy, such as HTTP_PROXY, only if the guard does not need the target's IP address. Other
// requests are dialled directly.
func guardProxy(proxy proxyFunc, guard Guard, scripted bool) proxyFunc {
	filter, hasFilter := guard.(portFilter)
	return func(r *http.Request) (*url.URL, error) {
		proxyURL, err := proxy(r)
		if proxyURL == nil || err != nil {
			return nil, err
		}

		if needsAddress := !hasFilter || filter.Minds(portOf(r.URL), scripted); needsAddress {
			return nil, err
		}

		if r.URL.Scheme == "http" && (proxyURL.Scheme == "http" || proxyURL.Scheme == "https") {
			// net/http would build the request target from the Host header, which may be the client's.
			target := *r.URL
			target.Opaque = "//" + target.Host + target.EscapedPath()
			r.URL = &target
		}
		return proxyURL, nil
	}
}

// portOf returns the port of a URL, or the default port of its scheme.
func portOf(u *url.URL) uint16 {
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	switch {
	case err == nil:
		return uint16(port)
	case u.Scheme == "https":
		return 443
	}
	return 80
}

// Offline reports whether the guard belongs to an in-memory gateway.
func Offline(guard Guard) bool {
	o, ok := guard.(offlineGuard)
	return ok && o.Network() != nil
}
