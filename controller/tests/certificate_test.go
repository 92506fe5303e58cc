package tests

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"
)

const automatic = "Caddy Local Authority - ECC Intermediate"

// certificate creates a Secret with a self-signed certificate, whose issuer is the Secret's key.
func (f *fixture) certificate(key string, names ...string) {
	public, private, err := ed25519.GenerateKey(nil)
	f.check(err)
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: key},
		DNSNames: names,
		NotAfter: time.Now().AddDate(1, 0, 0),
	}

	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	f.check(err)
	der, err := x509.MarshalPKCS8PrivateKey(private)
	f.check(err)
	f.secret(
		key, "tls.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		"tls.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	)
}

// wantIssuer checks the certificate of a host. "" means that the handshake fails.
func (f *fixture) wantIssuer(host, want string) {
	f.Helper()
	got := ""
	if _, resp := f.send("GET https://" + host + "/"); resp != nil {
		got = resp.TLS.PeerCertificates[0].Issuer.CommonName
	}
	if got != want {
		f.Errorf("%s has a certificate from %q, want %q", host, got, want)
	}
}

func tlsListener(name string, port int, host, secret string) string {
	return fmt.Sprintf(
		"{name: %s, port: %d, protocol: HTTPS, hostname: %q, tls: {certificateRefs: [{%s}]}, %s}, ",
		name, port, host, secret, fromAll,
	)
}

func TestListenerCertificates(t *testing.T) {
	f := start(t)
	f.certificate("edge/wide", "*.shop.test")
	f.certificate("edge/narrow", "*.shop.test")
	f.certificate("web/own", "*.shop.test")
	main := f.gateway("edge/main", "listeners: ["+tlsListener("wide", 443, "*.shop.test", "name: absent}, {name: wide")+
		tlsListener("narrow", 443, "a.shop.test", "name: narrow")+
		tlsListener("foreign", 443, "b.shop.test", "namespace: web, name: own")+"]")

	f.gateway("web/other", "listeners: ["+tlsListener("same", 444, "a.shop.test", "name: own")+"]")
	f.route("shop/r", to("a"))
	f.sync()
	f.wantIssuer("a.shop.test", "edge/narrow")
	f.wantIssuer("x.shop.test", "edge/wide")
	f.wantIssuer("a.shop.test:444", "web/own")
	f.wantIssuer("b.shop.test", "edge/wide")
	f.wantProblem(main, "Secret web/own needs a ReferenceGrant")
	f.want("GET https://b.shop.test/", "404") // the wider listener must not serve it
	f.want("GET https://x.shop.test/", "shop/a", "Host", "y.shop.test")
	f.want("GET https://x.shop.test/", "421", "Host", "a.shop.test")
	f.want("GET https://x.shop.test/", "404", "Host", "unknown.test")
	if len(f.out.Warnings) > 0 {
		t.Errorf("got warnings: %v", f.out.Warnings)
	}
}

func TestAutomaticAndIngressCertificates(t *testing.T) {
	f := start(t)
	f.gateway("edge/main", "listeners: ["+httpListener+", "+httpsListener+"]")
	f.put("HTTPRoute", "shop/r", `spec: {parentRefs: [{namespace: edge, name: main, sectionName: https}],
  hostnames: [route.shop.test], rules: [{`+to("a")+"}]}")
	f.certificate("web/tls", "*.shop.test")
	var rules strings.Builder
	for _, host := range []string{"own", "auto", "plain", "route"} {
		rules.WriteString(ingressRule(host+".shop.test", "Prefix", "/site", "site"))
	}

	ingress := f.ingress("web/i", "rules: ["+rules.String()+`],
  tls: [{hosts: [own.shop.test, route.shop.test], secretName: tls}, {hosts: [auto.shop.test]}]`)
	f.sync()
	for host, want := range map[string]string{"route": automatic, "own": "web/tls", "auto": automatic, "plain": ""} {
		f.wantIssuer(host+".shop.test", want)
	}

	f.want("GET https://route.shop.test/", "shop/a")
	f.want("GET http://route.shop.test/", "404", "X-Forwarded-Proto", "https")
	want := "[tls[0]: route.shop.test keeps the certificate that HTTPRoute shop/r gives it]"
	if got := fmt.Sprint(f.out.Statuses[ingress].Warnings); got != want {
		t.Errorf("got warnings %s, want %s", got, want)
	}

	f.certificate("shop/tls", "route.shop.test")
	f.ingress("shop/i", "tls: [{secretName: tls}], rules: ["+ingressRule("route.shop.test", "Prefix", "/b", "b")+"]")
	f.sync()
	f.wantIssuer("route.shop.test", "shop/tls")
}
