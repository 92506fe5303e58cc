package tests

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
)

// authServer responds with the status that the header Authorization has, and describes the request in X-Saw.
func (f *fixture) authServer(key string) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("X-Saw", fmt.Sprintf("%s %s%s [%s] [%s] [%s]",
			r.Method, r.Host, r.RequestURI, r.Header.Get("X-Original-Url"), r.Header.Get("Cookie"), body))
		w.Header().Set("X-User", "ada")
		w.Header().Set("Location", "/login")
		w.Header()["Set-Cookie"] = []string{"a=1", "b=2"}
		status, _ := strconv.Atoi(r.Header.Get("Authorization"))
		w.WriteHeader(cmp.Or(status, http.StatusUnauthorized))
	}))

	f.pod(f.put("Service", key, "spec: {ports: [{name: web, port: 80}]}"), server)
	return server
}

var loggedIn = []string{"Authorization", "200", "Cookie", "s=1", "X-User", "root", "X-Role", "admin"}

// The application trusts the headers of the auth server on every rule, so no rule may pass on a client's own.
func TestOpenRuleRemovesHeadersOfExternalAuth(t *testing.T) {
	f := start(t)
	f.authServer("shop/auth")
	const filter = "filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, " +
		"backendRef: {name: auth, port: 80}, http: {allowedResponseHeaders: [X-User]}}}]"
	f.route("shop/r", to("a"), at("/account")+to("a")+filter)
	f.sync()

	f.wantHeaders(f.want("/account", "shop/a", loggedIn...), "Got-X-User", "ada")
	f.wantHeaders(f.want("/", "shop/a", loggedIn...), "Got-X-User", "")
}

func TestExternalAuth(t *testing.T) {
	f := start(t)
	f.settings("{gateway: {safeDefaults: true}}")
	f.gateway("edge/main", withSettings+", listeners: [{name: l, port: 80, protocol: HTTP, hostname: shop.test, "+
		fromAll+"}]")
	server := f.authServer("shop/auth")
	asking := func(more string) string {
		return to("a") + "filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, " + more + "}}]"
	}

	const own = "backendRef: {name: auth, port: 80}, "
	route := f.route("shop/r",
		asking(own+"http: {path: /check, allowedResponseHeaders: [X-User, X-Role, X-Saw]}"),
		at("/body")+asking(own+"forwardBody: {maxSize: 3}, http: {allowedHeaders: [cookie]}"),
		at("/foreign")+asking("backendRef: {namespace: web, name: site, port: 80}"),
	)

	f.sync()
	if len(f.out.Warnings) > 0 {
		t.Errorf("got the warnings %v", f.out.Warnings)
	}
	f.wantProblem(route, "ReferenceGrant")
	f.want("/foreign", "500", loggedIn...)
	f.want("/", "401")
	f.want("/", "403", "Authorization", "204")
	f.wantHeaders(f.want("/", "302", "Authorization", "302"), "Location", "/login")
	f.wantHeaders(f.want("POST http://shop.test/x?y abc", "shop/a", loggedIn...),
		"Got-X-User", "ada", "Got-X-Role", "", "Got-X-Saw", "POST shop.test/check/x?y [] [] []")
	f.wantHeaders(f.want("POST http://shop.test/body abc", "shop/a", loggedIn...),
		"Got-X-Saw", "POST shop.test/body [] [s=1] [abc]", "Got-Content-Length", "3")
	f.want("POST http://shop.test/body abcd", "413", loggedIn...)

	f.route("shop/r", asking(own))
	f.sync()
	f.wantHeaders(f.want("//localhost/x", "shop/a", loggedIn...), "Got-X-Saw", "GET shop.test//localhost/x [] [] []")
	server.Close()
	f.want("/", "500", loggedIn...)
}

func TestAuthURL(t *testing.T) {
	f := startNginx(t)
	server := f.authServer("shop/auth")
	ingress := f.nginx("shop/i", "/", "a", "auth-url", "https://$host/oauth2/auth?h=$host",
		"auth-signin", "https://$host/oauth2/start", "auth-response-headers", "X-User, X-Role,X-Saw")
	f.wantProblem(ingress, "dgate.io/auth-hosts")
	f.nginx("shop/oauth2", "/oauth2", "auth")
	f.wantProblem(ingress, "")
	f.wantHeaders(f.want("/x?a&b", "302"), "Location", "https://shop.test/oauth2/start?rd=http://shop.test%2Fx%3Fa%26b")
	f.wantHeaders(f.want("POST http://shop.test/x abc", "shop/a", loggedIn...),
		"Got-X-User", "ada", "Got-X-Role", "", "Set-Cookie", "a=1|b=2", "Got-Content-Length", "3",
		"Got-X-Saw", "GET shop.test/oauth2/auth?h=shop.test [http://shop.test/x] [s=1] []")

	for status, want := range map[string]string{"202": "shop/a", "403": "403", "302": "500", "503": "500"} {
		f.want("/", want, "Authorization", status)
	}

	f.wantProblem(f.annotate(ingress, "auth-signin", "https://login.test?rm=$request_method"), "")
	f.wantHeaders(f.want("/x", "302"), "Location", "https://login.test?rm=GET&rd=http://shop.test%2Fx")

	f.authServer("web/auth")
	f.wantProblem(f.annotate(ingress, "auth-url", "http://auth.web.svc.cluster.local"), "ReferenceGrant")
	f.want("/", "500", loggedIn...)
	f.put("ReferenceGrant", "web/g",
		"spec: {from: [{group: networking.k8s.io, kind: Ingress, namespace: shop}], to: [{kind: Service}]}")
	f.sync()
	f.want("/", "shop/a", loggedIn...)

	f.annotate(ingress, "auth-url", server.URL)
	f.want("/", "500", loggedIn...)
	f.annotate(refOf("IngressClass", "dgate"), "dgate.io/auth-hosts", server.Listener.Addr().String())
	f.want("/", "shop/a", loggedIn...)
	server.Close()
	f.want("/", "500", loggedIn...)
}
