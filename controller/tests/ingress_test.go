package tests

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

func (f *fixture) ingress(key, spec string) object.Ref {
	return f.put("Ingress", key, "spec: {ingressClassName: dgate, "+spec+"}")
}

func ingressRule(host, kind, path, service string) string {
	return fmt.Sprintf(
		"{host: %q, http: {paths: [{pathType: %s, path: %q, backend: {service: {name: %s, port: {name: web}}}}]}}, ",
		host, kind, path, service,
	)
}

func TestIngressRules(t *testing.T) {
	f := start(t)
	f.ingress("shop/i", "defaultBackend: {service: {name: b, port: {number: 80}}}, rules: ["+
		ingressRule("shop.test", "Prefix", "/a/", "a")+ingressRule("shop.test", "Exact", "/exact", "a")+
		ingressRule("shop.test", "ImplementationSpecific", "/nginx(/|$)(.*)", "a")+
		ingressRule("*.wild.test", "ImplementationSpecific", "", "a")+"]")

	f.put(
		"Ingress",
		"web/theirs",
		"spec: {ingressClassName: nginx, rules: ["+ingressRule("", "Prefix", "/", "site")+"]}",
	)

	f.put("Ingress", "web/classless", "spec: {rules: ["+ingressRule("other.test", "Prefix", "/", "site")+"]}")
	f.sync()
	for url, want := range map[string]string{
		"shop.test/a": "shop/a", "shop.test/a/x": "shop/a", "shop.test/ax": "shop/b", "shop.test/exact": "shop/a",
		"shop.test/exact/": "shop/b", "shop.test/nginx/x": "500", "other.test/": "404",
		"X.wild.test.:80/": "shop/a", "y.x.wild.test/": "404", "wild.test/": "404",
	} {
		f.want("GET http://"+url, want)
	}

	isDefault := map[string]string{"ingressclass.kubernetes.io/is-default-class": "true"}
	f.objects[refOf("IngressClass", "dgate")].SetAnnotations(isDefault)
	f.sync()
	f.want("GET http://other.test/", "web/site")
}

func TestAnnotations(t *testing.T) {
	f := start(t)
	f.route("web/site", to("site"))
	f.put("Middleware", "shop/keys", "spec: {use: [key-auth: {}]}")
	ingress := f.ingress("shop/i", "rules: ["+ingressRule("", "Prefix", "/admin", "a")+"]")
	const nginx = "nginx.ingress.kubernetes.io/"

	for _, c := range []struct {
		annotations  map[string]string
		want, reason string
	}{
		{map[string]string{"meta.helm.sh/release-name": "x", "cert-manager.io/issuer": "x", "owner": "x"}, "shop/a", ""},
		{map[string]string{nginx + "auth-url": "x", "new.example/login": "x"}, "500", "new.example/login, " + nginx + "auth-url"},
		{map[string]string{"gethomepage.dev/enabled": "true"}, "shop/a", ""},
		{map[string]string{nginx + "ssl-redirect": "true"}, "500", "ssl-redirect"},
		{map[string]string{nginx + "whitelist-source-range": "0.0.0.0/0,::/0"}, "shop/a", ""},
		{map[string]string{nginx + "whitelist-source-range": "10.0.0.0/8"}, "500", "source-range"},
		{map[string]string{"team.example/owner": "x", "dgate.io/ignore-annotations": "a/b, team.example"}, "shop/a", ""},
		{map[string]string{"dgate.io/middleware": "keys"}, "401", ""},
		{map[string]string{"dgate.io/middlewares": "keys"}, "500", "dgate.io/middlewares"},
		{map[string]string{"dgate.io/middleware": "none"}, "500", "Middleware shop/none"},
	} {
		f.objects[ingress].SetAnnotations(c.annotations)
		f.sync()
		f.want("/admin", c.want)
		f.want("/", "web/site")
		f.wantProblem(ingress, c.reason)
	}

	route := f.route("shop/kong", at("/kong")+to("a"))
	for _, name := range []string{"konghq.com/plugins", "dgate.io/middleware"} {
		f.objects[route].SetAnnotations(map[string]string{name: "keys"})
		f.sync()
		f.want("/kong", "500")
		f.wantProblem(route, name)
	}
}

func TestIngressExpressionsFailClosed(t *testing.T) {
	f := start(t)
	f.route("web/site", to("site"))
	for path, request := range map[string]string{
		"/(admin|internal)": "/admin/x", "/console*": "/console2", "/private/.+": "/private/a", "/metrics$": "/metrics",
		"/ot/*": "/ot/a", "/a/(?!b)": "/a/c", "/*": "",
	} {
		ingress := f.ingress("shop/i", "rules: ["+ingressRule("", "ImplementationSpecific", path, "a")+"]")
		f.sync()
		f.wantProblem(ingress, "must be a plain prefix")
		f.want("/other", "web/site")
		if request != "" {
			f.want(request, "500")
		}
	}
}
