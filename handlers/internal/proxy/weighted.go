package proxy

import (
	"encoding/json"
	"net/http"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// smoothRoundRobin is a smooth weighted round robin. It replaces Caddy's weighted_round_robin, which gives an upstream
// all its turns in a row.
type smoothRoundRobin struct {
	weights []int

	mu     sync.Mutex
	credit []int // how far each upstream is behind the number of turns that its weight asks for
}

// Select implements [reverseproxy.Selector]. Each available upstream gains credit by its weight. The one with the most
// is chosen, and pays the sum of the weights.
func (s *smoothRoundRobin) Select(
	pool reverseproxy.UpstreamPool, _ *http.Request, _ http.ResponseWriter,
) *reverseproxy.Upstream {
	s.mu.Lock()
	defer s.mu.Unlock()

	best := -1 // -1 until an upstream is available
	total := 0
	for i, weight := range s.weights[:min(len(s.weights), len(pool))] {
		if weight == 0 || !pool[i].Available() {
			continue
		}
		total += weight
		s.credit[i] += weight
		if best < 0 || s.credit[i] > s.credit[best] {
			best = i
		}
	}

	if best < 0 {
		return nil
	}
	s.credit[best] -= total
	return pool[best]
}

// cookieSelector is Caddy's selection policy "cookie" with a fallback that Caddy cannot load, such as
// [smoothRoundRobin].
type cookieSelector struct{ cookie, fallback reverseproxy.Selector }

// loadCookieSelector returns a cookie policy whose fallback is loaded by [loadSelector], instead of by Caddy.
func loadCookieSelector(
	ctx caddy.Context, cookie *reverseproxy.CookieHashSelection, fallback json.RawMessage,
) (reverseproxy.Selector, error) {
	loadedFallback, err := loadSelector(ctx, fallback)
	if err != nil {
		return nil, err
	}

	// This fallback is only a stand-in: Select never uses it to choose among several upstreams.
	cookie.FallbackRaw = json.RawMessage(`{"policy":"first"}`)
	return cookieSelector{cookie: cookie, fallback: loadedFallback}, cookie.Provision(ctx)
}

// Select implements [reverseproxy.Selector]. It first runs Caddy's policy with a dummy writer: if that sets a cookie,
// the session is new. The fallback then chooses the upstream, and Caddy's policy sets the cookie for it.
func (s cookieSelector) Select(
	pool reverseproxy.UpstreamPool, r *http.Request, w http.ResponseWriter,
) *reverseproxy.Upstream {
	trial := httpwriter.Discard{} // a map that holds the headers that are set
	if up := s.cookie.Select(pool, r, trial); len(trial) == 0 {
		return up
	}

	up := s.fallback.Select(pool, r, w)
	if up == nil {
		return nil
	}
	return s.cookie.Select(reverseproxy.UpstreamPool{up}, r, w)
}
