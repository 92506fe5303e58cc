package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

type feature struct {
	level              int
	path, body, marker string
}

// request returns the request that stores the feature. Only a batch can set the project of a resource.
func (f feature) request() (method, path, body string) {
	if strings.Contains(f.body, `"project":`) {
		return http.MethodPost, "/api/v1/apply", f.body
	}
	return http.MethodPut, f.path, f.body
}

// leveledFeatures are resources that a release below their level would misread. The marker is part of the stored
// resource.
var leveledFeatures = []feature{
	// Every release stores these two, which later rows refer to.
	{1, "/api/v1/service/default/plain", `{"urls": ["http://up.test"]}`, `"plain"`},
	{1, "/api/v1/module/default/login", `{"payload": "ZXhwb3J0IGNvbnN0IGF1dGhlbnRpY2F0ZSA9ICgpID0+IHt9"}`, `"login"`},
	{state.LevelAccess, "/api/v1/namespace/strict", `{"strictPaths": true}`, `"strictPaths":true`},
	{state.LevelAccess, "/api/v1/namespace/either", `{"use": [{"auth": {"any": [{"key-auth": {}}]}}]}`, `"auth":`},
	{
		state.LevelAccess,
		"/api/v1/namespace/roles",
		`{"use": [{"jwt": {"secret": "k", "claims": {"role": ["a", "b"]}}}]}`,
		`"role":["a","b"]`,
	},
	{
		state.LevelQuotas,
		"/api/v1/namespace/named",
		`{"use": [{"rate-limit": {"limit": 1, "window": "1h", "name": "api"}}]}`,
		`"name":"api"`,
	},
	{
		state.LevelQuotas,
		"/api/v1/namespace/monthly",
		`{"use": [{"rate-limit": {"limit": 1, "window": "month"}}]}`,
		`"window":"month"`,
	},
	{
		state.LevelRoutes,
		"/api/v1/namespace/described",
		`{"use": [{"validate": {"body": {"nullable": true}, "openapi": true}}]}`,
		`"openapi":true`,
	},
	{state.LevelLLMTokens, "/api/v1/namespace/models", `{"use": [{"llm": {}}]}`, `"llm":`},
	{
		state.LevelLLMTokens,
		"/api/v1/namespace/counted",
		`{"use": [{"rate-limit": {"limit": 1, "window": "1h", "count": "requests"}}]}`,
		`"count":"requests"`,
	},
	{
		state.LevelLLMTokens,
		"/api/v1/namespace/mcp",
		`{"use": [{"jwt": {"issuer": "https://id.test", "secret": "k", "resource": "https://a.test/mcp"}}]}`,
		`"resource":`,
	},
	{
		state.LevelDeny,
		"/api/v1/namespace/scoped",
		`{"use": [{"jwt": {"issuer": "https://id.test", "secret": "k", "resource": "https://a.test/mcp", "scopes": ["a"]}}]}`,
		`"scopes":`,
	},
	{state.LevelDeny, "/api/v1/namespace/stored", `{"use": [{"llm": {"allow_stored": false}}]}`, `"allow_stored":`},
	{
		state.LevelDeny,
		"/api/v1/namespace/plain",
		`{"use": [{"llm": {"models": {"a": [{"stream_options": false}]}}}]}`,
		`"stream_options":`,
	},
	{state.LevelDeny, "/api/v1/namespace/denying", `{"denyByDefault": true}`, `"denyByDefault":true`},
	{state.LevelDeny, "/api/v1/namespace/declared", `{"use": [{"caddy": "error 403", "guard": true}]}`, `"guard":true`},
	{state.LevelDeny, "/api/v1/route/default/public", `{"paths": ["/public"], "public": true}`, `"public":true`},
	{
		state.LevelDeny,
		"/api/v1/namespace/reserved",
		`{"use": [{"validate": {"query": {"properties": {"a": {}}}, "styles": {"query.a": {"allow_reserved": true}}}}]}`,
		`"allow_reserved":true`,
	},
	{state.LevelDeny, "/api/v1/route/default/count", `{"paths": ["/count"], "when": "path_regexp('t{1}')"}`, `t{1}`},
	{
		state.LevelDeny,
		"/api/v1/service/default/literal",
		`{"urls": ["http://192.0.2.1"], "literalPaths": true}`,
		`"literalPaths":true`,
	},
	{state.LevelFindings, "/api/v1/namespace/hosted", `{"preserveHost": true}`, `"preserveHost":true`},
	{
		state.LevelFindings,
		"/api/v1/service/default/hosted",
		`{"urls": ["http://up.test"], "preserveHost": false}`,
		`"preserveHost":false`,
	},
	{
		state.LevelFindings,
		"/api/v1/route/default/prefixed",
		`{"paths": ["/prefixed/*"], "service": "plain", "stripPath": true, "forwardPrefix": true}`,
		`"forwardPrefix":true`,
	},
	{
		state.LevelDeny,
		"/candidate?canary=5&max4xx=5",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"max4xx":0.05`,
	},
	{
		state.LevelDeny,
		"/candidate?canary=5&step=1h&strict=true",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"schedule":`,
	},
	{
		state.LevelFindings,
		"/candidate?canary=5&step=1h&strict=all",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"schedule":`,
	},
	{
		state.LevelFindings,
		"/candidate?canary=5&step=1h&strict=true&ignore=guard-removed",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"schedule":`,
	},
	{
		state.LevelByRequest,
		"/candidate?canary=5&canaryBy=request",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"by":"request"`,
	},
	{
		state.LevelByRequest,
		"/candidate?canary=5&maxLatency=1s",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"maxLatency":`,
	},
	{
		state.LevelByRequest,
		"/candidate?rehearse=1h&acceptUntested=service/tried",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"rehearsal"`,
	},
	{
		state.LevelProjects,
		"/api/v1/consumer/default/member",
		`{"operations": [{"kind": "consumer", "project": "shop", "put": {"name": "member"}}]}`,
		`"project":"shop"`,
	},
	{
		state.LevelFindings,
		"/api/v1/route/default/login",
		`{"paths": ["/login"], "use": [{"auth": {"any": [{"authenticate": {"module": "login"}}]}}]}`,
		`"authenticate":`,
	},
	{
		state.LevelFindings,
		"/api/v1/service/default/identified",
		`{"urls": ["http://192.0.2.1"], "identityHeaders": {"X-User": "sub"}}`,
		`"identityHeaders":`,
	},
	{
		state.LevelFindings,
		"/api/v1/namespace/trusting",
		`{"use": [{"jwt": {"secret": "k", "trust_unverified_email": true}}]}`,
		`"trust_unverified_email":`,
	},
	{
		state.LevelFindings,
		"/api/v1/namespace/hinting",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k", "hints": "max_age"}}]}`,
		`"hints":`,
	},
	// Another schema for a collection that has a document. The rows are repeated, and a PUT cannot remove a schema.
	{1, "/api/v1/collection/default/filled", `{"schema": {"type": "object"}}`, `"filled"`},
	{1, "/api/v1/document/default/filled/one", `{"n": 1}`, `"n":1`},
	{state.LevelSchemas, "/api/v1/collection/default/filled", `{"schema": {"required": ["n"]}}`, `"required":["n"]`},
	// A step with fetchUpstream, which only the module's code shows, a Worker's origin, and imports.
	{1, "/api/v1/module/default/pick", `{"payload": "ZXhwb3J0IGNvbnN0IGZldGNoVXBzdHJlYW0gPSAoKSA9PiAiYSI="}`, `"pick"`},
	{state.LevelSteps, "/api/v1/route/default/pick", `{"paths": ["/pick"], "use": [{"module": "pick"}]}`, `"/pick"`},
	{1, "/api/v1/module/default/front", `{"payload": "ZXhwb3J0IGRlZmF1bHQgeyBmZXRjaCgpIHt9IH0="}`, `"front"`},
	{1, "/api/v1/service/default/behind", `{"urls": ["http://up.test"]}`, `"behind"`},
	{
		state.LevelSteps,
		"/api/v1/route/default/front",
		`{"paths": ["/front"], "service": "behind", "use": [{"module": "front", "origin": true}]}`,
		`"origin":true`,
	},
	{state.LevelSteps, "/api/v1/module/default/importer", `{"payload": "MQ==", "imports": ["pick"]}`, `"imports":`},
	{state.LevelGuards, "/api/v1/namespace/ordered", `{"strictGuards": true}`, `"strictGuards":true`},
	{state.LevelGuards, "/api/v1/namespace/robots", `{"use": [{"caddy": "respond a", "public": true}]}`, `"public":`},
	{
		state.LevelGuards,
		"/api/v1/service/default/joined",
		`{"urls": ["http://joined.test"], "identityHeaders": {"X-Groups": {"claim": "groups", "join": ","}}}`,
		`"join":`,
	},
	{
		state.LevelSplits,
		"/api/v1/route/default/split",
		`{"paths": ["/split"], "split": [{"service": "behind", "weight": 1}]}`,
		`"split":[`,
	},
	{state.LevelSplits, "/api/v1/namespace/edited", `{"use": [{"headers": {"request_set": {"A": "a"}}}]}`, `"headers"`},
	{state.LevelSplits, "/api/v1/namespace/moved", `{"use": [{"redirect": {"path": "/new"}}]}`, `"redirect"`},
	{state.LevelInstances, "/api/v1/instances/default/pods", `{"addresses": ["pod.test:80"]}`, `"pod.test:80"`},
	{state.LevelInstances, "/api/v1/service/default/x", `{"urls": ["http://x.test"], "instances": "pods"}`, `"pods"`},
	{state.LevelPorts, "/api/v1/domain/default/port", `{"patterns": ["*"], "ports": [10000]}`, `"ports":[10000]`},
	{
		state.LevelPorts,
		"/api/v1/service/default/named",
		`{"urls": ["https://up.test"], "subjectAltNames": ["a.test"]}`,
		`"subjectAltNames":["a.test"]`,
	},
	{state.LevelDeployments, "/api/v1/consumer/default/paused", `{"suspended": true}`, `"suspended":true`},
	{state.LevelPersons, "/api/v1/token/signup", `{"role": "keys", "value": "token-for-sign-ups"}`, `"role":"keys"`},
	{
		state.LevelConclusive,
		"/candidate?canary=5&step=1h&conclusive=true",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"conclusive":true`,
	},
	{
		state.LevelUnattended,
		"/candidate?canary=5&expect=route/default/tried:401",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"canary"`,
	},
	{
		state.LevelAttempts,
		"/candidate?canary=5&step=1h&rules=2&byAttempts=true" +
			"&await=service/default/tried&awaitUrl=service/default/tried:0",
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"byAttempts":true`,
	},
	{
		state.LevelCanaryToken,
		"/candidate?canary=0&hold=1h&tokenHash=" + strings.Repeat("5e", 32),
		`{"operations": [{"kind": "service", "put": {"name": "tried", "urls": ["http://up.test"]}}]}`,
		`"tokenHash":`,
	},
	{1, "/api/v1/module/default/page", `{"payload": "ZXhwb3J0IGNvbnN0IGVycm9ySGFuZGxlciA9ICgpID0+IHt9"}`, `"page"`},
	{
		state.LevelDeclared,
		"/api/v1/route/default/page",
		`{"paths": ["/page"], "service": "plain", "use": [{"module": "page", "servesRefused": true}]}`,
		`"servesRefused":true`,
	},
	{
		state.LevelDeclared,
		"/api/v1/route/default/wiki",
		`{"paths": ["/wiki/*"], "service": "plain", "stripPath": true, "forwardPrefix": true, "ownRedirects": true}`,
		`"ownRedirects":true`,
	},
	{
		state.LevelRules,
		"/api/v1/route/default/traced",
		`{"paths": ["/traced"], "service": "plain", "use": [{"module": "page", "guard": "never"}]}`,
		`"guard":"never"`,
	},
	{
		state.LevelForeignRedirects,
		"/api/v1/route/default/app",
		`{"paths": ["/app/*"], "service": "plain", "stripPath": true, "forwardPrefix": true, "foreignRedirects": true}`,
		`"foreignRedirects":true`,
	},
	{state.LevelConcurrency, "/api/v1/namespace/narrow", `{"use": [{"concurrency": {"limit": 1}}]}`, `"concurrency"`},
	{state.LevelWebSocket, "/api/v1/namespace/sockets", `{"use": [{"websocket": {}}]}`, `"websocket"`},
	{
		state.LevelTiers,
		"/api/v1/namespace/tiered",
		`{"use": [{"llm": {"models": {"a": [{"price": {"input": 1, "output": 2, "tiers": {"flex": 0.5}}}]}}}]}`,
		`"tiers":`,
	},
	{
		state.LevelGatewayErrors,
		"/api/v1/namespace/fair",
		`{"use": [{"rate-limit": {"limit": 5, "window": "month", "skip_gateway_errors": true}}]}`,
		`"skip_gateway_errors":true`,
	},
	{
		state.LevelRepeatCounts,
		"/api/v1/namespace/repeating",
		`{"use": [{"caddy": "uri path_regexp ^/[a-z]{2}/ /"}]}`,
		`[a-z]{2}`,
	},
	{state.LevelDeclared, "/api/v1/module/default/standard", `{"payload": "MQ==", "edition": 2027}`, `"edition":2027`},
	{
		state.LevelDeclared,
		"/api/v1/namespace/priced",
		`{"use": [{"llm": {"models": {"a": [{"price": {"input": 1, "output": 2}}]}}}]}`,
		`"price":`,
	},
	{
		state.LevelDeclared,
		"/api/v1/namespace/spending",
		`{"use": [{"rate-limit": {"limit": 5, "window": "month", "count": "cost"}}]}`,
		`"count":"cost"`,
	},
	{state.LevelDeclared, "/api/v1/namespace/shared", `{"use": [{"cache": {"share_public": true}}]}`, `"share_public"`},
	{
		state.LevelDeclared,
		"/api/v1/namespace/unrevoked",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"skip_revocation": true}}]}`,
		`"skip_revocation":true`,
	},
	{
		state.LevelLogins,
		"/api/v1/namespace/subdomains",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"cookie_domain": "a.test"}}]}`,
		`"cookie_domain":"a.test"`,
	},
	{
		state.LevelSessions,
		"/api/v1/namespace/oidc-cookies",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"cookie_secret": "c"}}]}`,
		`"cookie_secret":"c"`,
	},
	{
		state.LevelSessions,
		"/api/v1/namespace/oidc-renewed",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"renew_after": "5m"}}]}`,
		`"renew_after":"5m"`,
	},
	{
		state.LevelSessions,
		"/api/v1/namespace/oidc-limited",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"max_session": "8h"}}]}`,
		`"max_session":"8h"`,
	},
	{
		state.LevelSessions,
		"/api/v1/namespace/oidc-forwarded",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"internal_url": "http://127.0.0.1:2", "send_issuer_host": true}}]}`,
		`"send_issuer_host":true`,
	},
	{
		state.LevelLogins,
		"/api/v1/namespace/expiring",
		`{"use": [{"jwt": {"issuer": "https://127.0.0.1:1", "close_on_expiry": true}}]}`,
		`"close_on_expiry":true`,
	},
	{state.LevelRoutes, "/api/v1/namespace/problems", `{"errors": "json"}`, `"errors":"json"`},
	{
		state.LevelRoutes,
		"/api/v1/route/default/host",
		`{"hosts": ["a.test"], "paths": ["/host"]}`,
		`"hosts":["a.test"]`,
	},
	{
		state.LevelRoutes,
		"/api/v1/route/default/when",
		`{"paths": ["/when"], "when": "method('GET')"}`,
		`"when":"method(`,
	},
	{
		state.LevelRoutes,
		"/api/v1/route/default/param",
		`{"paths": ["/param/{id}"], "use": [{"caddy": "header X-Id {path.id}"}]}`,
		`{path.id}`,
	},
	{
		state.LevelRoutes,
		"/api/v1/module/default/days",
		`{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "schedule": "@every 1d"}`,
		`"schedule":"@every 1d"`,
	},
	{
		state.LevelRoutes,
		"/api/v1/module/default/step",
		`{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "schedule": "0 */24 * * *"}`,
		`"schedule":"0 */24 * * *"`,
	},
	{state.LevelGRPC, "/api/v1/namespace/browsers", `{"use": [{"grpc-web": {}}]}`, `"grpc-web"`},
	{
		state.LevelGRPC,
		"/api/v1/service/default/rpc",
		`{"urls": ["h2c://127.0.0.1:1"], "proxy": {"health_checks": {"active": {"grpc": {}}}}}`,
		`"grpc":{}`,
	},
	{1, "/api/v1/namespace/partners", `{}`, `"partners"`},
	{
		state.LevelClientCertificates,
		"/api/v1/domain/partners/partners",
		`{"patterns": ["partners.test"], "tls": "off", "clientCA": "` +
			`-----BEGIN CERTIFICATE-----\n` +
			`MIIBLjCB4aADAgECAhQQQOcyKB2iVdbfm7IuiF3ucnwbuDAFBgMrZXAwDDEKMAgG\n` +
			`A1UEAwwBYTAgFw0yNzAxMDIxMjQ4MzZaGA8yMTI2MTIwOTEyNDgzNlowDDEKMAgG\n` +
			`A1UEAwwBYTAqMAUGAytlcAMhAOuocXge6+3fPAFDynRxJ3w7AcF78J5LzKJNHY/Y\n` +
			`OmbRo1MwUTAdBgNVHQ4EFgQUssfwYmBgnFjXPpan4lMhRkEv/+swHwYDVR0jBBgw\n` +
			`FoAUssfwYmBgnFjXPpan4lMhRkEv/+swDwYDVR0TAQH/BAUwAwEB/zAFBgMrZXAD\n` +
			`QQDEbChEbYQlGWqbGjl/0oHWnQ14QysPj4Fj/sngqVV7BgP8TUWHoKCBjujZYnyi\n` +
			`u94vheDQqPPgDkW6Vvf0pZMH\n` +
			`-----END CERTIFICATE-----\n` +
			`"}`,
		`"clientCA":`,
	},
	{
		state.LevelRevocation,
		"/api/v1/domain/partners/revoking",
		`{"patterns": ["revoking.test"], "tls": "off", "clientCA": "` +
			`-----BEGIN CERTIFICATE-----\n` +
			`MIIBLjCB4aADAgECAhQgUcybhS5MJKUXZsP4zA/saMGFETAFBgMrZXAwDDEKMAgG\n` +
			`A1UEAwwBYTAgFw0yNzAxMDMwOTM3NTVaGA8yMTI2MTIxMDA5Mzc1NVowDDEKMAgG\n` +
			`A1UEAwwBYTAqMAUGAytlcAMhAMaDPXi4J+xpMB7rrQ6kldJxHpH3HmPEHzZc34dv\n` +
			`NHkQo1MwUTAdBgNVHQ4EFgQUNXI62GHE+7HBZ4CXsVYD+IWHIFowHwYDVR0jBBgw\n` +
			`FoAUNXI62GHE+7HBZ4CXsVYD+IWHIFowDwYDVR0TAQH/BAUwAwEB/zAFBgMrZXAD\n` +
			`QQB5safgZB6mTZarzt03Syn5J3iAg2ckvyQhjhmrOaImaVAW/MYY7vl28vjgdgAk\n` +
			`ApdAjjcD7RzLvPvfB6XgHd8K\n` +
			`-----END CERTIFICATE-----\n` +
			`", "clientCRL": "` +
			`-----BEGIN X509 CRL-----\n` +
			`MIGUMEgCAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEXDTI3MDEwMzA5Mzc1NVoYDzIx\n` +
			`MjYxMjEwMDkzNzU1WqAOMAwwCgYDVR0UBAMCAQEwBQYDK2VwA0EAd48AHlDo8fa9\n` +
			`yvLSJIh9naXEmGc3zRXn8H390zYak5wqpOsjOnqqkwCWW+mQrr+mC1iIR3Rowb+5\n` +
			`n+SU7oxmBg==\n` +
			`-----END X509 CRL-----\n` +
			`"}`,
		`"clientCRL":`,
	},
	{
		state.LevelDiscoveryMaxAge,
		"/api/v1/service/default/aging",
		`{"urls": ["http://localhost:1"], "discovery": "dns", "discoveryMaxAge": "20s"}`,
		`"discoveryMaxAge":`,
	},
	{
		state.LevelTolerantCRL, // the CA's name is a UTF8String, and that in the list a PrintableString
		"/api/v1/domain/partners/reencoded",
		`{"patterns": ["reencoded.test"], "tls": "off", "clientCA": "` +
			`-----BEGIN CERTIFICATE-----\n` +
			`MIIBLjCB4aADAgECAhQxGvZOMMqNAOxsSMSRAwZDs92oyzAFBgMrZXAwDDEKMAgG\n` +
			`A1UEAwwBYTAgFw0yNzAxMDQxODAwMjhaGA8yMTI2MTIxMTE4MDAyOFowDDEKMAgG\n` +
			`A1UEAwwBYTAqMAUGAytlcAMhAEcyZfmpxONMbjsNuUXvzIJ8ZPJP0JYKVQ/CYnSc\n` +
			`90W3o1MwUTAdBgNVHQ4EFgQUqFHHg8v4fv8fohtoH6XZxOujpR4wHwYDVR0jBBgw\n` +
			`FoAUqFHHg8v4fv8fohtoH6XZxOujpR4wDwYDVR0TAQH/BAUwAwEB/zAFBgMrZXAD\n` +
			`QQA5phs7bWmDtINIyGE3GhDODy9atyPYM8UR86PUOPgQMOz1o8LDpyQrpZhhGbRr\n` +
			`klSw5AjD8EnZIlcBiklO1acD\n` +
			`-----END CERTIFICATE-----\n` +
			`", "clientCRL": "` +
			`-----BEGIN X509 CRL-----\n` +
			`MIGUMEgCAQEwBQYDK2VwMAwxCjAIBgNVBAMTAWEXDTI3MDEwNDE4MDAyOFoYDzIx\n` +
			`MjYxMjExMTgwMDI4WqAOMAwwCgYDVR0UBAMCAQEwBQYDK2VwA0EAK7X3C3BUG8ug\n` +
			`PWHith/Ig9mF0tC+yTl0mv4FxUuxkHppNjbfdz2Y19I1z0Oyob0rMwXr3BIkC+O9\n` +
			`OFiQrDKcDw==\n` +
			`-----END X509 CRL-----\n` +
			`"}`,
		`"clientCRL":`,
	},
	{state.LevelBasicAuth, "/api/v1/namespace/staff", `{"use": [{"basic-auth": {"secret": "staff"}}]}`, `"basic-auth"`},
	{
		state.LevelHTTP2Window,
		"/api/v1/service/default/window",
		`{"urls": ["h2c://localhost:1"], "http2Window": "512KiB"}`,
		`"http2Window":"512KiB"`,
	},
	{state.LevelCacheMaxWait, "/api/v1/namespace/hasty", `{"use": [{"cache": {"max_wait": "5s"}}]}`, `"max_wait"`},
	{
		state.LevelSecretInBody,
		"/api/v1/namespace/oidc-posted",
		`{"use": [{"oidc": {"issuer": "https://127.0.0.1:1", "client_id": "a", "secret": "k",
			"secret_in_body": true}}]}`,
		`"secret_in_body":true`,
	},
	// Newer spellings of durations are stored in a form that every release reads.
	{
		1,
		"/api/v1/service/default/days",
		`{"urls": ["http://up.test"], "requestTimeout": "1d", "proxy": {"stream_timeout": "1w"}}`,
		`"stream_timeout":"168h0m0s"`,
	},
	{
		state.LevelSchedules,
		"/api/v1/module/default/week",
		`{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "schedule": "@every 1 week"}`,
		`"schedule":"@every 168h0m0s"`,
	},
	{
		state.LevelModuleLimits,
		"/api/v1/module/default/limits",
		`{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "limits": {"cpu": "1s"}}`,
		`"limits":{"cpu":"1s"}`,
	},
}

