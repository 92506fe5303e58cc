package node

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/quic-go/quic-go/http3"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const portSites = `
https://:{$SITE_PORT}, https://:{$SECOND_PORT} {
	tls {
		on_demand
		issuer internal
		get_certificate dgate
	}
	dgate {
		by_port
	}
}
`

// startPorts starts one Caddy, and returns its ordinary HTTPS site and two ports with by_port.
func startPorts(t *testing.T) (plain, a, b *https) {
	t.Helper()
	c := harness.New(t, httpsOptions+httpsSite+portSites)
	_, second, _ := net.SplitHostPort(c.Raft) // unused without a cluster
	c.Setenv("SECOND_PORT", second)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	at := func(port string) *https {
		view := harness.New(t, "") // never started
		view.Admin = c.Admin
		view.Setenv("HTTPS_PORT", port)
		return &https{view, t}
	}
	return &https{c, t}, at(c.Env()["SITE_PORT"]), at(second)
}

// putPortDomain stores a domain for the port of h, which must cause no warning.
func (h *https) putPortDomain(path, pattern string, f fields) {
	h.t.Helper()
	f["patterns"], f["ports"] = []string{pattern}, []json.Number{json.Number(h.Env()["HTTPS_PORT"])}
	h.put("domain/"+path+"?strict=true&ignore=certificate-dates", string(encodeJSON(f)))
}

func (h *https) checkNamespace(host, namespace string) {
	h.t.Helper()
	if _, body, err := h.get(nil, host); err != nil || !strings.Contains(body, `"namespace":"`+namespace+`"`) {
		h.t.Errorf("%s: got %q, %v; want namespace %s", host, body, err, namespace)
	}
}

func TestByPortCertificates(t *testing.T) {
	t.Parallel()
	plain, a, b := startPorts(t)
	plain.putEchoRoute("default")
	cert, key := resourcetest.Certificate(t, "same.test", "mixed.test")
	plain.putDomain("own", fields{"patterns": []string{"same.test", "mixed.test"}, "cert": cert, "key": key})
	plain.putDomain("auto", fields{"patterns": []string{"plain.test"}})
	plain.checkCertificate("plain.test", "issued")
	a.checkCertificate("plain.test", "") // although it is cached

	open := func(h *https, namespace string, names ...string) string {
		h.putEchoRoute(namespace)
		cert, key := resourcetest.Certificate(t, names...)
		h.putPortDomain(namespace+"/all", "*", fields{"tls": "off"})
		h.putPortDomain(namespace+"/own", "*", fields{"tls": "off", "cert": cert, "key": key, "defaultCert": true})
		h.putPortDomain(namespace+"/exact", names[0], fields{"tls": "off", "cert": cert, "key": key, "priority": 1})
		return cert
	}

	ofA, ofB := open(a, "a", "same.test", "mixed.test", "plain.test"), open(b, "b", "same.test")
	b.putPortDomain("b/mixed", "mixed.test", fields{})
	b.putPortDomain("b/only", "only.test", fields{})
	for name, wants := range map[string][3]string{
		"":           {"", ofA, ofB},
		"same.test":  {cert, ofA, ofB},
		"mixed.test": {cert, ofA, "issued"},
		"plain.test": {"issued", ofA, ofB},
		"only.test":  {"", ofA, "issued"},
	} {
		var wg sync.WaitGroup
		for i := range 24 {
			wg.Go(func() {
				for range 4 {
					[]*https{plain, a, b}[i%3].checkCertificate(name, wants[i%3])
				}
			})
		}
		wg.Wait()
	}

	if s := b.domainStatus("b/mixed"); len(s.Warnings) > 0 || s.Names[0].Source != "issued" {
		t.Errorf("status of b/mixed = %+v, want an issued certificate and no warnings", s)
	}
	plain.checkNamespace("same.test", "default")
	a.checkNamespace("same.test", "a")
	b.checkNamespace("same.test", "b")

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ofB))
	quic := &http3.Transport{TLSClientConfig: &tls.Config{ServerName: "same.test", RootCAs: roots}}
	defer quic.Close() //nolint:errcheck // the test is over
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+b.address(), nil)
	if res, err := quic.RoundTrip(req); err != nil {
		t.Errorf("GET over HTTP/3, trusting only the certificate of b: %v", err)
	} else if err := res.Body.Close(); err != nil {
		t.Errorf("close the HTTP/3 response: %v", err)
	} else if res.StatusCode != http.StatusOK {
		t.Errorf("GET over HTTP/3 = %v, want 200", res)
	}

	b.remove("domain/b/mixed")
	b.checkCertificate("mixed.test", ofB)
	plain.checkCertificate("mixed.test", cert)
	plain.checkNamespace("mixed.test", "default")
	plain.remove("domain/default/own")
	a.checkNamespace("same.test", "a") // no 421
}

func TestByPortRouting(t *testing.T) {
	t.Parallel()
	options := harness.Replace(httpsOptions, "dgate {", "dgate {\ndefault_namespace off")
	h := &https{harness.Start(t, options+"http:// {\ndgate {\nby_port\n}\n}\nhttp://:{$SITE_PORT} {\ndgate\n}\n"), t}
	port := h.Env()["HTTP_PORT"]

	expect := func(url string, status int, text string) {
		t.Helper()
		a, err := harness.Get(url)
		switch {
		case err != nil:
			t.Errorf("GET %s: %v, want status %d", url, err, status)
		case a.Status != status:
			t.Errorf("GET %s = %s, want status %d", url, a, status)
		case !strings.Contains(a.Body, text):
			t.Errorf("GET %s = %s, want %s in the body", url, a, text)
		}
	}

	expect(h.Admin+"/dgate/api/v1/namespace?index=1", 200, "")
	h.putEchoRoute("only")
	h.remove("namespace/default")
	expect("http://127.0.0.1:"+port, 404, "")
	h.putEchoRoute("gw")
	const domain = `{"patterns": ["*"], "ports": [%s]}`
	h.put("domain/gw/all", fmt.Sprintf(domain, port+","+h.Env()["SITE_PORT"]))
	expect("http://127.0.0.1:"+port, 200, `"gw"`)
	expect(h.Site, 200, `"only"`)

	out, err := h.Command(t.Context(), "dgate-cli", "explain", "GET", "http://x.test:"+port).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "its domain all matches") {
		t.Errorf("explain = %s, %v; want it to say that the domain all matches", out, err)
	}
	for range 2 { // The table does not contain consumers, and the second write changes nothing.
		h.put("consumer/gw/c", `{}`)
		a, err := harness.Get(h.Admin + "/dgate/api/v1/namespace")
		if err != nil {
			t.Fatal(err)
		}
		expect(h.Admin+"/dgate/api/v1/namespace?index="+a.Header.Get("X-DGate-Index"), 200, "")
	}

	for _, ports := range []string{"0", "65536", "1,1"} {
		err := fixture.PutServed(h.Caddy, "domain/gw/bad", fmt.Sprintf(domain, ports))
		if err == nil || !strings.Contains(err.Error(), "ports[") {
			t.Errorf("ports %s: %v", ports, err)
		}
	}
}
