package tests

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeysAndLimits(t *testing.T) {
	f := start(t)
	f.put("Middleware", "shop/keys", "spec: {use: [key-auth: {}, rate-limit: {limit: 2, window: 1h}]}")
	f.route("shop/api", at("/api")+to("a")+using("keys"))
	f.route("web/site", to("site"))
	f.sync()

	key := f.issueKey()
	f.want("/api", "401")
	f.want("//api/x", "400")
	f.want("/api", "shop/a", key...)
	f.want("/api/x", "shop/a", key...)

	// The counters belong to the Middleware, so an edit of the route does not reset them.
	f.route("shop/api", at("/v2")+to("a")+using("keys"))
	f.sync()
	f.want("/v2", "429", key...)
}

func TestNamedLimitsStayInTheirNamespace(t *testing.T) {
	f := start(t)
	for namespace, service := range map[string]string{"shop": "a", "web": "site"} {
		f.put("Middleware", namespace+"/m", "spec: {use: [rate-limit: {name: all, limit: 1, window: 1h}]}")
		f.route(namespace+"/r", at("/"+namespace)+to(service)+using("m"))
	}
	f.sync()
	f.want("/shop", "shop/a")
	f.want("/shop", "429")
	f.want("/web", "web/site")
}

func TestModuleWithSecret(t *testing.T) {
	f := start(t)
	f.put("ConfigMap", "shop/code", `data:
  hello.ts: |
    import { getSecret } from "dgate/secret";
    export const requestHandler = (ctx) => new Response(getSecret(ctx.options.secret));`)

	f.put("Middleware", "shop/m", "spec: {use: [{module: code/hello.ts, options: {secret: words/greeting}}]}")
	route := f.route("shop/r", using("m"))
	f.settings("{gateway: {trustedNamespaces: [shop]}}")
	for _, value := range []string{"hello", "rotated"} {
		f.secret("shop/words", "greeting", value)
		f.sync()
		f.want("/", value)
	}

	f.settings("{gateway: {trustedNamespaces: [web]}}")
	f.sync()
	f.want("/", "500")
	f.wantProblem(route, "module needs shop in gateway.trustedNamespaces")
	for _, kind := range []string{"module", "secret"} {
		if list := f.admin("GET", "api/v1/"+kind+"?namespace=NS", ""); strings.Contains(list, "shop_") {
			t.Errorf("a %s is left: %s", kind, list)
		}
	}
}

func TestLoginWithCookieSecret(t *testing.T) {
	f := start(t)
	f.settings("{gateway: {trustedNamespaces: [shop]}}")
	f.secret("shop/client", "secret", "short")
	f.secret("shop/cookies", "key", strings.Repeat("long", 8))
	f.put("Middleware", "shop/m", `spec: {use: [oidc: {
		issuer: "http://127.0.0.1:1", client_id: shop, secret: client/secret, cookie_secret: cookies/key}]}`)
	f.route("shop/r", to("a")+using("m"))
	f.sync()
	f.want("/", "401") // it would be 503 without either secret
}

