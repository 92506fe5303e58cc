package tests

import (
	"encoding/base64"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/render"
)

func (f *fixture) wantWarning(ref object.Ref, text string) {
	f.Helper()
	got := strings.Join(f.out.Statuses[ref].Warnings, "\n")
	if !strings.Contains(got, text) {
		f.Errorf("%s has the warnings %q, want one containing %q", ref, got, text)
	}
	if text == "" && got != "" {
		f.Errorf("%s has the warnings %q, want none", ref, got)
	}
}

func TestNginxIgnoresWhatWasNeverRead(t *testing.T) {
	f := startNginx(t)
	for _, c := range []struct{ name, value, warning string }{
		{"client-max-body-size", "1k", "client-max-body-size is ignored"},
		{"certmanager.k8s.io/cluster-issuer", "ca", ""},
		{"team.example/author", "ada", ""},
		{"traefik.ingress.kubernetes.io/router.entrypoints", "web", ""},
		{"ingress.kubernetes.io/proxy-cookie-path", "/ /a", ""},
		{"auth-snippet", "proxy_set_header X-Forwarded-Host $http_host;\n", ""},
	} {
		ingress := f.nginx("shop/i", "/", "a", c.name, c.value)
		f.wantProblem(ingress, "")
		f.wantWarning(ingress, c.warning)
		f.want("/", "shop/a")
	}

	f.wantProblem(f.nginx("shop/i", "/", "a", "limit-rps", "1"), "limit-rps")
}

// These hashes are of the passwords pässw:ord and hunter2.
const (
	apr1Hash   = "$apr1$abcdefgh$Dq6kvwZhPc/N6vmdXvkvs0"
	bcryptHash = "$2y$05$KDl7RM6nqW1fsXlmh2./seCjIixE8yaRscJEGAAxj1ODgonU/YHee"
)

func basicAuthHeader(credentials string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))}
}

func TestNginxBasicAuth(t *testing.T) {
	f := startNginx(t)
	login := []string{"auth-type", "basic", "auth-secret", "users", "auth-realm", `Staff "only"`}
	ingress := f.nginx("shop/i", "/", "a", login...)
	f.wantProblem(ingress, "there is no Secret shop/users")
	f.want("/", "500")

	f.secret("shop/users", "auth", "# staff\r\nada:"+apr1Hash+"\r\nbob:"+bcryptHash+":Bob\neve:{SHA}abc=\n\n")
	f.sync()
	f.wantProblem(ingress, "")
	f.wantWarning(ingress, `user "eve" cannot log in, because the hash is {SHA}`)
	f.wantHeaders(f.want("/", "401"), "WWW-Authenticate", `Basic realm="Staff \"only\""`)
	for range 2 { // the second time, the module remembers the password
		f.wantHeaders(f.want("/", "shop/a", basicAuthHeader("ada:pässw:ord")...), "Got-Authorization", "")
		f.want("/", "shop/a", basicAuthHeader("bob:hunter2")...)
	}

	for _, wrong := range []string{"ada:hunter2", "ada:", "ada", ":", "eve:{SHA}abc=", "ada:" + apr1Hash, "# staff:"} {
		f.want("/", "401", basicAuthHeader(wrong)...)
	}
	f.want("/", "401", "Authorization", "Basic A")
	if routes := f.admin("GET", "api/v1/route?namespace=NS", ""); strings.Contains(routes, "$apr1$") {
		t.Errorf("a route shows a hash: %s", routes)
	}

	// The former password ends with a new hash.
	f.secret("shop/users", "ada", bcryptHash+"\n")
	f.sync()
	f.wantProblem(ingress, "needs the key auth")
	f.nginx("shop/i", "/", "a", append(login, "auth-secret-type", "auth-map")...)
	f.want("/", "401", basicAuthHeader("ada:pässw:ord")...)
	f.want("/", "shop/a", basicAuthHeader("ada:hunter2")...)

	f.secret("shop/users", "auth", "ada:a-plain-password")
	f.wantProblem(f.nginx("shop/i", "/", "a", login...), "the hash is of an unknown kind")
	f.want("/", "500", basicAuthHeader("ada:a-plain-password")...)

	f.secret("web/users", "auth", "bob:"+bcryptHash)
	f.wantProblem(f.nginx("shop/i", "/", "a", "auth-type", "basic", "auth-secret", "web/users"), "ReferenceGrant")
	f.want("/", "500", basicAuthHeader("bob:hunter2")...)
	f.wantProblem(f.nginx("shop/i", "/", "a", "auth-secret", "users"), "need each other")
}

