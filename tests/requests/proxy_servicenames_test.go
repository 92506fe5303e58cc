package requests

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestServiceSubjectAltNames(t *testing.T) {
	t.Parallel()
	t.Run("HTTP1", func(t *testing.T) { testSubjectAltNames(t, "http/1.1") })
	t.Run("HTTP2", func(t *testing.T) { testSubjectAltNames(t, "h2", "http/1.1") })
}

func testSubjectAltNames(t *testing.T, protocols ...string) {
	const id = "spiffe://mesh.test/orders"
	ca, key := fixture.ClientAuthority(t, "mesh")
	stranger, _ := fixture.ClientAuthority(t, "stranger")
	uri, _ := url.Parse(id)
	leaf, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		NotBefore: ca.NotBefore, NotAfter: ca.NotAfter, DNSNames: []string{"*.mesh.test"}, URIs: []*url.URL{uri},
	}, ca, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	var reached sync.Map // by path
	sockets := harness.NewUpstream(t, "up", harness.HTTP)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reached.Store(r.URL.Path, true)
		if r.Header["Upgrade"] != nil {
			sockets.ServeHTTP(w, r)
			return
		}
		_, _ = io.WriteString(w, r.TLS.ServerName+" "+r.TLS.NegotiatedProtocol)
	}))

	up.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{leaf}, PrivateKey: key}},
		NextProtos:   protocols, ClientAuth: tls.RequireAnyClientCert,
	}
	up.Config.ErrorLog = log.New(io.Discard, "", 0)
	up.StartTLS()
	t.Cleanup(up.Close)

	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	g.Module("caller", caller)
	g.Service("plain", nil, sockets.URL)
	g.Put("secret", "client", fields{"data": pemOfPair(t, fixture.ClientCertificate(t, ca, key, "gateway"))})
	g.CLI("instance", "add", "pods", up.Listener.Addr().String())

	// Those that pass come first, and leave connections that the others must not use.
	for _, c := range []struct {
		name, sni, altName string
		root               *x509.Certificate
		passes             bool
	}{
		{"uri", "sni.test", id, ca, true},
		{"dns", "sni.test", "Orders.mesh.test", ca, true},
		{"prefix", "sni.test", id[:len(id)-1], ca, false},
		{"only-sni", "a.mesh.test", "mesh.test", ca, false},
		{"other-ca", "sni.test", id, stranger, false},
		{"system-ca", "sni.test", id, nil, false},
	} {
		config := fields{"server_name": c.sni}
		if c.root != nil {
			root := base64.StdEncoding.EncodeToString(c.root.Raw)
			config["ca"] = fields{"provider": "inline", "trusted_ca_certs": []string{root}}
		}

		proxy := fields{"transport": fields{"protocol": "http", "tls": config}}
		settings := fields{
			"subjectAltNames": []string{"unused.test", c.altName}, "instances": "pods", "clientCertificate": "client",
			"connectTimeout": "1m", "proxy": proxy,
		}

		g.Service(c.name, settings, "https://x")
		g.Route(c.name, c.name, "", nil)
		g.Route("call-"+c.name, "", "", fields{"modules": []string{"caller"}})
		g.Route("copy-"+c.name, "plain", "", fixture.Use(fixture.With("mirror", fields{"service": c.name})))
		g.Do(harness.Request{URL: "/copy-" + c.name + "/copied-" + c.name})

		for _, path := range []string{"/", "/call-"} {
			if res := g.Do(harness.Request{URL: path + c.name}); (res.Body == c.sni+" "+protocols[0]) != c.passes {
				t.Errorf("GET %s: want the body %q: %t, got %v", path+c.name, c.sni+" "+protocols[0], c.passes, res)
			}
		}

		if _, err := harness.Talk(g.Site+"/"+c.name, "hello"); (err == nil) != c.passes {
			t.Errorf("WebSocket to %s = %v, want success: %t", c.name, err, c.passes)
		}
		active := fields{"uri": "/check-" + c.name, "interval": "100ms", "timeout": "1m"}
		proxy["health_checks"] = fields{"active": active}
		g.Service("check-"+c.name, settings, "https://x")

		g.Eventually(func() error {
			_, copied := reached.Load("/copied-" + c.name)
			_, checked := reached.Load("/check-" + c.name)
			h := serviceHealth(g, "check-"+c.name).Upstreams
			switch {
			case copied != c.passes:
				return fmt.Errorf("%s: the mirrored request arrived: %t, want %t", c.name, copied, c.passes)
			case checked != c.passes:
				return fmt.Errorf("%s: a health check arrived: %t, want %t", c.name, checked, c.passes)
			case len(h) != 1:
				return fmt.Errorf("%s: health = %+v, want one upstream", c.name, h)
			case h[0].Healthy != c.passes:
				return fmt.Errorf("%s: health = %+v, want healthy: %t", c.name, h, c.passes)
			}
			return nil
		})
	}
	if !strings.Contains(g.Log(), "but subjectAltNames are") {
		t.Errorf("the log does not have the cause:\n%s", g.Log())
	}
}
