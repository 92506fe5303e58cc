package requests

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Only the service's own URLs get its credential, and no log has it.
func TestServiceCredential(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testServiceCredential)
}

func testServiceCredential(t *testing.T) {
	t.Parallel()
	up, foreign := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "foreign", harness.HTTP)
	for level, option := range map[string]string{"info": "", "debug": "debug\n"} {
		g := fixture.Start(t, harness.Replace(fixture.WithLimits("cpu 10s"), "grace_period", option+"grace_period"))
		settings := fields{"credential": fields{"secret": "key", "header": "x-api-key"}}
		forEachServiceKind(
			g,
			t,
			level+"-early",
			settings,
			[]string{up.URL},
			func(t *testing.T, g *fixture.Gateway, name string) {
				if res := g.Do(harness.Request{URL: "/" + name}); res.Status != http.StatusServiceUnavailable {
					t.Errorf("GET before the secret exists: want 503, got %s", res)
				}
				if res := g.Do(harness.Request{URL: "/call-" + name}); res.Body != "service "+name+
					": credential.secret: secret key does not exist" {
					t.Errorf(
						"fetch before the secret exists: want the error that secret key does not exist, got %s",
						res,
					)
				}
				if out := g.CLI("cluster", "status"); !strings.Contains(
					out, name+": credential.secret: secret key does not exist",
				) {
					t.Errorf("cluster status does not report the missing secret of service %s:\n%s", name, out)
				}
			},
		)

		forEachServiceKind(
			g,
			t,
			level,
			settings,
			[]string{up.URL},
			func(t *testing.T, g *fixture.Gateway, name string) {
				g.Route("script", name, `export const fetchUpstream = (ctx) => ctx.request().query.get("to")`, nil)
				for _, value := range []string{"planted-1", "planted-2"} {
					g.Put("secret", "key", fields{"data": value + "\n"})
					for path, want := range map[string]string{
						"/" + name:                  value,
						"/call-" + name:             value,
						"/script?to=" + up.URL:      value,
						"/script?to=" + foreign.URL: "own",
					} {
						if got := g.Echo(harness.Request{
							URL: path, Header: http.Header{"X-Api-Key": {"own"}},
						}).Headers["X-Api-Key"]; got != want {
							t.Errorf("%s: the upstream got %q, want %q", path, got, want)
						}
					}
				}

				if e := g.Echo(
					harness.Request{Method: http.MethodTrace, URL: "/" + name},
				); e.Headers["X-Api-Key"] != "" {
					t.Error("TRACE has the credential")
				}
				_, _ = harness.Get(g.Site + "/" + name + "?abort") // which logs the request
			},
		)

		if out := g.CLI("secret", "delete", "key"); !strings.Contains(out, "credential.secret of service") {
			t.Errorf("secret delete does not warn that a service's credential.secret uses it:\n%s", out)
		}
		if strings.Contains(g.Log(), "planted") {
			t.Errorf("the log has the credential:\n%s", g.Log())
		}
	}
}

// pemOfPair encodes a certificate with its key.
func pemOfPair(t *testing.T, cert *tls.Certificate) string {
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

func TestServiceClientCertificate(t *testing.T) {
	t.Parallel()
	ca, caKey := fixture.ClientAuthority(t, "clients")
	sockets := harness.NewUpstream(t, "up", harness.HTTP)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer token":
			w.WriteHeader(http.StatusUnauthorized)
		case r.Header["Upgrade"] != nil:
			sockets.ServeHTTP(w, r)
		default:
			_, _ = io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
		}
	}))

	up.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	up.TLS.ClientCAs.AddCert(ca)
	up.Config.ErrorLog = log.New(io.Discard, "", 0)
	up.StartTLS()
	t.Cleanup(up.Close)
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Put("secret", "token", fields{"data": "token"})

	settings := fields{
		"tlsSkipVerify":     true,
		"connectTimeout":    "1m",
		"clientCertificate": "client",
		"credential":        fields{"secret": "token"},
	}

	forEachServiceKind(g, t, "s", settings, []string{up.URL}, func(t *testing.T, g *fixture.Gateway, name string) {
		for _, subject := range []string{"first", "rotated"} {
			g.Put("secret", "client", fields{"data": pemOfPair(t, fixture.ClientCertificate(t, ca, caKey, subject))})
			for _, path := range []string{"/", "/call-"} {
				if res := g.Do(harness.Request{URL: path + name}); res.Body != subject {
					t.Errorf("GET %s: want the upstream to see the certificate %q, got %v", path+name, subject, res)
				}
			}
		}
		if _, err := harness.Talk(g.Site+"/"+name, "hello"); err != nil {
			t.Error(err)
		}
	})

	// A service without the certificate shares no connection with those that have it.
	g.Service(
		"bare", fields{"tlsSkipVerify": true, "connectTimeout": "1m", "credential": fields{"secret": "token"}}, up.URL,
	)

	g.Route("bare", "bare", "", nil)
	if res := g.Do(harness.Request{URL: "/bare"}); res.Status != http.StatusBadGateway {
		t.Errorf("GET through a service without the client certificate: want 502, got %s", res)
	}

	// Health checks fail with a certificate of another authority, and pass with the right one.
	settings["proxy"] = fields{
		"health_checks": fields{"active": fields{"uri": "/", "interval": "100ms", "timeout": "1m"}},
	}

	g.Service("checked", settings, up.URL)
	other, otherKey := fixture.ClientAuthority(t, "others")
	for i, cert := range []*tls.Certificate{fixture.ClientCertificate(t, other, otherKey, "stranger"), fixture.ClientCertificate(t, ca, caKey, "known")} {
		g.Put("secret", "client", fields{"data": pemOfPair(t, cert)})
		g.Eventually(func() error {
			if h := serviceHealth(g, "checked"); h.Upstreams[0].Healthy != (i == 1) {
				return fmt.Errorf("health with certificate %d = %+v, want healthy: %t", i, h, i == 1)
			}
			return nil
		})
	}

	mixed := fixture.ClientCertificate(t, ca, caKey, "mixed")
	mixed.PrivateKey = otherKey
	const problem = "clientCertificate: the secret client must have the private key of its first certificate"
	out := g.CLI("secret", "set", "client", "data="+pemOfPair(t, mixed))
	if !strings.Contains(out, "service s-plain: "+problem) {
		t.Errorf("secret set with a mismatched key: want the warning %q for s-plain, got:\n%s", problem, out)
	}
	if out := g.CLI("cluster", "status"); !strings.Contains(out, "service default/s-plain: "+problem) ||
		strings.Contains(out, "BEGIN") {
		t.Errorf("cluster status: want %q for s-plain and no PEM block, got:\n%s", problem, out)
	}

	if res := g.Do(harness.Request{URL: "/s-plain"}); res.Status != http.StatusServiceUnavailable {
		t.Errorf("GET with a mismatched private key: want 503, got %s", res)
	}
}

