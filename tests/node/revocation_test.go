package node

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// opensslFiles makes a CA, the clients lost and kept, and lists before and after the revocation of lost. The second
// list is outdated.
const opensslFiles = `
new() { name=$1; shift; openssl req -x509 -newkey ed25519 -nodes -keyout $name.key -out $name.pem "$@"; }
ca() { openssl ca -config ca.cnf -cert ca.pem -keyfile ca.key "$@"; }

new ca -subj /CN=partners
new other -subj /CN=partners
new lost -subj /DC=corp/CN=Users/CN=acme -CA ca.pem -CAkey ca.key -set_serial 0x0A1B
new kept -subj /DC=corp/CN=Contractors/CN=acme -CA ca.pem -CAkey ca.key
openssl crl2pkcs7 -nocrl -certfile ca.pem -out ca.p7b

touch index
printf '[ca]\ndefault_ca=x\n[x]\ndatabase=index\ndefault_md=default\n' >ca.cnf
ca -gencrl -crldays 1 -out version1.crl

echo 01 >number
printf 'crlnumber=number\n[indirect]\nissuingDistributionPoint=@scope\n[scope]\nindirectCRL=TRUE\n' >>ca.cnf
ca -gencrl -crldays 1 -crlexts indirect -out indirect.crl
ca -gencrl -crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z -out before.crl
ca -revoke lost.pem
ca -gencrl -crl_lastupdate 20210101000000Z -crl_nextupdate 20210102000000Z -out after.crl
openssl crl -in after.crl -outform DER -out after.der
touch empty.crl
`

const easyRSAFiles = `
make-cadir easy
cd easy
export EASYRSA_BATCH=1 EASYRSA_ALGO=ec
./easyrsa init-pki
./easyrsa build-ca nopass
for name in lost kept; do
	./easyrsa build-client-full $name nopass
	cp pki/issued/$name.crt ../$name.pem
	cp pki/private/$name.key ..
done
./easyrsa revoke lost
./easyrsa gen-crl
cp pki/ca.crt ../ca.pem
cp pki/crl.pem ..
`

// partnerGateway has the domain d, whose route responds with the client's subjectDN.
type partnerGateway struct {
	*fixture.Gateway
	https *https
}

// startPartnerGateway starts Caddy, and runs a script that makes ca.pem and other files in its directory.
func startPartnerGateway(t *testing.T, caddyfile, script string) *partnerGateway {
	h := startHTTPS(t, caddyfile)
	g := &partnerGateway{Gateway: &fixture.Gateway{Caddy: h.Caddy, T: t}, https: h}
	g.runScript(script)

	const module = `export const requestHandler = (ctx) =>
		new Response(ctx.request().tls.client?.subjectDN ?? "nobody")`
	h.put("module/default/m", string(encodeJSON(fields{"payload": []byte(module)})))
	g.CLI("domain", "create", "d", "patterns="+partnerHost, "clientCA@=ca.pem")
	return g
}

func (g *partnerGateway) runScript(script string) {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = g.Dir
	if output, err := cmd.CombinedOutput(); err != nil {
		g.T.Fatalf("making the certificates: %v\n%s", err, output)
	}
}

// clientOf returns a client with the certificate of the files name.pem and name.key.
func (g *partnerGateway) clientOf(t *testing.T, name, protocol, serverName string) *tlsClient {
	cert, err := tls.LoadX509KeyPair(filepath.Join(g.Dir, name+".pem"), filepath.Join(g.Dir, name+".key"))
	if err != nil {
		t.Fatal(err)
	}
	return newTLSClient(t, g.https, protocol, serverName, &cert)
}

func (g *partnerGateway) set(values ...string) string {
	return g.CLI(append([]string{"domain", "set", "d"}, values...)...)
}

// writeDomain writes d.yaml, in which the domain has the given files.
func (g *partnerGateway) writeDomain(ca, crl string) {
	const format = `{domains: [{name: d, patterns: [%s], clientCA: "{file.%s}", clientCRL: "{file.%s}"}]}`
	fixture.WriteFile(g.T, g.Caddy, "d.yaml", fmt.Sprintf(format, partnerHost, ca, crl))
}