func TestStepsStayInTheirNamespace(t *testing.T) {
	f := start(t)
	f.settings("{gateway: {trustedNamespaces: [web]}}")
	f.secret("web/jwt", "key", strings.Repeat("long", 8))
	f.put("ConfigMap", "web/code", `data: {m.ts: "export const requestModifier = () => {}"}`)
	f.put("Middleware", "web/m", "spec: {use: [jwt: {secret: jwt/key}, module: code/m.ts]}")
	f.route("web/site", to("site")+using("m"))

	route := f.route("shop/r", at("/shop")+to("a")+using("m"))
	for step, reason := range map[string]string{
		"jwt: {secret: jwt/key}":                               "no Secret shop/jwt",
		"jwt: {secret: web/jwt/key}":                           "write <name>/<key>",
		"jwt: {secret: web_jwt_key}":                           "write <name>/<key>",
		"oidc: {cookie_secret: jwt/key}":                       "cookie_secret: there is no Secret shop/jwt",
		"oidc: {cookie_secret: web_jwt_key}":                   "write <name>/<key>",
		"oidc: {Cookie_secret: web_jwt_key}":                   "lower-case",
		"jwt: {Secret: web_jwt_key}":                           "lower-case",
		"jwt: {ſecret: web_jwt_key}":                           "lower-case",
		"jwt: 'secret web_jwt_key'":                            "jwt",
		"jwt: {key: '{file./etc/hostname}'}":                   "key",
		"auth: {any: [jwt: {secret: web_jwt_key}]}":            "write <name>/<key>",
		"auth: {any: {jwt: {secret: web_jwt_key}}}":            "any",
		"auth: {any: [authenticate: {module: web_code_m.ts}]}": "trustedNamespaces",
		"module: web_code_m.ts":                                "trustedNamespaces",
		"mirror: {to: 'http://site.web.svc'}":                  "trustedNamespaces",
		"caddy: respond":                                       "trustedNamespaces",
		"llm: {models: {m: [{Service: web.site.80}]}}":         "cannot name a service",
	} {
		f.put("Middleware", "shop/m", "spec: {use: ["+step+"]}")
		f.sync()
		f.wantProblem(route, reason)
		f.want("/shop", "500")
		f.want("/", "401")
	}
}

func TestGrants(t *testing.T) {
	f := start(t)
	f.route("shop/r", "backendRefs: [{namespace: web, name: site, port: 80}]")
	for _, c := range []struct{ in, fromKind, fromNamespace, to, want string }{
		{"web", "HTTPRoute", "shop", "kind: Service", "web/site"},
		{"shop", "HTTPRoute", "shop", "kind: Service", "500"},
		{"web", "GRPCRoute", "shop", "kind: Service", "500"},
		{"web", "HTTPRoute", "edge", "kind: Service", "500"},
		{"web", "HTTPRoute", "shop", "kind: Secret", "500"},
		{"web", "HTTPRoute", "shop", "kind: Service, name: site", "web/site"},
		{"web", "HTTPRoute", "shop", "kind: Service, name: other", "500"},
	} {
		grant := f.put("ReferenceGrant", c.in+"/g", fmt.Sprintf(
			"spec: {from: [{group: gateway.networking.k8s.io, kind: %s, namespace: %s}], to: [{%s}]}",
			c.fromKind, c.fromNamespace, c.to,
		))
		f.sync()
		f.want("/", c.want, "Case", fmt.Sprint(c))
		delete(f.objects, grant)
	}
}

func TestSafeDefaults(t *testing.T) {
	f := start(t)
	f.put("Middleware", "shop/open", "spec: {public: true}")
	f.put("Middleware", "shop/keys", "spec: {use: [key-auth: {}]}")
	declared := f.route(
		"shop/declared", to("a")+using("open"), at("/api")+to("a")+using("keys"),
		at("/moved")+"filters: [{requestRedirect: {scheme: https}}]", at("/.well-known/acme-challenge/token")+to("b"),
	)

	for i := range 300 {
		f.route(fmt.Sprint("shop/r", i), at(fmt.Sprint("/r", i))+to("b"))
	}
	for _, c := range []struct{ settings, want, reason string }{
		{"{}", "shop/b", ""},
		{"{gateway: {safeDefaults: true}}", "500", "it has no guard"},
		{"{gateway: {safeDefaults: true}, use: [ip: {allow: 127.0.0.0/8}]}", "shop/b", ""},
		{"{gateway: {safeDefaults: true}}", "500", "it has no guard"},
	} {
		f.settings(c.settings)
		f.sync()
		f.want("/r299", c.want)
		f.wantProblem(refOf("HTTPRoute", "shop/r299"), c.reason)
		f.wantProblem(declared, "")
		f.want("/", "shop/a")
		f.want("/api", "401")
		f.want("/moved", "302")
		f.want("/.well-known/acme-challenge/token", "shop/b")
	}

	f.want("/API/x", "400")
}
