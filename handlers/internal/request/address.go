package request

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
)

// ClientIP returns the client's address. Behind trusted proxies, that is the rightmost forwarded address which is not
// one of theirs.
func ClientIP(r *http.Request) string {
	vars, _ := r.Context().Value(caddyhttp.VarsCtxKey).(map[string]any)
	if vars[stateKey] == nil { // otherwise StateOf has corrected it
		correctClientIP(r, vars)
	}
	ip, _ := vars[caddyhttp.ClientIPVarKey].(string)
	return ip
}

// correctClientIP replaces Caddy's variable client_ip in vars, which placeholders and matchers read too.
//
// Without trusted_proxies_strict, Caddy takes the leftmost forwarded address. Proxies append to what the client has
// sent, so the client can choose that one. Caddy's choice stays if all addresses are trusted, as for a client that is
// in the proxies' own network.
func correctClientIP(r *http.Request, vars map[string]any) {
	if fromProxy, _ := vars[caddyhttp.TrustedProxyVarKey].(bool); !fromProxy {
		return
	}
	server, _ := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if server == nil || server.TrustedProxiesStrict > 0 {
		return
	}

	var proxies []netip.Prefix
	if source := *caddycompat.TrustedProxies.Of(server); source != nil {
		proxies = source.GetIPRanges(r)
	}

	for _, name := range server.ClientIPHeaders {
		if client, found := rightmostUntrusted(r.Header.Values(name), proxies); found {
			vars[caddyhttp.ClientIPVarKey] = client.String()
			return
		}
	}
}

// rightmostUntrusted returns the last address in the lines of a header that is in none of the ranges. Like Caddy, it
// skips what is no address.
func rightmostUntrusted(lines []string, trusted []netip.Prefix) (_ netip.Addr, found bool) {
	for _, line := range slices.Backward(lines) {
		for line != "" {
			comma := strings.LastIndexByte(line, ',')
			addr, err := parseForwarded(line[comma+1:])
			line = line[:max(comma, 0)]

			isOfProxy := func(p netip.Prefix) bool { return p.Contains(addr.Unmap()) }
			if err == nil && !slices.ContainsFunc(trusted, isOfProxy) {
				return addr, true
			}
		}
	}
	return netip.Addr{}, false
}

// parseForwarded parses one forwarded address, to which a proxy may have added a port or an IPv6 zone.
func parseForwarded(text string) (netip.Addr, error) {
	text = strings.TrimSpace(text)
	addr, err := netip.ParseAddr(text)
	if err != nil {
		var withPort netip.AddrPort
		withPort, err = netip.ParseAddrPort(text)
		addr = withPort.Addr()
	}
	return addr.WithZone(""), err
}

// VerifiedAddr returns the client's address for an access decision, or an error with a status. The source address of
// HTTP/3 early data can be forged, so that gets 425, which makes the client repeat the request after the handshake.
func VerifiedAddr(r *http.Request) (netip.Addr, error) {
	if r.TLS != nil && !r.TLS.HandshakeComplete {
		return netip.Addr{}, caddyhttp.Error(
			http.StatusTooEarly, errors.New("the client IP cannot be verified before the TLS handshake is complete"),
		)
	}

	client, _, _ := strings.Cut(ClientIP(r), "%") // drops an IPv6 zone
	addr, err := netip.ParseAddr(client)
	if err != nil {
		return addr, caddyhttp.Error(http.StatusForbidden, fmt.Errorf("unknown client IP: %q", client))
	}
	return addr.Unmap(), nil
}