func TestRevocationWithOpenSSL(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := startPartnerGateway(t, httpsOptions+clientCertificateSites, opensslFiles)
	const lostUser, keptUser = "200 CN=acme,CN=Users,DC=corp", "200 CN=acme,CN=Contractors,DC=corp"

	// An HTTP/3 client tries again if its connection closes before the request is sent, so the number varies.
	var refusals int64
	for _, protocol := range []string{"tls1.2", "h2", "h3"} {
		for mode, want := range map[string][2]string{
			"required": {"421", noHandshake},
			"optional": {"421", noHandshake},
			"insecure": {"200 nobody", "200 nobody"},
		} {
			t.Run(protocol+"/"+mode, func(t *testing.T) {
				g.set("clientAuth="+mode, "clientCRL@=before.crl")
				lost := g.clientOf(t, "lost", protocol, partnerHost)
				kept := g.clientOf(t, "kept", protocol, partnerHost)
				lost.want("before the revocation", partnerHost, lostUser)
				kept.want("before the revocation", partnerHost, keptUser)

				g.set("clientCRL@=after.der")
				lost.want("an open connection", partnerHost, want[0])
				returning := g.clientOf(t, "lost", protocol, partnerHost)
				returning.want("a new connection", partnerHost, want[1])
				kept.want("a bystander", partnerHost, keptUser)
				if want[1] == noHandshake {
					refusals += returning.asked.Load()
				}
			})
		}
	}

	t.Run("the refusals and the list are reported", func(t *testing.T) {
		count := strconv.FormatInt(refusals, 10)
		g.WantText("domain status", g.CLI("domain", "status", "d", "-o", "table"),
			"reason=revoked subject=CN=acme,CN=Users,DC=corp issuer=CN=partners serial=a1b count="+count,
			"nextUpdate=2021-01-02T00:00:00Z revoked=1",
		)
		g.Shows(t, "/metrics",
			`dgate_domain_handshakes_refused_total{domain="d",namespace="default",reason="revoked"} `+count,
		)
		g.WantText("the metrics", g.Page(t, "/metrics"), `issuer="CN=partners",namespace="default"} 1.6095456e+09`)
	})

	t.Run("plans", func(t *testing.T) {
		g.set("clientAuth=", "clientCRL=")
		g.writeDomain("ca.pem", "before.crl")
		g.CLI("apply", "-f", "d.yaml")
		g.writeDomain("ca.pem", "after.der")
		g.ExpectCLIError("cannot test a change to client certificates", "apply", "-f", "d.yaml", "--canary", "5%")

		plan := g.CLI("apply", "-f", "d.yaml", "--dry-run", "--strict", "--ignore", "first-domain")
		g.WantText("a revocation", plan, "+ list of CN=partners, 1 revoked", "+ revoked serial a1b of CN=partners")

		g.CLI("apply", "-f", "d.yaml")
		g.writeDomain("ca.pem}{file.other.pem", "before.crl")
		g.WantText("an older list", g.CLI("apply", "-f", "d.yaml", "--dry-run"),
			"[revocation-undone]", "- revoked serial a1b", "+ CN=partners, valid from",
		)
	})

	t.Run("no file undoes a list that was set by hand", func(t *testing.T) {
		g.set("clientCRL=")
		g.writeDomain("ca.pem", "before.crl")
		g.CLI("apply", "-f", "d.yaml")
		g.CLI("backup", "-o", "before.backup")
		g.set("clientCRL@=after.crl")

		g.WantText("the files", g.CLI("apply", "-f", "d.yaml", "--strict"), "stays revoked: domain default/d")
		g.WantText("the restore", g.CLI("restore", "--yes", "before.backup"), "stays revoked", "domain default/d")
		g.clientOf(t, "lost", "h2", partnerHost).want("after both", partnerHost, noHandshake)
	})

	t.Run("unusable files are refused", func(t *testing.T) {
		for _, tt := range []struct{ ca, crl, want string }{
			{ca: "ca.pem", crl: "version1.crl", want: "set crlnumber"},
			{ca: "ca.pem", crl: "indirect.crl", want: "indirect CRL"},
			{ca: "ca.pem", crl: "empty.crl", want: "empty.crl is empty"},
			{ca: "ca.pem", crl: "ca.pem", want: "must contain only revocation lists"},
			{ca: "other.pem", crl: "after.crl", want: "CN=partners in clientCA has not signed it"},
			{ca: "kept.pem", crl: "after.crl", want: "its issuer CN=partners is not in clientCA"},
			{ca: "ca.p7b", crl: "after.crl", want: "openssl pkcs7 -print_certs"},
			{ca: "after.crl", crl: "after.crl", want: "belongs in clientCRL"},
		} {
			g.writeDomain(tt.ca, tt.crl)
			g.ExpectCLIError(tt.want, "apply", "-f", "d.yaml")
			g.ExpectCLIError(tt.want, "domain", "set", "d", "clientCA@="+tt.ca, "clientCRL@="+tt.crl)
		}
		g.ExpectCLIError("clientCRL needs clientCA", "domain", "set", "d", "clientCA=")
	})

	t.Run("check needs neither file", func(t *testing.T) {
		for _, files := range [][2]string{{"absent.pem", "after.der"}, {"ca.pem", "absent.crl"}} {
			g.writeDomain(files[0], files[1])
			out, err := g.Command(t.Context(), "caddy", "dgate", "check", "-f", "d.yaml").CombinedOutput()
			if err != nil {
				t.Errorf("check with %s: got %v and %s, want success", files, err, out)
			}
		}
	})

	t.Run("mixed encodings are refused", func(t *testing.T) {
		ca, err := os.ReadFile(filepath.Join(g.Dir, "ca.pem"))
		if err != nil {
			t.Fatal(err)
		}
		narrow := string(ca)
		wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(narrow)

		g.writeDomain("mixed.pem", "after.crl")
		for _, mixed := range []string{narrow + wide, narrow + "\n" + wide, "\xff\xfe" + wide + narrow, wide + narrow} {
			fixture.WriteFile(t, g.Caddy, "mixed.pem", mixed)
			g.ExpectCLIError("mixes UTF-8 and UTF-16", "apply", "-f", "d.yaml")

			encoded := base64.StdEncoding.EncodeToString([]byte(mixed))
			g.ExpectCLIError("mixes UTF-8 and UTF-16", "domain", "set", "d", "clientCA="+encoded)
		}
	})
}