// oldRelease returns the Caddy that DGATE_OLD_CADDY names, and the feature level that .ci/previous has written beside
// it.
func oldRelease(t *testing.T) (program string, level int) {
	t.Helper()
	program = os.Getenv("DGATE_OLD_CADDY")
	if program == "" {
		t.Skip("needs the previous release in DGATE_OLD_CADDY: bash .ci/run faults")
	}

	text, err := os.ReadFile(filepath.Join(filepath.Dir(program), "level"))
	if err == nil {
		level, err = strconv.Atoi(strings.TrimSpace(string(text)))
	}
	if err != nil {
		t.Fatalf("read the feature level of %s, which .ci/previous writes: %v", program, err)
	}

	return program, level
}

// TestMixedVersions upgrades a cluster node by node while clients write, after an upgrade that is rolled
// back before the last node. No write is lost, no node halts, and new features are rejected until all nodes
// are upgraded.
func TestMixedVersions(t *testing.T) {
	old, level := oldRelease(t)
	count := rounds(t, 1, 3)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program, n.wasOld = old, true
	}

	c.start()
	c.putCollection(collection)
	w := startWorkload(t, c.nodes, 6)
	restart := func(n *node, program string) {
		c.must(n.Stop())
		n.Program = program
		c.must(n.start())
		c.awaitComplete(3)
		w.awaitMoreWrites(20)
		c.noneHalted()
	}

	upgradeSome := func(nodes []*node) {
		for _, n := range nodes {
			restart(n, currentProgram)
			_, err := n.askOK(http.MethodPut, "/api/v1/namespace/"+n.name, `{"use": [{"key-auth": {}}]}`)
			c.must(err) // released features stay available
			c.acceptsFeaturesUpTo(level, n)
			c.rejectsFeaturesAbove(level, n)
		}
	}

	w.awaitMoreWrites(20)
	last := c.awaitLeader()
	followers := c.followers(last)
	for range count {
		upgradeSome(followers)
		for _, n := range followers {
			restart(n, old)
		}
	}

	upgradeSome(followers)

	// An upgraded node now leads, and must not forget the old node while that is down.
	c.must(last.Stop())
	c.rejectsFeaturesAbove(level, c.awaitLeader())
	last.Program = currentProgram
	c.must(last.start())
	c.awaitComplete(3)
	w.awaitMoreWrites(20)
	c.stopAndCheck(w)
	c.acceptsFeaturesUpTo(state.FeatureLevel, c.nodes[0])
	c.noneHalted()
}

