package browser

import (
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const clientCertificateCaddyfile = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	auto_https disable_redirects
	grace_period 1s
	dgate {
		storage memory
	}
	on_demand_tls {
		permission dgate
	}
}
https://:{$SITE_PORT} {
	tls {
		get_certificate dgate
	}
	dgate {
		client_certificates
	}
}
`

// installCertificate creates ada.pem, and adds it to the database that Chromium reads on Linux.
const installCertificate = `
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ada -keyout ada.key -out ada.pem
openssl pkcs12 -export -in ada.pem -inkey ada.key -out ada.p12 -passout pass:
mkdir -p .pki/nssdb
certutil -N -d sql:.pki/nssdb --empty-password
pk12util -i ada.p12 -d sql:.pki/nssdb -W ''
`

// selectAnyCertificate are preferences that replace the dialog for choosing a certificate.
const selectAnyCertificate = `{"profile": {"content_settings": {"exceptions": {
	"auto_select_certificate": {"https://*,*": {"setting": {"filters": [{}]}}}
}}}}`

func TestBrowserPresentsItsCertificate(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()
	if _, err := exec.LookPath("pk12util"); err != nil {
		t.Skip("PATH has no pk12util")
	}

	g := fixture.Start(t, clientCertificateCaddyfile)
	install := exec.Command("sh", "-ec", installCertificate)
	install.Dir = g.Dir
	if output, err := install.CombinedOutput(); err != nil {
		t.Fatalf("installing the certificate: %v\n%s", err, output)
	}
	ca, err := os.ReadFile(filepath.Join(g.Dir, "ada.pem"))
	if err != nil {
		t.Fatal(err)
	}

	fixture.WriteFile(t, g.Caddy, "profile/Default/Preferences", selectAnyCertificate)
	b := newBrowser(t,
		chromedp.Env("HOME="+g.Dir), chromedp.UserDataDir(filepath.Join(g.Dir, "profile")),
		chromedp.Flag("ignore-certificate-errors", true),
		chromedp.Flag("host-resolver-rules", "MAP *.test 127.0.0.1, MAP * ~NOTFOUND"),
	)

	// Both hosts have one certificate, so that the browser may use one connection for them.
	cert, key := resourcetest.Certificate(t, "open.test", "staff.test")
	putDomain := func(host, clientCA string) {
		g.Put("domain", host, fixture.Fields{
			"patterns": []string{host}, "tls": "off", "cert": cert, "key": key, "clientCA": clientCA,
		})
	}
	visit := func(host, want string) {
		t.Helper()
		if got := b.open("https://" + host + ":" + g.Env()["SITE_PORT"] + "/who"); got != want {
			t.Errorf("%s shows %q, want %q", host, got, want)
		}
	}
	const module = `export const requestHandler = (ctx) => new Response(ctx.request().tls.client?.subject ?? "nobody")`
	g.Route("who", "", module, nil)

	putDomain("open.test", "")
	putDomain("staff.test", string(ca))
	visit("open.test", "nobody")
	visit("staff.test", "CN=ada")
	visit("open.test", "nobody")
}

func TestConsoleShowsRefusedCertificatesAsText(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	const consoleSite = "http://127.0.0.1:{$HTTP_PORT} {\n dgate_admin\n}\n"
	g := fixture.Start(t, clientCertificateCaddyfile+consoleSite)

	ca, _ := fixture.ClientAuthority(t, "partners")
	cert, key := resourcetest.Certificate(t, "staff.test")
	g.Put("domain", "staff", fixture.Fields{
		"patterns": []string{"staff.test"}, "cert": cert, "key": key, "clientCA": string(fixture.PEM(ca)),
	})

	otherCA, otherKey := fixture.ClientAuthority(t, "<b>other</b>")
	client := &http.Client{Timeout: harness.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{
		ServerName:         "staff.test",
		InsecureSkipVerify: true,
		Certificates:       []tls.Certificate{*fixture.ClientCertificate(t, otherCA, otherKey, "eve")},
	}}}
	if res, err := client.Get("https://127.0.0.1:" + g.Env()["SITE_PORT"]); err == nil {
		t.Fatalf("a certificate of another CA: got %s, want a failed handshake", res.Status)
	}

	p := openConsole(t, b, g.AdminSite())
	p.show("#/domain/default/staff")
	p.see(`[aria-label="Client CAs"] .path`, "CN=partners")
	p.see(`[aria-label="Refused handshakes"] .badge`, "Unknown CA")
	p.see(`[aria-label="Refused handshakes"] .note`, `issued by CN=\<b\>other\</b\>`)
	p.see(`[aria-label="Refused handshakes"] .note`, "from 127.0.0.1")
}
