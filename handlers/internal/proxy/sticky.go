package proxy

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// keyedSelector wraps Caddy's selection policy "query" or "header", and calls its fallback for requests without the
// key. Caddy's own policies pass no ResponseWriter to their fallback, so the policy "cookie" would panic there.
type keyedSelector struct {
	key             func(*http.Request) string
	keyed, fallback reverseproxy.Selector
}

// Select implements [reverseproxy.Selector].
func (s keyedSelector) Select(
	pool reverseproxy.UpstreamPool, r *http.Request, w http.ResponseWriter,
) *reverseproxy.Upstream {
	if s.key(r) == "" {
		return s.fallback.Select(pool, r, w)
	}
	return s.keyed.Select(pool, r, w)
}

// loadSelector loads the Caddy load-balancing policy that raw configures. It corrects two things in Caddy's policies: a
// fallback policy can set a cookie, and weighted round robin interleaves the upstreams instead of picking each several
// times in a row.
func loadSelector(ctx caddy.Context, raw json.RawMessage) (reverseproxy.Selector, error) {
	module, err := ctx.LoadModule(&reverseproxy.LoadBalancing{SelectionPolicyRaw: raw}, "SelectionPolicyRaw")
	if err != nil {
		return nil, err
	}

	selector := module.(reverseproxy.Selector)
	fallback := gjson.GetBytes(raw, "fallback")
	switch policy := module.(type) {
	case *reverseproxy.WeightedRoundRobinSelection:
		return &smoothRoundRobin{weights: policy.Weights, credit: make([]int, len(policy.Weights))}, nil
	case *reverseproxy.CookieHashSelection:
		// Only a fallback with weighted round robin needs correcting.
		if strings.Contains(fallback.Raw, `"weighted_round_robin"`) {
			return loadCookieSelector(ctx, policy, json.RawMessage(fallback.Raw))
		}
	}

	key := keyFuncOf(selector)
	if key == nil || !fallback.IsObject() {
		return selector, nil
	}
	fallbackSelector, err := loadSelector(ctx, json.RawMessage(fallback.Raw))
	return keyedSelector{key: key, keyed: selector, fallback: fallbackSelector}, err
}

// keyFuncOf returns a function that finds the value that the policy "query" or "header" hashes. It returns nil for
// other policies.
func keyFuncOf(selector reverseproxy.Selector) func(*http.Request) string {
	switch policy := selector.(type) {
	case *reverseproxy.QueryHashSelection:
		return func(r *http.Request) string { return strings.Join(r.URL.Query()[policy.Key], ",") }
	case *reverseproxy.HeaderHashSelection:
		return func(r *http.Request) string {
			if policy.Field == "Host" {
				return r.Host
			}
			return r.Header.Get(policy.Field)
		}
	}
	return nil
}

// nameCookiePolicies gives each cookie policy without a name, also among the fallbacks, a name that is unique to the
// service. It returns the changed JSON.
func nameCookiePolicies(raw json.RawMessage, service *resource.Service) (json.RawMessage, error) {
	var outermost map[string]any
	if err := json.Unmarshal(raw, &outermost); err != nil {
		return nil, err
	}

	for p := outermost; p != nil; p, _ = p["fallback"].(map[string]any) {
		if p["policy"] == "cookie" && p["name"] == nil {
			p["name"] = service.DefaultStickyCookie()
		}
	}

	return json.Marshal(outermost)
}
