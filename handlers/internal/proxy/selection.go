package proxy

import (
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// selectionPolicy is a selection policy of Caddy, with the options of the last policy in its chain of fallbacks.
type selectionPolicy struct {
	reverseproxy.Selector
	lastFallback policyOptions
}

type policyOptions struct {
	Policy   string         `json:"policy"`
	Weights  []int          `json:"weights"`
	Fallback *policyOptions `json:"fallback"`
}

// selector runs a selection policy of Caddy on the targets of a service.
type selector struct {
	policy      selectionPolicy
	service     *upstream.Proxied
	pool        reverseproxy.UpstreamPool // in the order of the targets; not shared with a reverse proxy
	unavailable *reverseproxy.Upstream    // looks full, so no policy selects it
}

func newSelector(policy selectionPolicy, service *upstream.Proxied) *selector {
	s := &selector{policy: policy, service: service}
	for _, t := range service.Targets {
		s.pool = append(s.pool, &reverseproxy.Upstream{Dial: t.Dial, Host: new(reverseproxy.Host)})
	}

	s.unavailable = &reverseproxy.Upstream{Host: new(reverseproxy.Host), MaxRequests: 1}
	caddycompat.NumRequests.Of(s.unavailable.Host).Store(1)
	return s
}

// substituteForIneligible returns the upstream that fills the positions of ineligible targets in the pool. Without
// weights, that is s.unavailable. With weights, it is an eligible upstream, drawn at random by weight, so that the
// eligible ones keep their proportions.
func (s *selector) substituteForIneligible(eligible []*upstream.Target) *reverseproxy.Upstream {
	chosen := s.unavailable
	weights := s.policy.lastFallback.Weights
	total := 0
	for _, t := range eligible {
		if t.Index < len(weights) && weights[t.Index] > 0 {
			total += weights[t.Index]
			if rand.IntN(total) < weights[t.Index] { //nolint:gosec // it only spreads load
				chosen = s.pool[t.Index]
			}
		}
	}
	return chosen
}

// poolFor returns the pool that the policy selects from, which the caller must not modify.
func (s *selector) poolFor(eligible []*upstream.Target) reverseproxy.UpstreamPool {
	pool := s.pool
	// Fill the positions of ineligible targets with a substitute. The eligible targets keep their positions, because
	// weights refer to positions.
	if len(eligible) < len(pool) {
		pool = slices.Repeat(reverseproxy.UpstreamPool{s.substituteForIneligible(eligible)}, len(pool))
		for _, t := range eligible {
			pool[t.Index] = s.pool[t.Index]
		}
	}

	// Among idle upstreams, random_choose selects by position, so the positions are shuffled.
	if s.policy.lastFallback.Policy == "random_choose" {
		pool = slices.Clone(pool)
		//nolint:gosec // it only spreads load
		rand.Shuffle(len(pool), func(i, j int) { pool[i], pool[j] = pool[j], pool[i] })
	}
	return pool
}

// pick returns the eligible target that the policy selects, or nil. The eligible targets are those that may receive
// this request. The policy may set a cookie on w.
func (s *selector) pick(eligible []*upstream.Target, r *http.Request, w http.ResponseWriter) *upstream.Target {
	pool := s.poolFor(eligible)
	// Policies such as least_conn read the load of an upstream from Caddy's counter.
	for _, t := range eligible {
		caddycompat.NumRequests.Of(s.pool[t.Index].Host).Store(int64(t.RequestsInFlight()))
	}

	chosen := s.policy.Select(pool, r, w)
	// Round robin gives up if concurrent requests take all turns of the eligible upstreams. Try again without the
	// substitutes.
	if chosen == nil && s.policy.lastFallback.Weights == nil {
		available := slices.DeleteFunc(slices.Clone(pool), func(up *reverseproxy.Upstream) bool {
			return up == s.unavailable
		})
		chosen = s.policy.Select(available, r, w)
	}

	for _, t := range eligible {
		if s.pool[t.Index] == chosen {
			return t
		}
	}
	return nil
}
