package handlers

import (
	"context"
	"crypto/sha256"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// oneKey is that of ada, who is in the EU and has the plan gold.
type oneKey string

func (k oneKey) Consumer(_ context.Context, _, key string) (*identity.Consumer, error) {
	if key != string(k) {
		return nil, resource.Errorf(resource.Unauthorized, "unknown")
	}
	return &identity.Consumer{Name: "ada", Plan: "gold", Tags: []string{"eu"}, Key: "laptop"}, nil
}

func TestKeyAuth(t *testing.T) {
	tests := map[string]struct {
		options string
		target  string
		headers []string // name: value
		status  int
		seen    string // of the headers and the query, by the upstream
	}{
		"a header":         {`{}`, "/", []string{"X-Api-Key: k"}, 200, ""},
		"a token":          {`{}`, "/", []string{"Authorization: Bearer k"}, 200, ""},
		"a token, spelled": {`{}`, "/", []string{"Authorization: bearer  k"}, 200, ""},
		"beside a password": {
			`{}`, "/", []string{"X-Api-Key: k", "Authorization: Basic eDp5"}, 200, "Authorization: Basic eDp5",
		},
		"none":          {`{}`, "/", nil, 401, ""},
		"an empty one":  {`{}`, "/", []string{"X-Api-Key: "}, 401, ""},
		"unknown":       {`{}`, "/", []string{"X-Api-Key: x"}, 401, ""},
		"twice":         {`{}`, "/", []string{"X-Api-Key: k", "X-Api-Key: k"}, 200, ""},
		"in two places": {`{}`, "/", []string{"X-Api-Key: k", "Authorization: Bearer k"}, 200, ""},
		"two different keys": {
			`{}`, "/", []string{"X-Api-Key: x", "X-Api-Key: k", "Authorization: Bearer k"}, 401, "",
		},
		"no scheme":             {`{"key_header":"authorization"}`, "/", []string{"Authorization: k"}, 200, ""},
		"no scheme, by default": {`{}`, "/", []string{"Authorization: k"}, 401, ""},
		"no scheme, beside a key": {
			`{"key_header":["X-Key","Authorization"]}`,
			"/",
			[]string{"X-Key: k", "Authorization: own"},
			200,
			"Authorization: own",
		},
		"in the query":          {`{}`, "/?key=k", nil, 401, ""},
		"the query may have it": {`{"key_query":"key"}`, "/?a=%2f&key=k&b", nil, 200, "?a=%2f&b"},
		"the query, twice":      {`{"key_query":"key"}`, "/?key=x&key=k", nil, 401, ""},
		"only there":            {`{"key_query":"key"}`, "/", []string{"X-Api-Key: k"}, 401, ""},
		"a cookie": {
			`{"key_cookie":"key"}`, "/", []string{"Cookie: a=b; key=k; c=d"}, 200, "Cookie: a=b; c=d",
		},
		"no other cookie":      {`{"key_cookie":"key"}`, "/", []string{"Cookie: key=k"}, 200, ""},
		"a cookie with spaces": {`{"key_cookie":"key"}`, "/", []string{"Cookie: key = k; c=d"}, 200, "Cookie: c=d"},
		"in a line of its own": {
			`{"key_cookie":"key"}`, "/", []string{"Cookie: key=k", "Cookie: c=d"}, 200, "Cookie: c=d",
		},
		"beside a malformed one": {
			`{"key_cookie":"key","forward":true}`, "/", []string{`Cookie: key=k; key=a\b`}, 401, "",
		},
		"another header": {
			`{"key_header":"x-token"}`,
			"/",
			[]string{"X-Token: k", "Authorization: Bearer of-others"},
			200,
			"Authorization: Bearer of-others",
		},
		"the upstream may see it": {`{"forward":true}`, "/", []string{"X-Api-Key: k"}, 200, "X-Api-Key: k"},
		"who it is": {
			`{"headers":{"X-User":"id","X-Plan":"plan","X-Key":"key","X-Tags":"tags"}}`,
			"/",
			[]string{"X-Api-Key: k", "X-User: eve"},
			200,
			"X-Key: laptop, X-Plan: gold, X-Tags: eu, X-User: ada",
		},
		"a plan":               {`{"plans":["silver","gold"]}`, "/", []string{"X-Api-Key: k"}, 200, ""},
		"plans between commas": {`{"plans":"silver, gold"}`, "/", []string{"X-Api-Key: k"}, 200, ""},
		"another plan":         {`{"plans":"free"}`, "/", []string{"X-Api-Key: k"}, 403, ""},
		"a tag":                {`{"tags":"eu"}`, "/", []string{"X-Api-Key: k"}, 200, ""},
		"another tag":          {`{"tags":["us"],"plans":"gold"}`, "/", []string{"X-Api-Key: k"}, 403, ""},
	}

	refusal := ""
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			p := testPolicies(t)
			p.env.Consumers = oneKey("k")
			chain := &gateway.Chain{
				Key:   sha256.Sum256([]byte(name)),
				Steps: []resource.Step{{Policy: "key-auth", Options: []byte(tt.options)}},
				IDs:   []string{"a"},
			}

			p.Keep([]*gateway.Chain{chain})
			r := httptest.NewRequest(http.MethodGet, tt.target, nil)
			for _, header := range tt.headers {
				name, value, _ := strings.Cut(header, ": ")
				r.Header.Add(name, value)
			}

			w := serve(t, p, chain, r, "192.0.2.1")
			if w.Code != tt.status {
				t.Fatalf("status %d, want %d", w.Code, tt.status)
			}
			if tt.status == 401 && tt.options == "{}" {
				answer := w.Body.String() + w.Header().Get("WWW-Authenticate")
				if refusal == "" {
					refusal = answer
				}
				if answer != refusal || answer != "Bearer" {
					t.Errorf("the answer %q tells that something else is wrong than for %q", answer, refusal)
				}
			}

			if tt.status != 200 {
				return
			}
			var seen []string
			for name, values := range r.Header {
				seen = append(seen, name+": "+strings.Join(values, "|"))
			}

			slices.Sort(seen)
			if r.URL.RawQuery != "" {
				seen = append(seen, "?"+r.URL.RawQuery)
			}
			if got := strings.Join(seen, ", "); got != tt.seen {
				t.Errorf("the upstream sees %q, want %q", got, tt.seen)
			}
		})
	}
}