// A copy for a service is the request that the route would send there.
func TestMirrorToService(t *testing.T) {
	t.Parallel()
	seen := make(chan string, 10)
	describe := func(r *http.Request) string {
		body, _ := io.ReadAll(r.Body)
		r.Header.Del("X-Dgate-Mirror")
		r.Header.Del("X-Dgate-Route")
		return fmt.Sprint(r.Method, r.Host, r.RequestURI, r.Header, string(body))
	}

	staging := httptest.NewServer(
		http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen <- describe(r) }),
	)
	t.Cleanup(staging.Close)
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Put("secret", "live", fields{"data": "live"})
	g.Put("secret", "staging", fields{"data": "staging"})

	g.Service(
		"live",
		fields{"credential": fields{"secret": "live", "header": "X-Live"}},
		harness.NewUpstream(t, "live", harness.HTTP).URL+"/v1",
	)

	g.Module("hook", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Hook", "1") }`)
	forEachServiceKind(g, t, "staging", fields{
		"credential": fields{"secret": "staging"},
	}, []string{staging.URL + "/v2?s=1"}, func(t *testing.T, g *fixture.Gateway, name string) {
		g.Route("direct", name, "", fields{"modules": []string{"hook"}})
		g.Route("copied", "live", "", fields{
			"modules": []string{"hook"}, "use": []fields{{"mirror": fields{"service": name}}},
		})

		for method, body := range map[string]string{http.MethodGet: "", http.MethodPost: "order"} {
			send := func(route string) string {
				g.Do(harness.Request{
					Method: method,
					URL:    route + "/a%2Fb?q=1",
					Body:   strings.NewReader(body),
					Header: http.Header{"X-Forwarded-For": {"192.0.2.1"}},
				})
				return <-seen
			}

			if want, got := send("/direct"), send("/copied"); got != want || !strings.Contains(got, "Bearer staging") {
				t.Errorf("the copy is\n%s\nwant Bearer staging, and the same as the route sends:\n%s", got, want)
			}
		}
	})

	missing := []fields{{"mirror": fields{"service": "nowhere"}}}
	if err := g.TryPut("route", "wrong", fields{
		"paths": []string{"/wrong"}, "methods": []string{"GET"}, "service": "live", "use": missing,
	}); err == nil || !strings.Contains(err.Error(), "nowhere") {
		t.Errorf("storing a route that mirrors to the missing service nowhere = %v, want an error that names it", err)
	}
	out := g.CLI("service", "set", "live", `use:=[{"mirror": {"service": "nowhere"}}]`)
	if !strings.Contains(out, "use[0].mirror.service: service nowhere does not exist") {
		t.Errorf("service set does not warn that the mirror's service nowhere is missing:\n%s", out)
	}
}

// A rehearsal reports a changed credential, and shows neither value.
func TestRehearsalOfCredential(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, "")
	for _, name := range []string{"old", "new"} {
		g.Put("secret", name, fields{"data": "planted-" + name})
	}

	g.Service("up", fields{"credential": fields{"secret": "old"}}, up.URL)
	g.Route("orders", "up", "", nil)
	r := g.Rehearsed(
		fixture.Operation{
			Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL}, "credential": fields{"secret": "new"}},
		},
		"orders",
	)

	report := fmt.Sprintf("%+v", r)
	if strings.Contains(report, "planted") {
		t.Errorf("the rehearsal's report shows a secret's value: %s", report)
	}
	if len(r.Findings) != 1 {
		t.Fatalf("the rehearsal has %d findings, want 1: %s", len(r.Findings), report)
	}
	if parts := r.Findings[0].Parts; parts != "service credential" {
		t.Errorf("the rehearsal found a change of %q, want service credential: %s", parts, report)
	}
}

// check names a missing secret and a wrong certificate, without a server.
func TestCheckOfServiceSecrets(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	fixture.WriteFile(t, c, "s.yaml", `secrets: [{name: client, data: planted}]
services: [{name: s, urls: ["https://a.test"], credential: {secret: key}, clientCertificate: client}]`)
	out, err := c.Command(t.Context(), "caddy", "dgate", "check", "s.yaml").CombinedOutput()

	for _, want := range []string{
		"credential.secret: secret key does not exist", "clientCertificate: the secret client must be PEM",
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("no %q in: %s (%v)", want, out, err)
		}
	}
}
