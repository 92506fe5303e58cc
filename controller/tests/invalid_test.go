package tests

import (
	"fmt"
	"strings"
	"testing"
)

func TestInvalidObjectFailsAlone(t *testing.T) {
	f := start(t)
	f.settings("{gateway: {trustedNamespaces: [shop]}}")
	wide := f.route("web/site", to("site"))
	f.put("ConfigMap", "shop/code", `data: {syntax.ts: "export const = 1", throws.ts: "throw new Error('at load')"}`)
	f.secret("shop/jwt", "huge", strings.Repeat("hunter2", 10000))

	guarded := at("/admin") + to("a") + using("m")
	for i, c := range []struct{ rule, use, reason string }{
		{guarded, "key-auth: {planz: gold}", "planz"},
		{guarded, "key-aut: {}", "key-aut"},
		{guarded, "{}", "write key-auth: {}"},
		{guarded, "rate-limit: {limit: -1, window: 1m}", "limit"},
		{guarded, "{key-auth: {}, when: 'method('}", "when"},
		{guarded, "jwt: {secret: jwt/huge}", "DGate rejects Secret shop/jwt"},
		{guarded, "jwt: {secret: jwt/none}", "no Secret shop/jwt with the key none"},
		{guarded, "jwt: {secret: hunter2}", "write <name>/<key>"},
		{guarded, "module: code/syntax.ts", "Expected identifier"},
		{guarded, "module: code/throws.ts", "at load"},
		{guarded, "module: code/none.ts", "no ConfigMap shop/code with the key none.ts"},
		{at("/admin") + to("a") + using("none"), "", "Middleware shop/none does not exist"},
		{at("/admin") + to("none"), "", "Service shop/none does not exist"},
		{at("/admin") + to("a") + "retry: {attempts: 2}", "", "retry"},
		{at("/admin") + to("a") + "filters: [{type: ExternalAuth, externalAuth: {}}]", "", "ExternalAuth"},
		{at("/admin") + to("a") + "filters: [{cors: {allowOrigins: ['*'], allowCredentials: true}}]", "", "credentials"},
		{at("/admin") + to("a") + "filters: [{requestHeaderModifier: {remove: [Content-Length]}}]", "", "Content-Length"},
		{to("a") + "matches: [{path: {type: RegularExpression, value: '/admin/(?!y).*'}}]", "", "RE2"},
		{to("a") + `matches: [{path: {type: RegularExpression, value: '/admin/\p{Latin}'}}]`, "", "brace"},
	} {
		f.put("Middleware", "shop/m", "spec: {use: ["+c.use+"]}")
		// Valid changes in the same transaction, and in the same object, must go through.
		bad := f.route("shop/bad", c.rule, at(fmt.Sprint("/sibling", i))+to("b"))
		good := f.route("shop/good", at(fmt.Sprint("/good", i))+to("a"))
		f.sync()
		f.want("/admin/x", "500")
		f.want("//admin/x", "400")
		f.want(fmt.Sprint("/sibling", i), "shop/b")
		f.want(fmt.Sprint("/good", i), "shop/a")
		f.want("/other", "web/site")
		f.wantProblem(bad, c.reason)
		f.wantProblem(good, "")
		f.wantProblem(wide, "")
		if text := fmt.Sprint(f.out.Statuses[bad]); strings.Contains(text, "hunter2") {
			t.Errorf("the status shows a secret: %s", text)
		}
	}
}

func TestRepairedDependencyEndsRejection(t *testing.T) {
	f := start(t)
	f.put("Middleware", "shop/m", "spec: {use: [jwt: {secret: jwt/key}]}")
	route := f.route("shop/r", to("a")+using("m"))
	for _, c := range [][2]string{{strings.Repeat("x", 1<<17), "500"}, {strings.Repeat("x", 32), "401"}, {"x", "401"}} {
		f.secret("shop/jwt", "key", c[0])
		f.sync()
		f.want("/", c[1])
	}

	w := f.out.Warnings
	if len(w) == 0 {
		t.Fatal("syncing a short key gave no warnings, want DGate's about its length")
	}
	if w[0].Object != route {
		t.Errorf("the first warning is about %s, want %s: %v", w[0].Object, route, w)
	}
	if !strings.Contains(w[0].Message, "32") {
		t.Errorf("the first warning is %q, want it to name the key length 32", w[0].Message)
	}
}

func TestChangedModuleFailsOnlyRulesThatDisagree(t *testing.T) {
	f := start(t)
	f.settings("{gateway: {trustedNamespaces: [shop]}}")
	for _, name := range []string{"a", "b"} {
		f.put("Middleware", "shop/"+name, "spec: {use: [{module: code/m.ts, options: {"+name+": 1}}]}")
		f.route("shop/"+name, at("/"+name)+to(name)+using(name))
	}

	for _, c := range [][2]string{{"", "shop/b"}, {"required: ['a']", "500"}, {"", "shop/b"}} {
		f.put("ConfigMap", "shop/code", `data: {m.ts: "export const requestModifier = () => {};
  export const options = {properties: {a: {}, b: {}}, `+c[0]+`}"}`)
		f.sync()
		f.want("/a", "shop/a")
		f.want("/b", c[1])
	}
}

func TestInvalidParametersCloseOnlyTheirGateway(t *testing.T) {
	f := start(t)
	f.gateway("web/other", "listeners: [{name: http, port: 81, protocol: HTTP}]")
	f.put("HTTPRoute", "web/site", "spec: {parentRefs: [{name: other}], rules: [{"+to("site")+"}]}")
	f.route("shop/r", to("a"))
	for _, c := range [][3]string{{"key-auth: {}", "401", ""}, {"key-auth: {typo: 1}", "500", "typo"}, {"", "shop/a", ""}} {
		gateway := f.settings("{use: [" + c[0] + "]}")
		f.sync()
		f.want("/", c[1])
		f.wantProblem(gateway, c[2])
		f.want("GET http://shop.test:81/", "web/site")
	}
}

func TestHandMadeRouteBlocksOnlyItsMatch(t *testing.T) {
	f := start(t)
	f.sync()
	f.admin("PUT", "api/v1/route/NS/manual", `{"paths": ["/taken"], "use": [{"caddy": "respond manual"}]}`)
	blocked := f.route("shop/blocked", at("/taken")+to("a"))
	f.route("web/site", to("site"))
	f.sync()
	f.want("/", "web/site")
	f.want("/taken", "manual")
	f.want("/taken/below", "500")
	f.wantProblem(blocked, "manual")
	f.admin("DELETE", "api/v1/route/NS/manual", "")
	f.trySync(true)
	f.want("/taken", "shop/a")
}
