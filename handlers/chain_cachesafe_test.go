package handlers

import (
	"encoding/json"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/handlers/internal/cors"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/directives"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestCacheSafeSteps(t *testing.T) {
	check := func(spec policy.Spec, options any, when string, want bool) {
		t.Helper()
		data, _ := json.Marshal(options)
		_, _, err := spec.Decode(new(policy.Env), data)
		step := resource.Step{Policy: spec.Name, Options: data, When: when}
		if got := !chain.Describe(step, policy.LintContext{}).BypassesCache; err != nil || got != want {
			t.Errorf("%s when %q may follow a cache: got %t and the error %v, want %t", data, when, got, err, want)
		}
	}

	for text, want := range map[string]bool{
		"header X-Frame-Options DENY":                              true,
		"rewrite * /v2{path}?{query}":                              true,
		"header Link https://{host}{http.request.orig_uri.path}":   true,
		"request_header X-Real-IP {client_ip}":                     true,
		"request_header X-User {http.auth.user.id}":                true,
		"request_header Host {header.X-Tenant}":                    false,
		"request_header X-Variant {cookie.plan}":                   false,
		"header X-Request-ID {http.request.uuid}":                  false,
		"request_header A b\nheader {\nX-Client {client_ip}\n}":    false,
		"respond \"hello {http.auth.user.id}\"":                    false,
		"rewrite * /{header.X-Tenant}{path}":                       false,
		"header >X-Type {http.response.header.Content-Type}":       false,
		"header Access-Control-Allow-Origin \"{header.Origin}\"\n": false,
	} {
		check(directives.Spec(), text, "", want)
	}

	for when, want := range map[string]bool{
		"!path('/a/*') && method('GET')":  true,
		"{path}.startsWith('/a')":         true,
		"header({'X-Tenant': 'a'})":       false,
		"{header.X-Tenant} == 'a'":        false,
		"client_ip('10.0.0.0/8')":         false,
		"{http.auth.user.plan} == 'gold'": false,
	} {
		check(cors.Spec(), map[string]string{"origins": "*"}, when, want)
	}
}
