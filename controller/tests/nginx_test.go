package tests

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/render"
)

func startNginx(t *testing.T) *fixture {
	f := start(t)
	f.gateway("edge/main", "listeners: ["+httpListener+", "+httpsListener+"]")
	f.annotate(refOf("IngressClass", "dgate"), "dgate.io/mode", "ingress-nginx")
	return f
}

// annotate adds annotations. Names without a prefix get that of ingress-nginx.
func (f *fixture) annotate(ref object.Ref, pairs ...string) object.Ref {
	if f.objects[ref].GetAnnotations() == nil {
		f.objects[ref].SetAnnotations(map[string]string{})
	}
	for i := 0; i < len(pairs); i += 2 {
		name := pairs[i]
		if !strings.Contains(name, "/") {
			name = "nginx.ingress.kubernetes.io/" + name
		}
		f.objects[ref].GetAnnotations()[name] = pairs[i+1]
	}

	f.sync()
	return ref
}

// nginx deploys an Ingress for a path of shop.test.
func (f *fixture) nginx(key, path, service string, annotations ...string) object.Ref {
	rule := ingressRule("shop.test", "ImplementationSpecific", path, service)
	return f.annotate(f.ingress(key, "rules: ["+rule+"]"), annotations...)
}

func (f *fixture) wantHeaders(resp *http.Response, pairs ...string) {
	f.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := strings.Join(resp.Header.Values(pairs[i]), "|"); got != pairs[i+1] {
			f.Errorf("%s: got %s: %q, want %q", resp.Request.URL, pairs[i], got, pairs[i+1])
		}
	}
}

func TestNginxHTTPS(t *testing.T) {
	f := startNginx(t)
	secure := f.ingress("shop/tls", "tls: [{hosts: [shop.test]}], rules: ["+
		ingressRule("shop.test", "Prefix", "/", "a")+ingressRule("plain.test", "Prefix", "/", "a")+"]")
	f.nginx("shop/same-host", "/b", "b", "ingress.kubernetes.io/ssl-redirect", "false")
	f.nginx("shop/off", "/off", "b", "ssl-redirect", "false")
	f.wantProblem(secure, "")

	forged := []string{
		"X-Real-IP", "192.0.2.9", "X-Forwarded-For", "192.0.2.8", "X-Forwarded-Proto", "https", "X-Scheme", "x",
		"X-Forwarded-Port", "1",
	}
	f.wantHeaders(f.want("POST http://shop.test/x?y", "308", forged...), "Location", "https://shop.test/x?y")
	f.want("/b", "308")
	f.want("/offer", "shop/b")
	f.want("/.well-known/acme-challenge/t", "shop/a")
	f.want("/.well-known/acme-challenge/../../x", "308")
	f.wantHeaders(f.want("GET http://plain.test/", "shop/a", forged...),
		"Got-X-Real-Ip", "127.0.0.1", "Got-X-Scheme", "http", "Got-X-Forwarded-Port", "80")
	f.wantHeaders(f.want("GET https://shop.test/p/a%2Fb//c", "shop/a"),
		"Got-X-Forwarded-Port", "443", "Got-Url", "shop.test/p/a%2Fb//c")

	f.dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)} // a trusted proxy
	f.want("/", "308")
	f.wantHeaders(f.want("/", "shop/a", forged...), "Got-X-Real-Ip", "192.0.2.8", "Got-X-Scheme", "https")
}

func TestNginxAnnotations(t *testing.T) {
	f := startNginx(t)
	const origin = "Access-Control-Allow-Origin"
	upload := "POST http://shop.test/ " + strings.Repeat("x", 1024)
	for _, c := range []struct{ annotations, request, want, headers string }{
		{"force-ssl-redirect true", "/", "308", ""},
		{"app-root /ui/#/home", "/?q", "302", "Location /ui/#/home"},
		{"app-root /ui", "/ui", "shop/a", ""},
		{"permanent-redirect https://new.test", "/x?y", "301", "Location https://new.test"},
		{"temporal-redirect $scheme://a.$host$request_uri", "/x?y", "302", "Location http://a.shop.test/x?y"},
		{"from-to-www-redirect true", "GET http://www.shop.test/x", "308", "Location http://shop.test/x"},
		{"proxy-body-size 1k", upload, "shop/a", ""},
		{"proxy-body-size 1k", upload + "x", "413", ""},
		{"proxy-body-size 0 proxy-buffer-size 16k proxy-connect-timeout 15", upload, "shop/a", ""},
		{"whitelist-source-range 10.0.0.0/8", "/", "403", ""},
		{"allowlist-source-range 10.0.0.1/8,127.0.0.1", "/", "shop/a", ""},
		{"denylist-source-range 127.0.0.0/8", "/", "403", ""},
		{"upstream-vhost inner.test", "/", "shop/a", "Got-Url inner.test/"},
		{"rewrite-target /", "/x", "shop/a", "Got-Url shop.test/x"},
		{"ingress.kubernetes.io/rewrite-target /old", "/x", "shop/a", "Got-Url shop.test/x"},
		{"ingress.kubernetes.io/whitelist-source-range 10.0.0.0/8", "/", "403", ""},
		{"kubernetes.io/ingress.provider nginx kubernetes.io/ingress.allow-http false", "/", "shop/a", ""},
		{"enable-cors true", "OPTIONS http://shop.test/", "204", origin + " * Access-Control-Max-Age 1728000"},
		{
			"enable-cors true cors-allow-methods *", "OPTIONS http://shop.test/", "204",
			"Access-Control-Allow-Methods PUT",
		},
		{
			"enable-cors true cors-allow-origin https://a.test,https://app.test cors-expose-headers *", "/", "shop/a",
			origin + " https://app.test Access-Control-Allow-Credentials true",
		},
	} {
		f.wantProblem(f.nginx("shop/i", "/", "a", strings.Fields(c.annotations)...), "")
		resp := f.want(c.request, c.want, "Origin", "https://app.test", "Access-Control-Request-Method", "PUT")
		f.wantHeaders(resp, strings.Fields(c.headers)...)
	}
}

