package node

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/acme"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// These tests share an invariant: if a node's status shows a certificate and no problem, a handshake on that node gets
// an unexpired one from that source and issuer. Each also checks which problems are shown, so that a status that always
// complains does not pass.

// checkStatusIsTrue checks the invariant for the names of a domain, on every node.
func (c *nodes) checkStatusIsTrue(domain string) {
	c.t.Helper()
	for i, h := range c.all {
		status := h.domainStatus("default/" + domain)
		for _, name := range status.Names {
			if name.Source == "none" || name.Error != "" || len(status.Warnings) > 0 {
				continue
			}

			leaf, err := h.handshake(name.Name)
			switch {
			case err != nil:
				c.t.Errorf("node %d: handshake: %v, want the certificate of %+v", i, err, name)
			case time.Now().After(leaf.NotAfter):
				c.t.Errorf("node %d: got an expired certificate, want that of %+v", i, name)
			case leaf.Issuer.String() != name.Issuer:
				c.t.Errorf("node %d: got a certificate from %s, want that of %+v", i, leaf.Issuer, name)
			case name.Source == "own" && leaf.SerialNumber.Text(16) != name.Serial:
				c.t.Errorf("node %d: got the serial %x, want the upload of %+v", i, leaf.SerialNumber, name)
			}
		}
	}
}

// awaitStatus waits until the status of a domain is as wanted on every node. want describes that for the error.
func (c *nodes) awaitStatus(domain, want string, isWanted func(adminext.DomainStatus) bool) {
	c.t.Helper()
	for i, h := range c.all {
		err := harness.Await(func() error {
			answer, err := harness.Get(h.Admin + "/dgate/api/v1/domain/default/" + domain + "/status")
			if err != nil || answer.Status != http.StatusOK { // the domain takes a moment to reach a node
				return errors.Join(err, fmt.Errorf("got %v", answer))
			}
			if status := h.domainStatus("default/" + domain); !isWanted(status) {
				return fmt.Errorf("got %s", encodeJSON(status))
			}
			return nil
		})
		if err != nil {
			c.t.Fatalf("status of %s on node %d: %v, want %s", domain, i, err, want)
		}
	}
}

// awaitSource waits until every node shows a source and no problem for the first name of a domain.
func (c *nodes) awaitSource(domain, source string) {
	c.t.Helper()
	c.awaitStatus(domain, source+" without a problem", func(s adminext.DomainStatus) bool {
		return s.Names[0].Source == source && s.Names[0].Error == "" && len(s.Warnings) == 0
	})
}

// awaitError waits until every node shows a source and an error with some text for the first name of a domain.
func (c *nodes) awaitError(domain, source, text string) {
	c.t.Helper()
	c.awaitStatus(domain, source+" with the error "+text, func(s adminext.DomainStatus) bool {
		return s.Names[0].Source == source && strings.Contains(s.Names[0].Error, text)
	})
}

// awaitWarning waits until every node shows a warning with some text for a domain.
func (c *nodes) awaitWarning(domain, text string) {
	c.t.Helper()
	c.awaitStatus(domain, "the warning "+text, func(s adminext.DomainStatus) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), text)
	})
}

// addDomain stores a domain for the name <domain>.test, and waits until every node has it.
func (c *nodes) addDomain(domain string, prefetch bool) {
	c.t.Helper()
	c.all[0].putDomain(domain, fields{"patterns": []string{domain + ".test"}, "prefetch": prefetch})
	c.awaitStatus(domain, "any", func(adminext.DomainStatus) bool { return true })
}

// editCaddyfiles replaces some text in the Caddyfile of every node.
func (c *nodes) editCaddyfiles(before, after string) {
	c.t.Helper()
	c.each(func(caddy *harness.Caddy) error {
		text, err := os.ReadFile(caddy.Caddyfile)
		if err != nil {
			return err
		}
		return caddy.Write(harness.Replace(string(text), before, after))
	})
}

// restart stops all nodes, and then starts them.
func (c *nodes) restart() {
	c.t.Helper()
	c.each((*harness.Caddy).Stop)
	c.each((*harness.Caddy).Start)
}

func (c *nodes) gateway(i int) *fixture.Gateway {
	return &fixture.Gateway{T: c.t, Caddy: c.all[i].Caddy}
}

// refusal returns a function for [acme.Server.Refuse] that refuses one name.
func refusal(name, problemType, detail string) func(string) *acme.Problem {
	return func(ordered string) *acme.Problem {
		if ordered != name {
			return nil
		}
		return &acme.Problem{Type: problemType, Detail: detail, Status: http.StatusBadRequest}
	}
}