func (c *cluster) noneHalted() {
	c.t.Helper()
	for _, n := range c.nodes {
		s, err := n.status()
		c.must(err)
		if s.Halted != "" {
			c.t.Fatalf("%s has stopped applying changes: %s", n.name, s.Halted)
		}
	}
}

// rejectsFeaturesAbove checks that n responds to each feature above a level by asking for an upgrade.
func (c *cluster) rejectsFeaturesAbove(level int, n *node) {
	c.t.Helper()
	for _, feature := range leveledFeatures {
		if feature.level <= level {
			continue
		}
		c.must(await(harness.Patience, func() error { // an election gives other errors for a moment
			method, path, body := feature.request()
			got, err := n.ask(c.t.Context(), method, path, body)
			switch {
			case err != nil:
				return err
			case got.status/100 == 2:
				c.t.Fatalf("%s accepted %s before all nodes were upgraded: %s", n.name, feature.body, got)
			case got.code() != "conflict" || !strings.Contains(string(got.body), "upgrade"):
				return fmt.Errorf(
					"%s on %s: got %s, want a conflict that asks for an upgrade", feature.body, n.name, got,
				)
			}

			return nil
		}))
	}
}

// acceptsFeaturesUpTo checks that each feature up to a level can be written through a node, and reaches all nodes.
func (c *cluster) acceptsFeaturesUpTo(level int, writer *node) {
	c.t.Helper()
	for _, feature := range leveledFeatures {
		if feature.level > level {
			continue
		}
		c.must(await(harness.Patience, func() error { // the leader raises the feature level in the background
			_, err := writer.askOK(feature.request())
			return err
		}))

		c.awaitSameState()
		for _, n := range c.nodes {
			got, err := n.askOK(http.MethodGet, feature.path, "")
			c.must(err)
			if !strings.Contains(string(got.body), feature.marker) {
				c.t.Errorf("%s has %s, want %s in it", n.name, got, feature.marker)
			}
		}
		if strings.HasPrefix(feature.path, "/candidate") { // it would block the next one
			_, err := writer.askOK(http.MethodDelete, "/candidate", "")
			c.must(err)
		}
	}
}