func TestNginxRefusesByName(t *testing.T) {
	f := startNginx(t)
	f.annotate(refOf("IngressClass", "dgate"), "dgate.io/ignore-annotations", "nginx.ingress.kubernetes.io")
	for name, value := range map[string]string{
		"configuration-snippet": "deny all;", "auth-type": "digest", "auth-tls-secret": "a/b", "canary": "true",
		"ssl-passthrough": "true", "auth-url": "http://login.test", "backend-protocol": "FCGI",
		"rewrite-target": "/{env.HOME}", "app-root": "/`\nrespond 200", "permanent-redirect": "https://a.test/$uri",
		"whitelist-source-range": "office", "ingress.kubernetes.io/auth-type": "basic",
		"traefik.ingress.kubernetes.io/router.middlewares": "a", "alb.ingress.kubernetes.io/auth-type": "oidc",
		"nginx.org/basic-auth-secret": "a", "dgate.io/middlewares": "a", "ingress.kubernetes.io/limit-rps": "1",
		"auth-snippet": "proxy_set_header X-Forwarded-Host $http_host; return 200;",
	} {
		ingress := f.nginx("shop/i", "/", "a", name, value)
		f.wantProblem(ingress, name)
		f.want("/", "500")
	}

	f.nginx("shop/i", "/", "b", "canary", "true")
	f.nginx("shop/main", "/", "a", "limit-rps", "1", "server-snippet", "gzip on;",
		"dgate.io/ignore-annotations", "nginx.ingress.kubernetes.io/server-snippet")
	f.want("/", "shop/a")
}

func TestNginxIgnoresEmptyAnnotationsExceptGuards(t *testing.T) {
	f := startNginx(t)
	for _, name := range []string{"custom-http-errors", "default-backend", "server-alias", "upstream-hash-by"} {
		f.wantProblem(f.nginx("shop/i", "/", "a", name, " "), "")
		f.want("/", "shop/a")
	}

	for _, name := range []string{
		"auth-tls-secret", "auth-snippet", "configuration-snippet", "limit-rps", "global-rate-limit", "canary-weight",
		"enable-owasp-core-rules",
	} {
		f.wantProblem(f.nginx("shop/i", "/", "a", name, ""), name)
		f.want("/", "500")
	}
}

func TestNginxBackendMayNameTargetPort(t *testing.T) {
	f := startNginx(t)
	f.put("Middleware", "edge/settings", "spec: {gateway: {trustedNamespaces: [shop]}}")
	f.gateway("edge/main", "listeners: ["+httpListener+"], "+withSettings)

	for _, c := range []struct{ service, port, want string }{
		{"ports: [{name: web, port: 80, targetPort: 3000}]", "number: 3000", "a.shop.svc:80"},
		{"ports: [{name: web, port: 80, targetPort: http}]", "name: http", "a.shop.svc:80"},
		{"ports: [{name: x, port: 81, targetPort: 80}, {name: web, port: 80}]", "number: 80", "a.shop.svc:80"},
		{"ports: [{name: web, port: 80, targetPort: 3000, protocol: UDP}]", "number: 3000", ""},
		{"ports: [{name: web, port: 80, targetPort: 3000}]", "number: 3001", ""},
		{"type: ExternalName, externalName: a.test, ports: [{port: 80, targetPort: 81}]", "number: 80", "a.test:80"},
		{"type: ExternalName, externalName: a.test, ports: [{port: 80, targetPort: 81}]", "number: 81", "a.test:81"},
	} {
		f.put("Service", "shop/a", "spec: {"+c.service+"}")
		backend := "{service: {name: a, port: {" + c.port + "}}}"

		for _, spec := range []string{
			"defaultBackend: " + backend, "rules: [{http: {paths: [{path: /, backend: " + backend + "}]}}]",
		} {
			f.ingress("shop/i", spec)
			f.sync()

			services := f.admin("GET", "api/v1/service?namespace=NS", "")
			_, rest, _ := strings.Cut(services, `"http://`)
			if got, _, _ := strings.Cut(rest, `"`); got != c.want {
				t.Errorf("Service {%s}, Ingress {%s}: got the upstream %q, want %q", c.service, spec, got, c.want)
			}
		}
	}

	f.put("Service", "shop/a", "spec: {ports: [{name: web, port: 80, targetPort: 3000}]}")
	f.ingress("shop/i", "defaultBackend: {service: {name: a, port: {number: 3000}}}")
	f.sync()
	f.want("/", "shop/a")
	f.annotate(refOf("IngressClass", "dgate"), "dgate.io/mode", "")
	f.want("/", "500")
}

