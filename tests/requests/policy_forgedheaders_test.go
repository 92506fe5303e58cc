package requests

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// requestWith returns a request with headers of the form "Name: value".
func requestWith(path string, lines ...string) harness.Request {
	header := http.Header{}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		header.Add(name, value)
	}
	return harness.Request{URL: path, Header: header}
}

// expectUpstreamHeader sends a request with headers of the form "Name: value", and checks what the upstream gets in the
// named header. "" stands for nothing.
func expectUpstreamHeader(g *fixture.Gateway, path, name, want string, sent ...string) {
	g.T.Helper()
	echo := g.Echo(requestWith(path, sent...))
	if echo.Upstream == "" {
		g.T.Errorf("%s with %q has reached no upstream", path, sent)
	} else if got := echo.Headers[http.CanonicalHeaderKey(name)]; got != want {
		g.T.Errorf("%s with %q: the upstream got %s: %q, want %q", path, sent, name, got, want)
	}
}

// siteWith returns a Caddyfile whose site has the given directives in place of dgate.
func siteWith(directives string) string {
	return harness.Replace(fixture.Caddyfile, "\tdgate\n}", directives+"\n}")
}

// thenProxy is a site in which the requests without a route go to the upstream.
const thenProxy = "route {\ndgate {\nfallthrough\n}\nreverse_proxy {$UP}\n}"

func keyAuthSetting(header string) fields {
	return fixture.With("key-auth", fields{"headers": fields{header: "id"}})
}

func TestIdentityHeadersAreRemovedOnEveryRoute(t *testing.T) {
	t.Parallel()
	// Caddy itself drops other names with an underscore or a dot, and the hyphenated forms of these.
	options := "servers {\nexpected_underscore_headers X_Cgi X_Other\nexpected_dot_headers X.Php\n}\n\tdgate {\n"
	g := fixture.StartWithKey(t, strings.Replace(siteWith(thenProxy), "\tdgate {\n", options, 1))
	urls := harness.NewUpstream(t, "other", harness.HTTP).URL
	g.On("/plain", nil)
	g.On("/steps", fixture.Use(fixture.With("cors", fields{"origins": []string{"https://a.test"}})))
	g.Route("hook", "up", `export const requestModifier = (ctx) => {
		const { headers } = ctx.request();
		headers.set("X-Seen", headers.get("X-Step") || "nothing");
	}`, nil)

	g.Service("listing", fields{"identityHeaders": fields{"X-Listed": "sub", "X-Cgi": "sub", "X-Php": "sub"}}, urls)
	g.Service("unrouted", fixture.Use(keyAuthSetting("X-Service")), urls)
	g.On("/guarded", fixture.Use(
		keyAuthSetting("x-step"),
		fields{"caddy": "request_header X-Plan {http.auth.user.plan}\nrequest_header X-Constant yes"},
		fields{"caddy": `request_header Authorization "User {http.auth.user.id}"`},
	))

	for _, path := range []string{"/plain", "/steps", "/hook", "/unrouted"} {
		for _, name := range []string{"X-Listed", "X-Service", "X-Step", "X-Plan", "X_Cgi", "X.Php"} {
			expectUpstreamHeader(g, path, name, "", name+": root")
		}
		for _, name := range []string{"Authorization", "X-Constant", "X_Other"} {
			expectUpstreamHeader(g, path, name, "mine", name+": mine")
		}
	}
	expectUpstreamHeader(g, "/hook", "X-Seen", "nothing", "X-Step: root")
	expectUpstreamHeader(g, "/guarded", "X-Step", "ada", "X-Step: root", "X-API-Key: "+fixture.AdaKey)

	g.On("/guarded", fixture.Use(keyAuthSetting("X-Renamed")))
	expectUpstreamHeader(g, "/plain", "X-Step", "mine", "X-Step: mine")
}

func TestStandardHeadersStayWithClient(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/plain", nil)

	for _, name := range []string{"Accept-Language", "User-Agent", "X-Request-ID", "traceparent", "baggage"} {
		step := fields{"caddy": "request_header " + name + " {http.auth.user.id}"}
		g.On("/guarded", fixture.Use(keyAuthSetting("X-User"), step))
		expectUpstreamHeader(g, "/plain", name, "mine", name+": mine")
		expectUpstreamHeader(g, "/guarded", name, "ada", name+": mine", "X-API-Key: "+fixture.AdaKey)
	}
}

func TestHeadersFromClientCertificateAreReserved(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/plain", nil)
	g.On("/partners", fixture.Use(
		fields{"caddy": "request_header X-Subject {tls_client_subject}"},
		fields{"caddy": "request_header Client-Cert :{http.request.tls.client.certificate_der_base64}:"},
		fields{"caddy": "request_header X-Cipher {tls_cipher}"},
	))

	for name, want := range map[string]string{"X-Subject": "", "Client-Cert": "", "X-Cipher": "mine"} {
		expectUpstreamHeader(g, "/plain", name, want, name+": mine")
	}
}

