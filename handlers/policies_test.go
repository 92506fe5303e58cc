package handlers

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp/caddyauth"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp/encode/gzip"
	_ "github.com/caddyserver/caddy/v2/modules/caddyhttp/encode/zstd"
	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func testPolicies(t testing.TB) *Policies {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	return NewPolicies(ctx, nil, nil, nil)
}

// serveSteps sends a request through policies, given as JSON by name, and returns what the client gets. The
// last one answers with the headers that the request has then.
func serveSteps(t *testing.T, r *http.Request, client string, steps ...resource.Step) *httptest.ResponseRecorder {
	t.Helper()
	p := testPolicies(t)
	chain := &gateway.Chain{
		Key:        sha256.Sum256([]byte(t.Name())),
		Steps:      steps,
		IDs:        make([]string, len(steps)),
		StepOwners: make([]resource.Key, len(steps)),
	}
	p.Keep([]*gateway.Chain{chain})
	return serve(t, p, chain, r, client)
}

func serve(
	t *testing.T, p *Policies, chain *gateway.Chain, sent *http.Request, client string,
) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	r := caddyhttp.PrepareRequest(sent, caddy.NewReplacer(), w, nil)
	caddyhttp.SetVar(r.Context(), caddyhttp.ClientIPVarKey, client)

	err := p.chains.Serve(
		gateway.Match{Route: &gateway.Route{Route: new(router.Route), Chain: chain}}, w, r,
		caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			sent.Body = r.Body // the test can read what the upstream would
			w.Header().Set("Access-Control-Allow-Origin", "of the upstream")
			return json.NewEncoder(w).Encode(r.Header)
		}),
	)
	if err != nil {
		t.Log(err)
		w.WriteHeader(request.StatusOf(err))
	}

	return w
}

