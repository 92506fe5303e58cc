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

// Filter decides which addresses connections may reach. Its methods return an error to reject an address.
type Filter interface {
	// Forbidden checks the address of any upstream.
	Forbidden(netip.AddrPort) error
	// Allowed checks the address of an upstream that a script chose.
	Allowed(netip.AddrPort) error
}

// portFilter is a [Filter] that reports whether its decision for a port can depend on the IP address, as [fetch.Client]
// does. Other filters are assumed to need the address for every port.
type portFilter interface {
	NeedsAddress(port uint16, chosenByScript bool) bool
}

// offlineFilter is a [Filter] that can replace the network with one in memory, as [fetch.Client] does. Other filters
// use the real network.
type offlineFilter interface {
	Network() fetch.Network
}

// Protect makes a transport check every connection with the filter before it sends a request. The filter is stricter
// for an upstream that a script has chosen.
func Protect(t *http.Transport, filter Filter, chosenByScript bool) {
	if o, ok := filter.(offlineFilter); ok && o.Network() != nil {
		fetch.DialThrough(t, o.Network())
		return
	}

	t.DialContext = filterDial(t.DialContext, filter, chosenByScript)
	if t.DialTLSContext != nil {
		t.DialTLSContext = filterDial(t.DialTLSContext, filter, chosenByScript)
	}
	t.Proxy = filterProxy(t.Proxy, filter, chosenByScript)
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// filterDial checks the remote address of each established connection, so DNS cannot bypass the filter.
func filterDial(dial dialFunc, filter Filter, chosenByScript bool) dialFunc {
	// Forbidden applies to any upstream, and the stricter Allowed to one that a script chose. Despite their names, both
	// return an error for an address that they reject.
	check := filter.Forbidden
	if chosenByScript {
		check = filter.Allowed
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

// filterProxy uses a forward proxy, such as HTTP_PROXY, only if the filter does not need the target's IP address. Other
// requests are dialled directly.
func filterProxy(proxy proxyFunc, filter Filter, chosenByScript bool) proxyFunc {
	ports, knowsPorts := filter.(portFilter)
	return func(r *http.Request) (*url.URL, error) {
		proxyURL, err := proxy(r)
		if proxyURL == nil || err != nil {
			return nil, err
		}

		if needsAddress := !knowsPorts || ports.NeedsAddress(portOf(r.URL), chosenByScript); needsAddress {
			return nil, nil // connect directly, so that filterDial sees the address
		}

		if r.URL.Scheme == "http" && (proxyURL.Scheme == "http" || proxyURL.Scheme == "https") {
			// For plain HTTP, net/http would build the target that it sends to the proxy from the Host header, which
			// the client may control. Setting Opaque fixes the target.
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

// IsOffline reports whether the filter belongs to an in-memory gateway.
func IsOffline(filter Filter) bool {
	o, ok := filter.(offlineFilter)
	return ok && o.Network() != nil
}

var (
	_ portFilter    = (*fetch.Client)(nil)
	_ offlineFilter = (*fetch.Client)(nil)
)