func TestListCoversOtherKeysAndDomains(t *testing.T) {
	t.Parallel()
	const moreFiles = `
openssl base64 -A -in after.der -out after.b64 # as from cfssl
new rekeyed -subj /CN=rekeyed -CA other.pem -CAkey other.key -set_serial 0x0A1B
cat ca.pem other.pem >both.pem
`
	g := startPartnerGateway(t, httpsOptions+clientCertificateSites, opensslFiles+moreFiles)
	g.set("clientCA@=both.pem")

	g.CLI("namespace", "create", "apart")
	g.CLI("domain", "create", "d", "-n", "apart", "patterns=apart.test", "clientCA@=ca.pem", "clientCRL@=after.crl")
	open := map[string]*tlsClient{}
	for _, name := range []string{"lost", "rekeyed"} {
		open[name] = g.clientOf(t, name, "h2", partnerHost)
		open[name].want(name+", revoked in another namespace", partnerHost, "200")
	}

	g.CLI("domain", "create", "second", "patterns=second.test", "clientCA@=ca.pem", "clientCRL@=after.b64")
	for name, client := range open {
		client.want(name+", on an open connection", partnerHost, "421")
		g.clientOf(t, name, "h2", partnerHost).want(name+", on a new connection", partnerHost, noHandshake)
	}
	g.clientOf(t, "kept", "h2", partnerHost).want("a bystander", partnerHost, "200")
	g.WantText("the status", g.CLI("domain", "status", "d"), "is revoked by a list of domain default/second")
}