const dnsProblem = "urn:ietf:params:acme:error:dns"

func TestStatusAfterUnservedUpload(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	c := startACME(t, 3, acme.Options{}, "")
	g := c.gateway(0)
	_, key := resourcetest.Certificate(t)
	certificate := func(name string) string { return resourcetest.Until(t, key, time.Now().AddDate(1, 0, 0), name) }

	file := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(file, []byte(certificate("file.test")+key), 0o600); err != nil {
		t.Fatal(err)
	}
	c.editCaddyfiles("https:// {", fmt.Sprintf("file.test {\ntls %s %[1]s\ndgate\n}\nhttps:// {", file))
	c.editCaddyfiles("get_certificate dgate", "# no manager")
	c.each((*harness.Caddy).Reload)
	c.addAndCheckDomain(0, "shop.test")

	const lacksManager = "its site lacks tls { get_certificate dgate }"
	uploads := []struct{ domain, pattern, options, reason string }{
		{"shop-test", "shop.test", "", lacksManager},
		{"wild", "*.wild.test", "", lacksManager},
		{"file", "file.test", "", "Caddy's own configuration has a certificate for it"},
		{"port", "port.test", "ports: [1],", "this node has no HTTPS site with dgate { by_port }"},
	}
	for _, upload := range uploads {
		fixture.WriteFile(t, g.Caddy, "domain.yaml", fmt.Sprintf(
			"domains: [{name: %s, patterns: [%q], %s cert: %q, key: %q}]",
			upload.domain, upload.pattern, upload.options, certificate(upload.pattern), key,
		))
		output := g.CLI("apply", "-f", filepath.Join(g.Dir, "domain.yaml"))
		if strings.Contains(output, "not served") {
			t.Errorf("the upload for %s printed %q, want no warning", upload.pattern, output)
		}

		c.awaitWarning(upload.domain, "is not served for "+upload.pattern+": "+upload.reason)
		c.checkStatusIsTrue(upload.domain)
		for _, h := range c.all {
			if err := h.AwaitLog(`do not get a domain's certificate.*"domain":"` + upload.domain + `"`); err != nil {
				t.Error(err)
			}
		}
	}

	c.awaitStatus("shop-test", "own, with the reason", func(s adminext.DomainStatus) bool {
		return s.Names[0].Source == "own" && s.Names[0].Reason == lacksManager
	})
	g.WantText("the metrics", g.Page(t, "/metrics"),
		`dgate_domain_certificate_expiry_timestamp_seconds{domain="shop-test",namespace="default",source="own"}`)

	c.editCaddyfiles("# no manager", "get_certificate dgate")
	c.each((*harness.Caddy).Reload)
	c.awaitSource("shop-test", "own")
	c.checkStatusIsTrue("shop-test")
	c.awaitStatus("wild", "no warning", func(s adminext.DomainStatus) bool { return len(s.Warnings) == 0 })
	c.awaitWarning("file", "is not served")

	// A site serves its files for all of its names, whether or not the certificate covers them.
	c.editCaddyfiles("\ttls {", fmt.Sprintf("tls %s %[1]s {", file))
	c.each((*harness.Caddy).Reload)
	c.checkStatusIsTrue("shop-test")
	c.awaitWarning("shop-test", "Caddy's own configuration has a certificate for it")
	if leaf, err := c.all[0].handshake("shop.test"); err != nil || leaf.VerifyHostname("file.test") != nil {
		t.Errorf("the handshake for shop.test did not get the site's file, as the status says; error: %v", err)
	}
}

