package proxy

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// Select implements [reverseproxy.Selector]. The service's selection policy chooses among the upstreams that the
// exchange prefers. The pool is in the order of the service's targets.
func (s *serviceProxy) Select(pool reverseproxy.UpstreamPool, r *http.Request, w http.ResponseWriter) *reverseproxy.Upstream {
	x := upstream.ExchangeFrom(r.Context())
	if t := x.Unbalanced(r.Context()); t != nil {
		return &reverseproxy.Upstream{Dial: t.Dial, Host: new(reverseproxy.Host)}
	}
	t := x.Select(r.Context(), func(eligible []*upstream.Target) *upstream.Target {
		var chosen int
		if x.Scripted() { // health checks and request limits still apply
			chosen = slices.IndexFunc(eligible, func(t *upstream.Target) bool { return pool[t.Index].Available() })
		} else {
			up := s.policy.Select(only(pool, eligible), r, w)
			chosen = slices.IndexFunc(eligible, func(t *upstream.Target) bool { return pool[t.Index] == up })
		}
		if chosen < 0 {
			return nil
		}
		return eligible[chosen]
	})
	if t == nil {
		return nil
	}
	return pool[t.Index]
}

// only returns a pool in which no other upstreams than the eligible ones are available. They keep their places, which
// weights refer to.
func only(pool reverseproxy.UpstreamPool, eligible []*upstream.Target) reverseproxy.UpstreamPool {
	if len(eligible) == len(pool) {
		return pool
	}
	masked := slices.Repeat(reverseproxy.UpstreamPool{caddycompat.Unavailable()}, len(pool))
	for _, t := range eligible {
		masked[t.Index] = pool[t.Index]
	}
	return slices.DeleteFunc(masked, func(up *reverseproxy.Upstream) bool { return up == nil })
}