func TestRefusalsHaveAnAddress(t *testing.T) {
	t.Parallel()
	g := startPartnerGateway(t, httpsOptions+clientCertificateSites, opensslFiles)

	for _, protocol := range []string{"tls1.2", "h2", "h3"} {
		g.clientOf(t, "other", protocol, partnerHost).want(protocol, partnerHost, noHandshake)
		if got := g.https.domainStatus("default/d").Refusals; len(got) != 1 || got[0].Address != "127.0.0.1" {
			t.Errorf("%s: got the refusals %+v, want one from 127.0.0.1", protocol, got)
		}
	}
}

func TestLockedOutPartnersAreReported(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := startPartnerGateway(t, httpsOptions+clientCertificateSites, opensslFiles)
	g.clientOf(t, "kept", "h2", partnerHost).want("before the change", partnerHost, "200")

	g.set("clientCA@=other.pem")
	for range 3 {
		g.clientOf(t, "kept", "h2", partnerHost).want("after the change", partnerHost, noHandshake)
	}

	g.AwaitEvent("domain", event.Warning)
	g.WantText("status", g.CLI("status"), "domain d: it refuses the certificates of its clients", "unknown_ca")
}

func TestRevocationWithEasyRSA(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("make-cadir"); err != nil {
		t.Skip("PATH has no make-cadir, of Debian's easy-rsa")
	}

	g := startPartnerGateway(t, httpsOptions+clientCertificateSites, easyRSAFiles)
	lost := g.clientOf(t, "lost", "h2", partnerHost)
	lost.want("before the revocation", partnerHost, "200 CN=lost")

	g.set("clientCRL@=crl.pem")
	lost.want("after the revocation", partnerHost, "421")
	g.clientOf(t, "kept", "h2", partnerHost).want("a bystander", partnerHost, "200 CN=kept")
}

func TestClientsWithoutSNIFollowDefaultSNI(t *testing.T) {
	t.Parallel()
	options := harness.Replace(httpsOptions, "grace_period 2s", "default_sni "+partnerHost)
	g := startPartnerGateway(t, options+clientCertificateSites, opensslFiles)

	g.clientOf(t, "kept", "h2", "").want("a valid certificate", partnerHost, "200 CN=acme")
	g.clientOf(t, "other", "h2", "").want("another CA", partnerHost, "421")
	got := g.https.domainStatus("default/d").Refusals
	if len(got) != 1 || got[0].Reason != "unknown_ca" || got[0].Address != "127.0.0.1" {
		t.Errorf("got the refusals %+v, want one for an unknown CA, from 127.0.0.1", got)
	}

	g.set("clientAuth=optional")
	g.clientOf(t, "kept", "h2", "").want("an optional certificate", partnerHost, "200 nobody")

	g.set("clientAuth=required")
	g.https.putDomain("address", fields{"patterns": []string{"127.0.0.1"}, "tls": "off"})
	g.clientOf(t, "kept", "h2", "").want("the address has a domain", partnerHost, "421")
}