func TestPolicyOptions(t *testing.T) {
	tests := map[string]struct{ name, options, want string }{
		"right":     {"cors", `{"origins": "https://a.test"}`, ""},
		"no policy": {"cros", `{}`, "use[0] names an unknown policy; did you mean cors?"},
		"no option": {"cors", `{"orgins": []}`, "use[0].cors.orgins is an unknown option; did you mean origins?"},
		"type": {
			"cors",
			`{"origins": "*", "credentials": "maybe"}`,
			"use[0].cors.credentials must be true or false, not string",
		},
		"type of texts":  {"jwt", `{"audience": {}}`, "use[0].jwt.audience must be a list of strings, not object"},
		"type of a list": {"ip", `{"allow": [1]}`, "use[0].ip"},
		"time": {
			"cors",
			`{"origins": "*", "max_age": "soon"}`,
			`use[0].cors.max_age must be a duration such as 30s, 5m, 12h or 7d, not "soon"`,
		},
		"time, no unit": {
			"cors", `{"origins": "*", "max_age": 5}`, `use[0].cors.max_age needs a unit: write "5s" if that is meant`,
		},
		"origins":      {"cors", `{}`, "origins are required, such as https://example.com"},
		"origin, path": {"cors", `{"origins": ["https://a.test/"]}`, "must be a scheme and a host"},
		"credentials": {
			"cors",
			`{"origins": ["*"], "credentials": true}`,
			"credentials cannot be allowed to all origins: list them",
		},
		"ip": {"ip", `{}`, "allow or deny is required"},
		"range": {
			"ip", `{"allow": "10.0.0.0/33"}`, "must be an address such as 192.0.2.7 or a range such as 10.0.0.0/8",
		},
		"jwt": {"jwt", `{"audience": "shop"}`, "issuer, jwks, key or secret is required"},
		"jwt, issuer": {
			"jwt",
			`{"issuer": "me"}`,
			"must be a URL such as https://id.example.com/, or jwks, key or secret must say where its keys are",
		},
		"jwt, key":  {"jwt", `{"key": "secret"}`, "key "},
		"jwt, both": {"jwt", `{"key": "a", "jwks": "b"}`, "key and jwks exclude each other"},
		"jwt, header": {
			"jwt", `{"issuer": "https://a.test", "headers": {"X User": "sub"}}`, "must be a header name",
		},
		"validate":    {"validate", `{}`, "body, query or headers is required, a JSON Schema"},
		"schema":      {"validate", `{"body": {"type": "objekt"}}`, "body.type must match one of"},
		"cache":       {"cache", `{}`, ""},
		"cache, size": {"cache", `{"size": "64MiB", "max_body": 1000, "ttl": "1d"}`, ""},
		"cache, no size": {
			"cache", `{"size": "64 apples"}`, `use[0].cache.size must be a size such as 64MiB, not "64 apples"`,
		},
		"size, a truth": {"cache", `{"size": true}`, "use[0].cache.size must be a size such as 64MiB, not bool"},
		"cache, bodies": {"cache", `{"size": 10, "max_body": 11}`, "max_body must not be more than size"},
		"limit":         {"rate-limit", `{"limit": 0, "window": "1m"}`, "limit is required, and must be at least 1"},
		"limit, alone":  {"rate-limit", `{"limit": 1}`, "window is required, such as 1m"},
		"limit, no text": {
			"rate-limit",
			`{"limit": 1, "window": "1m", "plans": {"free": 1, "gold": "many"}}`,
			"use[0].rate-limit.plans.gold must be an integer or unlimited, not string",
		},
		"claim, object": {
			"jwt", `{"claims": {"a": "b", "realm": {"roles": 1}}}`, "claims.realm must not be an object",
		},
		"claims, a text": {"jwt", `{"claims": "admin"}`, "use[0].jwt.claims must be an object, not string"},
		"jwt, swapped": {
			"jwt",
			`{"issuer": "https://a.test", "headers": {"sub": "X-User"}}`,
			"headers: X-User is a header and sub a claim: write X-User: sub",
		},
		"oidc, swapped": {
			"oidc",
			`{"issuer": "https://a.test", "client_id": "a", "secret": "login", "headers": {"email": "x-mail"}}`,
			"headers: x-mail is a header and email a claim: write x-mail: email",
		},
		"jwt, claim": {
			"jwt",
			`{"issuer": "https://a.test", "claims": {"realm_access..roles": "admin"}}`,
			`claims: "realm_access..roles" is not the name of a claim, such as email, or realm_access.roles for one within another`,
		},
		"jwt, JSONPath": {
			"jwt",
			`{"issuer": "https://a.test", "claims": {"$.realm_access.roles": "admin"}}`,
			`claims: "$.realm_access.roles" is not the name of a claim`,
		},
		"oidc, no claim": {
			"oidc",
			`{"issuer": "https://a.test", "client_id": "a", "secret": "login", "headers": {"X-User": ""}}`,
			`headers: X-User: "" is not the name of a claim`,
		},
		"limit, window": {"rate-limit", `{"limit": 1, "window": "32d"}`, "window must be from 1s to 31d, not 768h"},
		"limit, burst": {
			"rate-limit", `{"limit": 5, "window": "1m", "burst": 6}`, "burst must be from 1 to the limit, not 6",
		},
		"limit, plan": {
			"rate-limit",
			`{"limit": 5, "window": "1m", "plans": {"gold": -1}}`,
			"plans.gold must be from 1 to 1000000000, not -1",
		},
		"limit, by": {
			"rate-limit",
			`{"limit": 5, "window": "1m", "by": "{path.id} {env.HOME}"}`,
			"by: the placeholder {env.HOME} cannot be used here",
		},
		"mirror": {
			"mirror",
			`{"to": "staging:80"}`,
			`to: "staging:80" must be a URL without a query, such as http://staging:8080`,
		},
		"mirror, share": {
			"mirror",
			`{"to": "http://a.test", "share": "10"}`,
			`share: "10" must be more than 0% and at most 100%, such as 10%`,
		},
		"jwt, leeway": {"jwt", `{"issuer": "https://a.test", "leeway": "-1s"}`, "leeway must not be negative"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := testPolicies(t).Try("use[0]", resource.Step{Policy: tt.name, Options: json.RawMessage(tt.options)})
			if tt.want == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if _, ok := errors.AsType[*resource.FieldError](err); !ok || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v\nwant %s", err, tt.want)
			}
		})
	}
}

// The examples that docs and the command line show are steps that can be used.
func TestPolicyExamples(t *testing.T) {
	p := testPolicies(t)
	p.env.Secrets, p.env.Consumers = testSecrets{}, oneKey("")
	for _, info := range PolicyInfos() {
		var step any
		if err := yaml.Unmarshal([]byte("- "+info.Example), &step); err != nil {
			t.Fatal(err)
		}

		use, err := json.Marshal(step)
		if err != nil {
			t.Fatal(err)
		}
		n := &resource.Namespace{Name: "shop", Use: use}
		if err := n.Validate(); err != nil {
			t.Fatal(err)
		}
		if steps := n.Steps(); len(steps) != 1 || steps[0].Policy != info.Name {
			t.Errorf("%s: the example is %+v", info.Name, steps)
		} else if err := p.Try("use[0]", steps[0]); err != nil {
			t.Error(err)
		}
	}
}

type testSecrets map[string]string

func (s testSecrets) Secret(_ context.Context, _, name string) (string, bool, error) {
	value, ok := s[name]
	return value, ok, nil
}

// What cannot be made on this node keeps requests out, and the node says so.
func TestPolicyFailsClosed(t *testing.T) {
	p := testPolicies(t)
	chain := &gateway.Chain{
		Steps: []resource.Step{{Policy: "later", Options: json.RawMessage(`{}`)}},
		IDs:   []string{"route default/a later 1"},
	}

	p.Keep([]*gateway.Chain{chain})
	if w := serve(t, p, chain, httptest.NewRequest("GET", "/", nil), ""); w.Code != http.StatusServiceUnavailable {
		t.Errorf("GET through an unknown policy = %d, want 503", w.Code)
	}
	if err := p.Problem(); err == nil ||
		!strings.HasPrefix(err.Error(), "route default/a later 1: use names an unknown policy") {
		t.Errorf("Problem = %v, want an error that route default/a names an unknown policy", err)
	}

	p.Keep(nil)
	if err := p.Problem(); err != nil {
		t.Errorf("Problem after removing the chain = %v, want none", err)
	}
}

