package tests

import (
	"testing"
)

func TestCaseInsensitiveExpressions(t *testing.T) {
	f := start(t)
	like := func(expression string) string {
		return "matches: [{path: {type: RegularExpression, value: '" + expression + "'}}], "
	}

	f.put("Middleware", "shop/keys", "spec: {use: [key-auth: {}]}")
	f.route("shop/r",
		like("(?i)/.*")+to("a"), at("/api")+to("a"), like("(?i)/admin.*")+to("a")+using("keys"),
		like("(?i)/admin/open.*")+to("b"), at("/admin/docs")+to("b"), like("(?i)^/api/keys.*")+to("a")+using("keys"),
		like("(?i)/private(?!/health).*")+to("a"),
	)

	f.sync()
	for path, want := range map[string]string{
		"/shop": "shop/a", "/admin": "401", "/ADMIN/x": "401", "/admin/OPEN": "shop/b",
		"/admin/docs": "shop/b", "/api/x": "shop/a", "/api/KEYS": "401", "/private": "500", "/PRIVATE/x": "500",
		"/Admin/open": "400", // the gateway cannot rule out that it is a spelling of a guarded path
	} {
		f.want(path, want)
	}
}

func TestOpenRuleRemovesIdentity(t *testing.T) {
	f := start(t)
	f.put("Middleware", "shop/keys", "spec: {use: [key-auth: {headers: {x-user: id, X-Token: key}}]}")
	f.put("Middleware", "shop/token", "spec: {use: [key-auth: {key_header: X-Token}]}")
	f.put("Middleware", "shop/open", "spec: {public: true}")
	route := f.route("shop/r", to("a")+using("open"), at("/b")+to("b")+using("open"),
		at("/account")+to("a")+using("keys"), at("/token")+to("a")+using("token"))
	f.sync()

	key := f.issueKey()
	f.wantHeaders(f.want("/", "shop/a", "X-User", "root"), "Got-X-User", "")
	if got := f.out.Statuses[route].Warnings; len(got) > 0 {
		t.Errorf("got the warnings %v, want none", got)
	}

	f.settings("{gateway: {safeDefaults: true}}")
	f.sync()
	f.wantHeaders(f.want("/", "shop/a", "X-User", "root"), "Got-X-User", "")
	f.wantHeaders(f.want("/b", "shop/b", "X-User", "root"), "Got-X-User", "")
	f.wantHeaders(f.want("/account", "shop/a", key...), "Got-X-User", "acme")
	f.wantHeaders(f.want("/token", "shop/a", "X-Token", key[1], "X-User", "root"), "Got-X-User", "")
	f.settings("{gateway: {safeDefaults: true}, use: [key-auth: {headers: {X-User: id}}]}")
	f.sync()
	f.wantHeaders(f.want("/", "shop/a", key...), "Got-X-User", "acme")
}
