package request

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// WithUpstreamIdentity returns r with its current identity attached, for the identity headers of services. The identity
// is copied, because mirrors and the background work of scripts read it on other goroutines.
func WithUpstreamIdentity(m *gateway.Match, r *http.Request) *http.Request {
	if !m.PassesIdentity() {
		return r
	}
	return r.WithContext(upstream.WithIdentity(r.Context(), IdentityOf(r)))
}
