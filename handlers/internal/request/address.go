package request

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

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
