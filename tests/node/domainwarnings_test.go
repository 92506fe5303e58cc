package node

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// catchAllSite accepts any host, but can obtain no certificates.
const catchAllSite = "https:// {\n\tdgate\n}\n"

// sitesWithHosts are the sites that stand beside catchAllSite.
const sitesWithHosts = `
named.test, *.wild.test, http://plain.test {
	dgate
}
`

// withLocalCertificates returns the default Caddyfile with more sites, which get their certificates from Caddy's CA.
func withLocalCertificates(sites string) string {
	const options = "local_certs\non_demand_tls {\npermission dgate\n}\n"
	return harness.Replace(harness.DefaultCaddyfile, "skip_install_trust", options+"skip_install_trust") + sites
}

func TestDomainWithoutOnDemandGetsWarning(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, withLocalCertificates(sitesWithHosts+catchAllSite))
	_, key := resourcetest.Certificate(t)
	cert := resourcetest.Until(t, key, time.Now().AddDate(1, 0, 0), "own.test")

	apply := func(when, fields string, wantWarning bool) {
		t.Helper()
		fixture.WriteFile(t, g.Caddy, "domain.yaml", "domains: [{name: shop, "+fields+"}]")
		cmd := g.Command(t.Context(), "dgate-cli", "apply", "-f", filepath.Join(g.Dir, "domain.yaml"))
		output, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("apply %s: %v, want success:\n%s", when, err, output)
		}
		if got := strings.Contains(string(output), "missing-on-demand"); got != wantWarning {
			t.Errorf("apply %s: warning is %t, want %t:\n%s", when, got, wantWarning, output)
		}
	}

	reload := func(sites string) {
		t.Helper()
		if err := g.Write(withLocalCertificates(sites)); err != nil {
			t.Fatal(err)
		}
		if err := g.Reload(); err != nil {
			t.Fatal(err)
		}
	}

	apply("with an exact name", "patterns: [named.test, shop.test]", true)
	apply("with a certificate for each subdomain", "patterns: ['*.shop.test'], tls: each", true)
	apply("on the HTTPS port", "patterns: [shop.test], ports: ["+g.Env()["HTTPS_PORT"]+"]", true)
	apply("on a port without TLS", "patterns: [shop.test], ports: ["+g.Env()["SITE_PORT"]+"]", false)
	apply("with a wildcard that asks for no certificates", "patterns: ['*.shop.test']", false)
	apply("with TLS off", "patterns: [shop.test], tls: 'off'", false)
	apply("with hosts that sites name", "patterns: [named.test, a.wild.test, plain.test]", false)
	apply("with its own certificate", fmt.Sprintf("patterns: [own.test], cert: %q, key: %q", cert, key), false)

	reload(sitesWithHosts + harness.Replace(catchAllSite, "dgate", "respond 404"))
	apply("when only plain HTTP leads to dgate", "patterns: [shop.test]", false)

	reload(harness.Replace(catchAllSite, "dgate", "tls {\non_demand\n}\ndgate"))
	apply("with on_demand", "patterns: [stored.test]", false)

	reload(catchAllSite)
	g.Eventually(func() error {
		const want = "domain shop can get no certificate for stored.test"
		if !strings.Contains(g.Log(), want) {
			return fmt.Errorf("after a reload without on_demand, the log lacks %q", want)
		}
		return nil
	})
}

func TestExpiredCertificateNamesDomainFileAndLine(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	file := filepath.Join(g.Dir, "shop.yaml")

	_, key := resourcetest.Certificate(t)
	expired := fmt.Sprintf("domains:\n  - name: partner\n    patterns: [partner.test]\n    cert: %q\n    key: %q\n",
		resourcetest.Expired(t, key, "partner.test"), key)

	const want = "shop.yaml:4: domain default/partner: cert expired at "
	for when, others := range map[string]string{"alone": "", "among others": "  - {name: a, patterns: [a.test]}\n"} {
		fixture.WriteFile(t, g.Caddy, "shop.yaml", expired+others)
		g.WantText("apply of the domain "+when, g.CLI("apply", "-f", file), want)

		output, _ := g.Command(t.Context(), "caddy", "dgate", "check", "-f", file).CombinedOutput()
		g.WantText("check of the domain "+when, string(output), want)
	}
}
