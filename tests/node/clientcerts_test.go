package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quic-go/quic-go/http3"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/acme"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const clientCertificateSites = `
https:// {
	tls {
		on_demand
		issuer internal
	}
	route {
		dgate_admin /dgate/*
		dgate {
			client_certificates
			fallthrough
		}
		respond "fell through"
	}
}
https://blog.partners.test {
	tls {
		on_demand
		issuer internal
	}
	respond blog
}
http://:{$SITE_PORT} {
	route {
		dgate {
			namespace partners
			fallthrough
		}
		respond "fell through"
	}
}
`

const (
	partnerHost = "api.partners.test"
	noHandshake = "no response"
)

// tlsClient has its own connections and session tickets, all for one server name.
type tlsClient struct {
	http.Client
	t     *testing.T
	url   string
	asked atomic.Int64 // how many handshakes have asked for a certificate
}

func newTLSClient(t *testing.T, h *https, protocol, serverName string, cert *tls.Certificate) *tlsClient {
	c := &tlsClient{t: t, url: "https://127.0.0.1:" + h.Env()["HTTPS_PORT"]}
	config := &tls.Config{
		InsecureSkipVerify: true,
		ServerName:         serverName,
		ClientSessionCache: tls.NewLRUClientSessionCache(1),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c.asked.Add(1)
			return cert, nil
		},
	}
	if protocol == "tls1.2" {
		config.MaxVersion = tls.VersionTLS12
	}

	c.Transport = &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: protocol == "h2"}
	if protocol == "h3" {
		transport := &http3.Transport{TLSClientConfig: config}
		t.Cleanup(func() { transport.Close() })
		c.Transport = transport
	}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// want requests a host with an optional path, and checks the start of the status and body.
func (c *tlsClient) want(what, target, want string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), harness.Patience)
	defer cancel()
	host, path, _ := strings.Cut(target, "/")
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, c.url+"/"+path, nil)
	req.Host = host

	res, err := c.Do(req)
	got := fmt.Sprint(noHandshake, ": ", err)
	if err == nil {
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		got = fmt.Sprintf("%d %s", res.StatusCode, body)
	}
	if !strings.HasPrefix(got, want) {
		c.t.Errorf("%s, GET %s: got %.200q, want %q", what, target, got, want)
	}
}

// newPartner returns a CA in PEM, and a client certificate from it.
func newPartner(t *testing.T, name string) (string, *tls.Certificate) {
	ca, key := fixture.ClientAuthority(t, name+" CA")
	return string(fixture.PEM(ca)), fixture.ClientCertificate(t, ca, key, name)
}