func TestNginxGuardOfHost(t *testing.T) {
	f := startNginx(t)
	dav := f.ingress("web/dav", "rules: ["+
		ingressRule("shop.test", "Prefix", "/dav", "site")+ingressRule("other.test", "Prefix", "/", "site")+"]")
	f.nginx("shop/solver", "/.well-known/acme-challenge/t", "b")

	for _, name := range []string{"auth-tls-secret", "server-snippet"} {
		f.nginx("shop/main", "/", "a", name, "x")
		f.wantProblem(dav, "Ingress shop/main guards the whole host with nginx.ingress.kubernetes.io/"+name)
		f.want("/dav", "500")
		f.want("GET http://other.test/", "web/site")
		f.want("/.well-known/acme-challenge/t", "shop/b")
	}

	// These refuse their own Ingress, but have never guarded another.
	for name, value := range map[string]string{
		"configuration-snippet":                 "x",
		"server-snippet":                        "",
		"auth-tls-verify-client":                "off",
		"auth-tls-pass-certificate-to-upstream": "true",
	} {
		f.nginx("shop/main", "/", "a", name, value)
		f.wantProblem(dav, "")
		f.want("/dav", "web/site")
	}
}

func TestNginxOtherSpellings(t *testing.T) {
	f := startNginx(t)
	f.nginx("shop/app", "/", "a")
	f.nginx("shop/same", "/same", "a")
	f.nginx("shop/hidden", "/metrics", "b")
	f.annotate(f.ingress("web/exact", "rules: ["+ingressRule("shop.test", "Exact", "/metrics/up", "site")+"]"))

	served := map[string]string{
		"/metrics": "shop/b", "/metrics//a": "shop/b", "/metrics/up": "web/site",
		"//same": "shop/a", "/a//b%2Fc": "shop/a",
	}
	wantServed := func() {
		t.Helper()
		for path, want := range served {
			f.want(path, want)
		}
		for _, path := range []string{"//metrics", "/%2Fmetrics", "/metrics//up"} {
			f.want(path, "400")
		}
	}

	wantServed()

	// The safe defaults must not cost any path its own requests.
	f.put("Middleware", "edge/settings", "spec: {gateway: {safeDefaults: true}, use: [ip: {allow: 127.0.0.0/8}]}")
	f.gateway("edge/main", "listeners: ["+httpListener+"], "+withSettings)
	f.sync()
	wantServed()

	f.nginx("shop/expression", "/x/.*", "a", "use-regex", "true")
	f.want("//metrics", "shop/b")
	f.want("/%2Fmetrics", "shop/b")
}

func TestNginxInvalidGuardedExpression(t *testing.T) {
	f := startNginx(t)
	f.nginx("shop/open", "/", "a")
	f.nginx("shop/longer", "/a-longer-open-path", "a")

	f.nginx("shop/i", "/(?!health).*", "b", "use-regex", "true")
	f.want("/x", "shop/a")

	guard := []string{"use-regex", "true", "whitelist-source-range", "10.0.0.0/8"}
	f.wantProblem(f.nginx("shop/i", "/(?!health).*", "b", guard...), "use-regex")
	f.want("/x", "500")
	f.want("/a-longer-open-path", "shop/a")

	f.nginx("shop/i", "/admin/?(?!a)", "b", guard...)
	f.want("/ADMIN", "500")
	f.want("/x", "shop/a")
}