func TestIdentityHeaderCarriesCredentialsOfAnotherRoute(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/names", fixture.Use(keyAuthSetting("X-Client")))
	g.On("/reads", fixture.Use(fixture.With("key-auth", fields{"key_header": "x-client"})))
	g.On("/skips", fixture.Use(fields{"key-auth": fields{"key_header": "x-client"}, "when": "method('POST')"}))

	expectUpstreamHeader(g, "/reads", "X-Client", "", "X-Client: "+fixture.AdaKey)
	expectUpstreamHeader(g, "/skips", "X-Client", "", "X-Client: root")
}

func TestIdentityHeadersOfTheSiteStay(t *testing.T) {
	t.Parallel()
	verifier := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("X-Forwarded-Uri"), "guest") {
			w.Header().Set("Remote-User", "bob")
		}
	}))
	t.Cleanup(verifier.Close)

	g := fixture.StartWithKey(t, siteWith(`
	forward_auth /asked/* `+verifier.URL+` {
		uri /
		copy_headers Remote-User>X-User
	}
	request_header X-Site shop-{path}
	request_header /set/* X-User kiosk
	request_header /stripped/set/* X-User kiosk
	request_header /added/* +X-User kiosk
	dgate_key_auth /keyed/* {
		header X-User id
	}
	route {
		handle /first/* {
			request_header X-Group first
		}
		handle {
			request_header X-Group second
		}
		uri strip_prefix /stripped
		uri strip_prefix /open
		`+thenProxy+`
	}`))
	g.On("/guarded", fixture.Use(keyAuthSetting("X-User"), keyAuthSetting("X-Site"), keyAuthSetting("X-Group")))
	g.On("/{part}/route /route", nil)

	// The second path has no route, and falls through.
	for _, page := range []string{"/route", "/site"} {
		expectUpstreamHeader(g, page, "X-Site", "shop-"+page, "X-Site: root")
		expectUpstreamHeader(g, "/first"+page, "X-Group", "first", "X-Group: second")
		expectUpstreamHeader(g, page, "X-Group", "second", "X-Group: first")

		for prefix, want := range map[string]string{
			"/asked": "bob", "/keyed": "ada", "/set": "kiosk", "/stripped/set": "kiosk", "/added": "kiosk",
		} {
			expectUpstreamHeader(g, prefix+page, "X-User", want, "X-User: root", "X-API-Key: "+fixture.AdaKey)
		}

		// The site sets the same values for other requests. The last path becomes one of theirs only after the matcher.
		for _, path := range []string{page, "/asked" + page + "?guest", "/open/set" + page} {
			for _, value := range []string{"bob", "ada", "kiosk", "{http.reverse_proxy.header.Remote-User}"} {
				expectUpstreamHeader(g, path, "X-User", "", "X-User: "+value)
			}
		}
	}
}

func TestOnlyTrustedProxiesForwardAddressAndPrefix(t *testing.T) {
	t.Parallel()
	direct := fixture.StartWithKey(t, siteWith(
		"request_header /site X-Real-IP 192.0.2.1\nrequest_header /site X-Forwarded-Prefix /shop\n"+thenProxy,
	))
	proxied := fixture.StartWithKey(t, behindProxies(""))
	direct.On("/route /site", nil)
	proxied.On("/route", nil)

	for line, isTrue := range map[string]bool{
		"X-Forwarded-Prefix: /shop":                    false,
		"X-Real-IP: 127.0.0.1":                         true,
		"X-Real-IP: 192.0.2.1":                         false,
		"X-Real-IP: 192.0.2.1, 127.0.0.1":              false,
		"X-Real-IP: ::ffff:127.0.0.1%,192.0.2.1":       false,
		"Forwarded: for=127.0.0.1;proto=http":          true,
		`Forwarded: For="127.0.0.1:4711"`:              true,
		`Forwarded: for="[::ffff:127.0.0.1]"`:          true,
		"Forwarded: for=192.0.2.1":                     false,
		"Forwarded: for=192.0.2.1, for=127.0.0.1":      false,
		"Forwarded: for=127.0.0.1;by=a, FOR=192.0.2.1": false,
		"Forwarded: host=admin.test":                   false,
	} {
		name, value, _ := strings.Cut(line, ": ")
		expectUpstreamHeader(proxied, "/route", name, value, line)
		if !isTrue {
			value = ""
		}
		expectUpstreamHeader(direct, "/route", name, value, line)
		expectUpstreamHeader(direct, "/unrouted", name, value, line)
	}

	expectUpstreamHeader(direct, "/route", "X-Real-IP", "", "X-Real-IP: 127.0.0.1", "X-Real-IP: 192.0.2.1")
	expectUpstreamHeader(direct, "/site", "X-Real-IP", "192.0.2.1", "X-Real-IP: 192.0.2.9")
	expectUpstreamHeader(direct, "/site", "X-Forwarded-Prefix", "/shop", "X-Forwarded-Prefix: /other")

	direct.On("/step", fixture.Use(fixture.With("headers", fields{"request_set": fields{"Forwarded": "for=_step"}})))
	expectUpstreamHeader(direct, "/step", "Forwarded", "for=_step", "Forwarded: for=192.0.2.9")
}