func TestStatusAfterChangeOfCA(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	c := startACME(t, 3, acme.Options{}, "")
	c.addDomain("early", true)
	c.all[0].putDomain("each", fields{"patterns": []string{"*.each.test"}, "tls": "each"})
	lazy := []string{"a", "b", "refused"}
	for _, domain := range lazy {
		c.addDomain(domain, false)
		c.checkSameCertificate(domain + ".test")
	}
	c.checkSameCertificate("x.each.test")
	c.checkSameCertificate("early.test")

	httpPort, _ := strconv.Atoi(c.all[0].Env()["HTTP_PORT"])
	tlsPort, _ := strconv.Atoi(c.all[0].Env()["HTTPS_PORT"])
	c.acme = acme.Start(t, acme.Options{HTTPPort: httpPort, TLSPort: tlsPort})
	for _, h := range c.all {
		h.Setenv("ACME_URL", c.acme.URL)
		h.Setenv("ACME_ROOT", c.acme.RootFile)
	}

	// After a reload, the nodes keep serving what they have, even once prefetching has stored a new certificate.
	c.each((*harness.Caddy).Reload)
	c.gateway(0).Eventually(func() error {
		count := 0
		for _, h := range c.all {
			count += strings.Count(h.Log(), "prefetched a certificate")
		}
		if count < 2 || c.acme.Orders("early.test") == 0 {
			return errors.New("early.test was not prefetched from the new CA")
		}
		return nil
	})
	for _, domain := range []string{"early", "each", "a"} {
		c.awaitSource(domain, "issued")
		c.checkStatusIsTrue(domain)
	}

	// There may have been several orders, because the CA can challenge a node that has not been reloaded yet.
	orders := c.acme.Orders("early.test")
	c.editCaddyfiles("per_hour off", "per_hour 1")
	c.restart()
	c.awaitSource("early", "issued")
	c.checkStatusIsTrue("early")
	for i, h := range c.all {
		if got, err := h.handshake("early.test"); err != nil || !c.acme.Issued(got) {
			t.Errorf("handshake for early.test on node %d: %v, want a certificate from the new CA", i, err)
		}
	}
	if got := c.acme.Orders("early.test"); got != orders {
		t.Errorf("orders for early.test after the restart: got %d, want still %d", got, orders)
	}
	c.awaitStatus("each", "no names", func(s adminext.DomainStatus) bool { return len(s.Names) == 0 })

	// Names that had a certificate are exempt from the limit.
	c.all[0].putEchoRoute("default") // waits for a leader
	for _, domain := range lazy[:2] {
		c.awaitSource(domain, "none")
		if _, err := c.all[0].handshake(domain + ".test"); err != nil {
			t.Errorf("handshake for %s.test: %v, want a certificate from the new CA", domain, err)
		}
		c.awaitSource(domain, "issued")
		c.checkStatusIsTrue(domain)
	}

	// A failure ends the handshake, and shows everywhere, but does not keep another node from trying.
	c.acme.Refuse(refusal("refused.test", dnsProblem, "NXDOMAIN"))
	if _, err := c.all[0].handshake("refused.test"); err == nil || os.IsTimeout(err) {
		t.Errorf("handshake for a name that the CA refuses: %v, want it to fail at once", err)
	}
	c.awaitError("refused", "none", "NXDOMAIN")

	c.acme.Refuse(nil)
	if _, err := c.all[1].handshake("refused.test"); err != nil {
		t.Errorf("handshake on another node: %v, want a certificate", err)
	}
	c.awaitSource("refused", "issued")
	c.checkStatusIsTrue("refused")
}

// A reload keeps a former CA's certificate in memory, but handshakes get it only until it is due for renewal.
func TestStatusOfDueCertificateAfterChangeOfCA(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	c := startACME(t, 1, acme.Options{Old: 1}, "")
	h := c.all[0]
	c.addDomain("due", true)
	c.awaitSource("due", "issued")

	// The handshake loads the certificate, and the refusal keeps it old.
	c.acme.Refuse(refusal("due.test", dnsProblem, "no renewal"))
	if _, err := h.handshake("due.test"); err != nil {
		t.Fatal(err)
	}
	c.awaitError("due", "issued", "no renewal")
	c.addDomain("due", false)

	other := acme.Start(t, acme.Options{})
	h.Setenv("ACME_URL", other.URL)
	h.Setenv("ACME_ROOT", other.RootFile)
	mustSucceed(t, h.Reload())
	if got := h.domainStatus("default/due").Names[0]; got.Source != "none" {
		t.Errorf("the status is %+v, want the source none", got)
	}
}

