package proxy

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// selector runs a selection policy of Caddy on the targets of a service.
type selector struct {
	policy  reverseproxy.Selector
	pool    reverseproxy.UpstreamPool   // in the order of the targets; no reverse proxy knows them
	counter *caddycompat.RequestCounter // nil if Caddy has changed
	full    *reverseproxy.Upstream      // no policy selects it; nil without counter
}

func newSelector(policy reverseproxy.Selector, targets []*upstream.Target, counter *caddycompat.RequestCounter) *selector {
	s := &selector{policy: policy, counter: counter}
	for _, t := range targets {
		s.pool = append(s.pool, &reverseproxy.Upstream{Dial: t.Dial, Host: new(reverseproxy.Host)})
	}
	if counter != nil {
		s.full = &reverseproxy.Upstream{Host: new(reverseproxy.Host), MaxRequests: 1}
		counter.Set(s.full.Host, 1)
	}
	return s
}

// pick returns the eligible target that the policy selects, or nil. The policy may set a cookie on w.
func (s *selector) pick(eligible []*upstream.Target, r *http.Request, w http.ResponseWriter) *upstream.Target {
	pool := s.pool
	if len(eligible) < len(pool) { // the others keep their places, which weights refer to
		pool = slices.Repeat(reverseproxy.UpstreamPool{s.full}, len(pool))
		for _, t := range eligible {
			pool[t.Index] = s.pool[t.Index]
		}
		pool = slices.DeleteFunc(pool, func(up *reverseproxy.Upstream) bool { return up == nil })
	}
	if s.counter != nil {
		for _, t := range eligible {
			s.counter.Set(s.pool[t.Index].Host, t.Requests())
		}
	}
	chosen := s.policy.Select(pool, r, w)
	for _, t := range eligible {
		if s.pool[t.Index] == chosen {
			return t
		}
	}
	return nil
}