func TestDomainsRequireClientCertificates(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+clientCertificateSites)
	adaCA, ada := newPartner(t, "ada")
	zetaCA, zeta := newPartner(t, "zeta")
	none := new(tls.Certificate)

	const module = `export const requestHandler = (ctx) => new Response(ctx.request().tls?.client?.subject ?? "nobody")`
	h.put("namespace/partners", `{}`)
	h.put("module/partners/m", string(encodeJSON(fields{"payload": []byte(module)})))
	h.put("route/partners/r", `{"paths": ["/"], "modules": ["m"]}`)
	h.putDomain("open", fields{"patterns": []string{"open.test"}})
	h.putDomain("zeta", fields{"patterns": []string{"zeta.test"}, "clientCA": zetaCA})
	domain := func(ca, mode string) fields {
		return fields{
			"name": "d", "namespace": "partners", "patterns": []string{"*.partners.test"}, "tls": "each",
			"clientCA": ca, "clientAuth": mode,
		}
	}
	set := func(ca, mode string) { h.put("domain/partners/d", string(encodeJSON(domain(ca, mode)))) }

	for _, protocol := range []string{"tls1.2", "h1", "h2", "h3"} {
		t.Run(protocol, func(t *testing.T) {
			to := func(name string, cert *tls.Certificate) *tlsClient { return newTLSClient(t, h, protocol, name, cert) }

			set("", "")
			early, resuming := to(partnerHost, ada), to(partnerHost, none)
			early.want("without clientCA", partnerHost, "200 nobody")
			resuming.want("without clientCA", partnerHost, "200 nobody")

			set(adaCA, "")
			early.want("an older connection", partnerHost, "421")
			resuming.CloseIdleConnections()
			resuming.want("an older session ticket", partnerHost, noHandshake)
			to(partnerHost, zeta).want("another CA", partnerHost, noHandshake)
			to("zeta.test", zeta).want("another domain's handshake", partnerHost, "421")
			to("open.test", ada).want("an open host's handshake", "API.partners.test.:1/unrouted", "421")

			partner := to(partnerHost, ada)
			partner.want("a valid certificate", partnerHost, "200 CN=ada")
			partner.want("a valid certificate", "eu.partners.test/unrouted", "200 fell through")
			partner.want("a valid certificate", partnerHost+"/dgate/api/v1/route", "401")

			for _, host := range []string{"open.test", "blog.partners.test"} {
				bystander := to(host, ada)
				bystander.want("another host", host, "200")
				if bystander.asked.Load() > 0 {
					t.Errorf("%s has asked for a certificate, but should not", host)
				}
			}

			set(adaCA+zetaCA, "")
			partner.want("an added CA", partnerHost, "200 CN=ada")
			to(partnerHost, zeta).want("an added CA", partnerHost, "200 CN=zeta")
			set(zetaCA, "")
			partner.want("a removed CA", partnerHost, "421")

			set(adaCA, "optional")
			to(partnerHost, none).want("optional, without a certificate", partnerHost, "200 nobody")
			to(partnerHost, zeta).want("optional, another CA", partnerHost, noHandshake)
			to("open.test", ada).want("optional, an open host's handshake", partnerHost, "421")
			set(adaCA, "insecure")
			to(partnerHost, zeta).want("insecure, another CA", partnerHost, "200 nobody")
			to(partnerHost, ada).want("insecure, a valid certificate", partnerHost, "200 CN=ada")
		})
	}

	set(adaCA, "")
	t.Run("plain HTTP is refused", func(t *testing.T) {
		c := &tlsClient{t: t, url: h.Site}
		for _, target := range []string{partnerHost, partnerHost + "/unrouted", "open.test", "unknown.test"} {
			c.want("a site with a fixed namespace", target, "403")
		}
	})

	t.Run("an empty file does not remove the CAs", func(t *testing.T) {
		g := &fixture.Gateway{Caddy: h.Caddy, T: t}
		fixture.WriteFile(t, h.Caddy, "empty.pem", "")
		g.ExpectCLIError("empty.pem is empty", "domain", "set", "d", "-n", "partners", "clientCA@=empty.pem")
		newTLSClient(t, h, "h2", partnerHost, none).want("no certificate", partnerHost, noHandshake)
	})

	t.Run("a candidate cannot change the CAs", func(t *testing.T) {
		g := &fixture.Gateway{Caddy: h.Caddy, T: t}
		fixture.WriteFile(t, h.Caddy, "d.json", string(encodeJSON(fields{"domains": []fields{domain(zetaCA, "")}})))
		g.ExpectCLIError("cannot test a change to client certificates", "apply", "-f", "d.json", "--canary", "5%")
	})

	t.Run("a rehearsal sees the certificate", func(t *testing.T) {
		g := &fixture.Gateway{Caddy: h.Caddy, T: t}
		changed := harness.Replace(module, "subject", "issuer")
		report := g.Try("rehearse=1h", fixture.Operation{
			Kind: "module", Put: fields{"name": "m", "namespace": "partners", "payload": []byte(changed)},
		})
		newTLSClient(t, h, "h2", partnerHost, ada).want("a valid certificate", partnerHost, "200 CN=ada")
		g.AwaitReport(report.ID, func(r *candidate.Report) bool { return r.Changed == 1 })
		g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/candidate?id=" + report.ID})
	})

	t.Run("a canary cannot open the host", func(t *testing.T) {
		g := &fixture.Gateway{Caddy: h.Caddy, T: t}
		g.Try("canary=100%25", fixture.Operation{
			Kind: "domain",
			Put:  fields{"name": "open", "namespace": "partners", "patterns": []string{partnerHost}, "priority": 1},
		})
		newTLSClient(t, h, "h2", "open.test", none).want("no certificate", partnerHost, "421")
	})
}

func TestClientCAFailsClosedWithoutTheSitesOption(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	g := &fixture.Gateway{Caddy: h.Caddy, T: t}
	ca, cert := newPartner(t, "ada")

	output := g.CLI("domain", "create", "d", "patterns="+partnerHost, "clientCA="+ca, "--admin", g.Admin)
	g.WantText("storing the domain", output, "add client_certificates")
	newTLSClient(t, h, "h2", partnerHost, cert).want("a client that is not asked", partnerHost, "421")
}

func TestClientCertificatesBesideClientAuthNeedStrictSNI(t *testing.T) {
	t.Parallel()
	const staffSite = `
https://staff.test {
	tls internal {
		client_auth {
			mode require
		}
	}
}
`
	options := harness.Replace(httpsOptions, "grace_period 2s", "servers {\nstrict_sni_host insecure_off\n}")
	c := harness.New(t, options+clientCertificateSites+staffSite)

	out, err := c.Command(t.Context(), "caddy", "validate", "--config", c.Caddyfile).CombinedOutput()
	if want := "remove strict_sni_host insecure_off"; err == nil || !strings.Contains(string(out), want) {
		t.Errorf("caddy validate: got %v and %s, want an error with %q", err, out, want)
	}
}

func TestACMEWorksWithClientCertificates(t *testing.T) {
	t.Parallel()
	ca, cert := newPartner(t, "ada")
	for _, option := range []string{"disable_http_challenge", "disable_tlsalpn_challenge"} {
		t.Run(option, func(t *testing.T) {
			c := startACME(t, 1, acme.Options{}, option)
			h := c.all[0]
			h.putDomain("d", fields{"patterns": []string{partnerHost}, "clientCA": ca})

			client := newTLSClient(t, h, "h2", partnerHost, cert)
			client.url = "https://" + h.Env()["BIND"] + ":" + h.Env()["HTTPS_PORT"]
			client.want("the first handshake", partnerHost, "200")
		})
	}
}