func TestStatusAfterFailedRenewal(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	c := startACME(t, 3, acme.Options{Old: 1}, "")

	// An error without a type stands for one that is not the CA's answer, such as a lost connection.
	problemTypes := map[string]string{"typed": dnsProblem, "untyped": ""}
	for domain, problemType := range problemTypes {
		c.addDomain(domain, true) // unlike a handshake, prefetching starts no renewal
		c.awaitSource(domain, "issued")

		c.acme.Refuse(refusal(domain+".test", problemType, "no renewal"))
		if _, err := c.all[0].handshake(domain + ".test"); err != nil {
			t.Fatalf("handshake for %s.test: %v, want the old certificate", domain, err)
		}
		c.awaitError(domain, "issued", "no renewal")
		c.checkStatusIsTrue(domain)
	}

	// The failing node would hold the locks for minutes.
	c.acme.Refuse(nil)
	if err := c.all[0].Restart(); err != nil {
		t.Fatal(err)
	}
	for domain := range problemTypes {
		c.awaitError(domain, "issued", "no renewal")
		before, err := c.all[1].handshake(domain + ".test")
		if err != nil {
			t.Fatal(err)
		}

		c.awaitNewCertificate(domain+".test", before)
		c.awaitSource(domain, "issued")
		c.checkStatusIsTrue(domain)
	}
}

func TestStatusAfterRenewalByAnotherNode(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	c := startACME(t, 3, acme.Options{Old: 1, Overdue: true}, "")
	c.addDomain("shop", true) // unlike a handshake, prefetching starts no renewal
	c.awaitWarning("shop", "the certificate for shop.test is overdue for renewal")

	idle := -1 // the node that has the old certificate in memory
	c.gateway(0).Eventually(func() error {
		idle = slices.IndexFunc(c.all, func(h *https) bool {
			return strings.Contains(h.Log(), "prefetched a certificate")
		})
		if idle < 0 {
			return errors.New("no node has prefetched the certificate")
		}
		return nil
	})

	expiring := func() []traffic.Certificate {
		return fixture.QueryStats[traffic.Certificates](c.gateway(idle), "/certificates").Certificates
	}
	if got := expiring(); len(got) != 1 {
		t.Errorf("expiring certificates before the renewal = %+v, want that of shop.test", got)
	}

	busy := c.all[(idle+1)%len(c.all)]
	if _, err := busy.handshake("shop.test"); err != nil {
		t.Fatal(err)
	}
	c.awaitSource("shop", "issued")

	for range 2 { // the old certificate must not come back from the cache
		if got := expiring(); len(got) != 0 {
			t.Errorf("expiring certificates after the renewal = %+v, want none", got)
		}
	}
	c.checkStatusIsTrue("shop")
}

func TestStatusAfterLossOfKey(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	c := startACME(t, 3, acme.Options{}, "")
	_, key := resourcetest.Certificate(t)
	cert := resourcetest.Until(t, key, time.Now().AddDate(1, 0, 0), "own.test")
	c.all[0].putDomain("own", fields{"patterns": []string{"own.test"}, "cert": cert, "key": key})
	c.addDomain("new", false)
	c.addDomain("shop", false)
	c.checkSameCertificate("shop.test")
	for domain, source := range map[string]string{"own": "own", "shop": "issued"} {
		c.awaitSource(domain, source)
		c.checkStatusIsTrue(domain)
	}

	// The cluster's secret is its encryption key.
	c.each((*harness.Caddy).Stop)
	c.editCaddyfiles("a secret of all of these nodes", "another secret of all of these nodes")
	c.editCaddyfiles("skip_install_trust", "") // this option loads the internal CA, whose key is unreadable too
	c.each((*harness.Caddy).Start)
	c.all[0].putEchoRoute("default") // waits for a leader

	c.awaitError("shop", "none", "restore --drop-unreadable")
	c.awaitWarning("own", "its private key cannot be read")
	c.awaitSource("new", "none")
	for i, h := range c.all {
		for _, name := range []string{"shop.test", "own.test", "new.test"} {
			if _, err := h.handshake(name); err == nil {
				t.Errorf("node %d: the handshake for %s succeeded, want it to fail as the status says", i, name)
			}
		}
	}
	c.awaitError("new", "none", "cannot be read")
}

// A domain's first port may be one for plain HTTP, as in a Gateway with two listeners.
func TestStatusOfUploadOnSeveralPorts(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+"https:// {\ntls internal {\non_demand\n}\ndgate {\nby_port\n}\n}\n")
	_, key := resourcetest.Certificate(t)
	cert := resourcetest.Until(t, key, time.Now().AddDate(1, 0, 0), "shop.test")
	port, _ := strconv.Atoi(h.Env()["HTTPS_PORT"])
	h.putDomain("shop", fields{"patterns": []string{"shop.test"}, "ports": []int{1, port}, "cert": cert, "key": key})

	h.checkCertificate("shop.test", cert)
	if got := h.domainStatus("default/shop").Warnings; len(got) > 0 {
		t.Errorf("warnings = %q, want none, because by_port needs no get_certificate", got)
	}
}
