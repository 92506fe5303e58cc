package handlers

import (
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A cache does not answer clients that a later step might refuse, also not with what it had before that step.
func TestCacheBeforeGuards(t *testing.T) {
	tests := map[string]struct {
		later string // in a list `use`
		kept  bool
	}{
		"nothing":           {later: `{"cors":{"origins":"*"}}`, kept: true},
		"rate-limit":        {later: `{"rate-limit":{"limit":9,"window":"1m"}}`, kept: true},
		"harmless lines":    {later: `{"caddy":"encode gzip\nheader {\n\tX-A b\n}\nuri strip_prefix /a"}`, kept: true},
		"query":             {later: `{"validate":{"query":{}}}`, kept: true},
		"headers":           {later: `{"validate":{"headers":{}}}`},
		"cookies":           {later: `{"validate":{"cookies":{}}}`},
		"ip":                {later: `{"ip":{"allow":"192.0.2.1"}}`},
		"ip, other methods": {later: `{"ip":{"allow":"192.0.2.1"},"when":"method('POST')"}`},
		"key-auth":          {later: `{"key-auth":{}}`},
		"basic_auth": {
			later: `{"caddy":"header X-A b\nbasic_auth {\n\tada $2a$14$Zkx19XLiW6VYouLHR5NmfOFU0z2GTNmpkT/5qqR7hx4IjWJPDhjvG\n}"}`,
		},
		"lines for some": {later: `{"caddy":"error 403","when":"!header({'X-Pass': 'a'})"}`},
		"behind another": {later: `{"cache":{"ttl":"1m"}},{"ip":{"allow":"192.0.2.1"}}`},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			p := testPolicies(t)
			p.env.Consumers = oneKey("a key")
			send := func(key byte, use string) string {
				n := &resource.Namespace{Name: "shop", Use: []byte(use)}
				if err := n.Validate(); err != nil {
					t.Fatal(err)
				}

				steps := n.Steps()
				chain := &gateway.Chain{Key: [32]byte{key}, Steps: steps, IDs: make([]string, len(steps))}
				p.Keep([]*gateway.Chain{chain})
				if err := p.Problem(); err != nil {
					t.Fatal(err)
				}

				r := httptest.NewRequest("GET", "/", nil)
				r.Header.Set("X-Api-Key", "a key")
				r.Header.Set("X-Pass", "a")
				w := serve(t, p, chain, r, "192.0.2.1")
				return w.Header().Get("Cache-Status")
			}

			const cache = `[{"cache":{"ttl":"1m"}}`
			if got := send(1, cache+"]"); got != "dgate; fwd=uri-miss; stored" {
				t.Fatalf("first: %q", got)
			}
			if got := send(2, cache+","+tt.later+"]"); (got != "") != tt.kept {
				t.Errorf("got %q", got)
			}
		})
	}
}