func TestClientCAsAreReported(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	h := startHTTPS(t, httpsOptions+clientCertificateSites)
	g := &fixture.Gateway{Caddy: h.Caddy, T: t}

	_, key := resourcetest.Certificate(t)
	end := time.Now().Add(-time.Minute)
	expired := resourcetest.Until(t, key, end)
	current := resourcetest.Until(t, key, time.Now().AddDate(1, 0, 0))
	h.putDomain("d", fields{"patterns": []string{partnerHost}, "clientCA": expired + current + current})

	notice := "expired on " + end.UTC().Format(time.RFC3339)
	status := h.domainStatus("default/d")
	if len(status.ClientCAs) != 2 {
		t.Fatalf("got the CAs %+v, want two", status.ClientCAs)
	}
	if len(status.Warnings) != 1 || !strings.Contains(status.Warnings[0], notice) {
		t.Fatalf("got the warnings %q, want one with %q", status.Warnings, notice)
	}
	g.WantText("status", g.CLI("status"), "domain default/d: the client CA", notice)
	for i, want := range []int{1, 0} {
		ca := status.ClientCAs[i]
		labels := fmt.Sprintf(`{domain="d",fingerprint=%q,namespace="default",subject=%q} `, ca.Fingerprint, ca.Subject)
		g.Shows(t, "/metrics",
			"dgate_domain_client_ca_expiring"+labels+fmt.Sprint(want),
			"dgate_domain_client_ca_expiry_timestamp_seconds"+labels+fmt.Sprint(float64(ca.NotAfter.Unix())),
		)
	}

	// The other site keeps the option.
	ownSite := "https://" + partnerHost + " {\n tls internal\n dgate\n}\n"
	if err := g.LoadConfig(httpsOptions + clientCertificateSites + ownSite); err != nil {
		t.Fatal(err)
	}
	g.WantText("status", g.CLI("status"), "add client_certificates")
	g.WantText("domain status", g.CLI("domain", "status", "d"), "add client_certificates")
	if err := g.AwaitLog("domain default/d: .* add client_certificates"); err != nil {
		t.Error(err)
	}

	h.putDomain("d", fields{"patterns": []string{"*.test"}, "clientCA": current})
	g.WantText("the status of a wildcard", g.CLI("domain", "status", "d"), "add client_certificates")

	h.putDomain("own", fields{"patterns": []string{partnerHost}, "priority": 1})
	if got := h.domainStatus("default/d").Warnings; len(got) > 0 {
		t.Errorf("when another domain has the site's host, got the warnings %q, want none", got)
	}

	g.WantText("storing only an expired CA", g.CLI("domain", "set", "d", "clientCA="+expired), "[client-ca-expiring]")
}

func TestRefusalsComeFromAllNodes(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	caddyfile := harness.Replace(fixture.CertificateNode, `respond "ok"`, "dgate {\nclient_certificates\n}")
	nodes := fixture.FormCluster(t, caddyfile)
	first := &https{nodes[0], t}
	ca, _ := newPartner(t, "ada")
	first.putDomain("d", fields{"patterns": []string{"internal.test"}, "tls": "off", "clientCA": ca})

	for i, node := range nodes {
		h := &https{node, t}
		if err := harness.Await(func() error { _, err := h.handshake("internal.test"); return err }); err != nil {
			t.Fatal(err) // the site's own certificate may still be missing
		}
		_, stranger := newPartner(t, fmt.Sprint("stranger", i))
		newTLSClient(t, h, "h2", "internal.test", stranger).want("another CA", "internal.test", noHandshake)
	}

	g := &fixture.Gateway{Caddy: nodes[0], T: t}
	g.Eventually(func() error { // a busy node may miss the deadline for its response
		status := first.domainStatus("default/d")
		subjects := map[string]bool{}
		for _, refusal := range status.Refusals {
			if refusal.Reason == "unknown_ca" && refusal.Node != "" {
				subjects[refusal.Subject] = true
			}
		}
		if len(subjects) != len(nodes) || status.MissingNodes != nil {
			return fmt.Errorf(
				"got %+v without %q, want a stranger from each node",
				status.Refusals,
				status.MissingNodes,
			)
		}
		return nil
	})
}

func TestSubjectTellsUsersApart(t *testing.T) {
	t.Parallel()
	const guest = "new guest -subj /DC=corp/CN=Guests/CN=acme -CA ca.pem -CAkey ca.key"
	g := startPartnerGateway(t, httpsOptions+clientCertificateSites, opensslFiles+guest)
	const module = `export const requestHandler = (ctx) =>
		new Response(ctx.request().tls.client.subject + " " + ctx.request().headers.get("X-Subject"))`
	g.Route("subject", "", module, fixture.Use(
		fields{"caddy": "request_header X-Subject {tls_client_subject}"},
		fixture.With("rate-limit", fields{"limit": 1, "window": "1h", "by": "{tls_client_subject}"}),
	))

	for name, subject := range map[string]string{
		"lost":  "CN=acme,CN=Users,DC=corp",
		"guest": "CN=acme,CN=Guests,DC=corp",
	} {
		client := g.clientOf(t, name, "h2", partnerHost)
		client.want(name, partnerHost+"/subject", "200 "+subject+" "+subject)
		client.want(name+", again", partnerHost+"/subject", "429")
	}
}