func TestNginxForwardedFor(t *testing.T) {
	f := startNginx(t)
	ingress := f.nginx("shop/i", "/", "a")
	f.dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)} // a trusted proxy
	wantChain := func(chain string) {
		t.Helper()
		f.wantHeaders(f.want("/", "shop/a", "X-Forwarded-For", "192.0.2.9"), "Got-X-Forwarded-For", chain)
	}

	wantChain("192.0.2.9, 127.0.0.2")

	class := f.annotate(refOf("IngressClass", "dgate"), "dgate.io/forwarded-for", "client")
	wantChain("192.0.2.9")
	f.dialer.LocalAddr = nil
	wantChain("127.0.0.1")

	f.annotate(class, "dgate.io/forwarded-for", "true")
	f.wantProblem(ingress, "must be client")
}

// inventory renders manifests as for a move from ingress-nginx.
func inventory(manifests string) (warnings string, _ error) {
	var stderr strings.Builder
	err := render.Command{
		Class: "nginx", Namespace: "shop", IngressNginx: true,
		Stdin: strings.NewReader(manifests), Stdout: io.Discard, Stderr: &stderr,
	}.Run("-")
	return stderr.String(), err
}

func pathlessIngress(annotation string) string {
	return "---\n{apiVersion: networking.k8s.io/v1, kind: Ingress,\n" +
		"metadata: {name: i, annotations: {nginx.ingress.kubernetes.io/" + annotation + "}},\n" +
		"spec: {ingressClassName: nginx, rules: [{host: shop.test}]}}\n"
}

func TestInventoryOfIngressWithoutPaths(t *testing.T) {
	for annotation, want := range map[string]string{
		`permanent-redirect: "https://new.test"`: "no effect without a path",
		`server-snippet: "return 301;"`:          "server-snippet",
		`from-to-www-redirect: "true"`:           "",
		`ssl-redirect: "true"`:                   "",
	} {
		_, err := inventory(pathlessIngress(annotation))
		switch {
		case want == "":
			if err != nil {
				t.Errorf("inventory with %s: %v, want no error", annotation, err)
			}
		case err == nil || !strings.Contains(err.Error(), want):
			t.Errorf("inventory with %s: error %v, want one containing %q", annotation, err, want)
		}
	}
}

func TestInventoryOfHostWithoutPaths(t *testing.T) {
	rules := "rules: [" + ingressRule("new.test", "Prefix", "/", "site") + "{host: shop.test}]"
	ingress := pathlessIngress(`permanent-redirect: "https://new.test"`)

	got, err := inventory(strings.Replace(ingress, "rules: [{host: shop.test}]", rules, 1))
	if err != nil || !strings.Contains(got, "no effect on [shop.test] without a path") {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestInventoryNamesGlobalGuards(t *testing.T) {
	settings := func(data string) string { return manifest(refOf("ConfigMap", "nginx/any"), "data: {"+data+"}") }
	for manifests, want := range map[string]string{
		settings(`use-gzip: "true", enable-modsecurity: "false"`): "",
		settings(`global-auth-url: "http://login.test"`):          "ConfigMap nginx/any: global-auth-url applies",
		settings(`whitelist-source-range: 10.0.0.0/8`):            "whitelist-source-range applies",
		settings(`plugins: crowdsec`):                             "plugins applies",
		pathlessIngress(`enable-global-auth: "false"`):            "look for global-auth-url",
	} {
		got, err := inventory(manifests)
		switch {
		case err != nil:
			t.Errorf("inventory of %s: %v, want no error; it printed %q", manifests, err, got)
		case !strings.Contains(got, want):
			t.Errorf("inventory of %s printed %q, want it to contain %q", manifests, got, want)
		case want == "" && got != "":
			t.Errorf("inventory of %s printed %q, want nothing", manifests, got)
		}
	}
}