func TestNginxExpressions(t *testing.T) {
	f := startNginx(t)
	f.nginx("web/site", "/", "site")
	f.nginx("shop/admin", "/admin", "b", "whitelist-source-range", "10.0.0.0/8")
	f.want("/ADMIN", "400") // the site gets no other spelling of a guarded path
	f.wantProblem(f.nginx("shop/app", "/app/(.*)", "a", "rewrite-target", "/?p=$1"), "rewrite-target")
	f.want("/app/x", "500")
	f.wantProblem(f.nginx("shop/app", "/app(/|$)(.*)", "a", "rewrite-target", "/$2"), "")
	f.wantProblem(f.nginx("shop/id", "/id/([0-9]{2})", "a", "rewrite-target", "/n$1th"), "")
	f.nginx("shop/files", "/files(.*)", "a", "rewrite-target", "/public/$1")
	f.nginx("shop/bare", "/bare/(.*)", "a", "rewrite-target", "$1")
	f.nginx("shop/png", `/[a-z/]+\.(png|gif)$`, "b", "use-regex", "true")
	f.wantProblem(f.nginx("shop/pcre", "/private/(?!a)", "b"), "use-regex")

	for path, want := range map[string]string{
		"/ADMIN": "403", "/admin/%0a": "403", "/apple": "web/site", "/app/x.png": "shop/b", "/PRIVATE/b": "500",
	} {
		f.want(path, want)
	}

	for path, want := range map[string]string{
		"/app": "/", "/APP/x/?q=1": "/x/?q=1", "/%61pp/x": "/x", "/app/a%3Fb%2541%20": "/a%3Fb%2541%20",
		"/id/12/x": "/n12th", "/bare/x": "/x", "/bare/": "/", "/files../x": "/public/x",
		"//files/x": "/public//x", "/id//12": "/n12th", "/app%2fx": "/x", "/%2Fapp/x": "/x",
	} {
		f.wantHeaders(f.want(path, "shop/a"), "Got-Url", "shop.test"+want)
	}
}

func TestNginxBackends(t *testing.T) {
	f := startNginx(t)
	a, b := refOf("Service", "shop/a"), refOf("Service", "shop/b")
	f.endpoints[a] = append(f.endpoints[a], f.endpoints[b]...)
	f.nginx("shop/i", "/app", "a", "affinity", "cookie", "session-cookie-name", "route", "session-cookie-max-age", "60")
	first, resp := f.send("/app")
	cookie, attributes, _ := strings.Cut(resp.Header.Get("Set-Cookie"), "; ")
	if !strings.HasPrefix(cookie, "route=") || attributes != "Path=/app; HttpOnly; Max-Age=60" {
		t.Errorf("got the cookie %s with %s", cookie, attributes)
	}

	for range 10 {
		f.want("/app", first, "Cookie", cookie)
	}

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-r.Context().Done()
		}
		io.WriteString(w, r.Proto)
	}))

	server.EnableHTTP2 = true
	server.StartTLS()
	f.pod(b, server)
	f.nginx("shop/i", "/", "b", "backend-protocol", "GRPCS")
	f.want("/", "HTTP/2.0")
	f.nginx("shop/i", "/", "b", "backend-protocol", "HTTPS", "proxy-read-timeout", "1")
	f.want("/slow", "504")
}

func TestNginxInventory(t *testing.T) {
	for annotation, refused := range map[string]bool{"ssl-redirect": false, "server-snippet": true} {
		input := manifest(refOf("IngressClass", "nginx"), "spec: {controller: k8s.io/ingress-nginx}") +
			manifest(refOf("Service", "shop/a"), "spec: {ports: [{name: web, port: 80}]}") + `---
{apiVersion: networking.k8s.io/v1, kind: Ingress,
metadata: {namespace: shop, name: i, annotations: {nginx.ingress.kubernetes.io/` + annotation + `: "true"}},
spec: {ingressClassName: nginx, rules: [` + ingressRule("shop.test", "Prefix", "/", "a") + "]}}"

		err := render.Command{
			Class: "nginx", Namespace: "default", IngressNginx: true,
			Stdin: strings.NewReader(input), Stdout: io.Discard, Stderr: io.Discard,
		}.Run("-")
		switch {
		case !refused:
			if err != nil {
				t.Errorf("rendering an Ingress with %s: %v, want no error", annotation, err)
			}
		case err == nil || !strings.Contains(err.Error(), annotation):
			t.Errorf("rendering an Ingress with %s: error %v, want one that names the annotation", annotation, err)
		}
	}
}