// A policy goes on with what it knows while changes do not touch it.
func TestPoliciesAreKept(t *testing.T) {
	p := testPolicies(t)
	ip := resource.Step{Policy: "ip", Options: json.RawMessage(`{"deny":"192.0.2.1"}`)}
	a := &gateway.Chain{Key: [32]byte{1}, Steps: []resource.Step{ip}, IDs: []string{"a"}}
	b := &gateway.Chain{
		Key:   [32]byte{2},
		Steps: []resource.Step{{Policy: "cors", Options: json.RawMessage(`{"origins":"*"}`)}, ip},
		IDs:   []string{"b", "a"},
	}

	p.Keep([]*gateway.Chain{a})
	first := slices.Collect(p.chains.Handlers)[0]
	p.Keep([]*gateway.Chain{b})
	if !slices.Contains(slices.Collect(p.chains.Handlers), first) {
		t.Error("it was made again")
	}

	p.Keep(nil)
	if len(slices.Collect(p.chains.Handlers)) != 0 {
		t.Errorf("%d are left", len(slices.Collect(p.chains.Handlers)))
	}
	p.Keep([]*gateway.Chain{b})

	old := &gateway.Chain{
		Key:   [32]byte{3},
		Steps: []resource.Step{ip, {Policy: "caddy", Options: json.RawMessage(`"encode gzip"`)}},
		IDs:   []string{"a", "b"},
	}

	// routed by an older table
	if w := serve(t, p, old, httptest.NewRequest("GET", "/", nil), "192.0.2.1"); w.Code != http.StatusForbidden {
		t.Errorf("got %d", w.Code)
	}
	if len(slices.Collect(p.chains.Handlers)) != 2 {
		t.Errorf(
			"there are %d policies; what an older table needs does not stay", len(slices.Collect(p.chains.Handlers)),
		)
	}
}

func TestIP(t *testing.T) {
	tests := []struct {
		options, client string
		want            int
	}{
		{`{"allow": ["10.0.0.0/8", "2001:db8::/32"]}`, "10.1.2.3", 200},
		{`{"allow": ["10.0.0.0/8", "2001:db8::/32"]}`, "2001:db8::1", 200},
		{`{"allow": ["10.0.0.0/8"]}`, "::ffff:10.1.2.3", 200},
		{`{"allow": ["10.0.0.0/8"]}`, "192.0.2.1", 403},
		{`{"deny": ["::ffff:10.0.0.0/104"]}`, "10.1.2.3", 403},
		{`{"allow": ["10.0.0.0/8"], "deny": "10.1.0.0/16"}`, "10.1.2.3", 403},
		{`{"deny": "192.0.2.1"}`, "192.0.2.1", 403},
		{`{"deny": "192.0.2.1"}`, "192.0.2.2", 200},
		{`{"deny": "fe80::1"}`, "fe80::1%eth0", 403},
		{`{"deny": "192.0.2.1"}`, "", 403},
	}

	for _, tt := range tests {
		w := serveSteps(t, httptest.NewRequest("GET", "/", nil), tt.client, resource.Step{
			Policy: "ip", Options: json.RawMessage(tt.options),
		})
		if w.Code != tt.want {
			t.Errorf("%s, client %q: got %d, want %d", tt.options, tt.client, w.Code, tt.want)
		}
	}
}

// A token without a signature is none, however it says so.
func TestUnsignedTokens(t *testing.T) {
	step := jwtStep(t, map[string]any{"key": publicKeyPEM(t, newKey(t).Public())})
	for _, algorithm := range []string{"none", "None", "NONE", ""} {
		for _, signature := range []string{"", "AAAA"} {
			part := base64.RawURLEncoding.EncodeToString
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set(
				"Authorization",
				"Bearer "+part([]byte(`{"alg":"`+algorithm+`"}`))+"."+part([]byte(`{"sub":"ada","exp":4102444800}`))+
					"."+signature,
			)
			if w := serveSteps(t, r, "", step); w.Code != http.StatusUnauthorized {
				t.Errorf("algorithm %q, signature %q: got %d", algorithm, signature, w.Code)
			}
		}
	}
}

func TestPluginCannotTakeBuiltinName(t *testing.T) {
	ip, _ := policy.Lookup("ip")
	plugin := policy.Spec{Name: "headers", New: ip.New}

	defer func() {
		if got, want := recover(), `policy name "headers" is taken`; got != want {
			t.Errorf("Register panicked with %v, want %s", got, want)
		}
	}()
	policy.Register(plugin)
}
