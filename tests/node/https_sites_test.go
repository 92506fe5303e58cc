package node

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// startFiles is like startHTTPS, and puts a certificate for each name into files of that name.
func startFiles(t *testing.T, caddyfile string, names ...string) (*https, map[string]string) {
	t.Helper()
	h := &https{harness.New(t, caddyfile), t}
	certs := map[string]string{}
	for _, name := range names {
		cert, key := resourcetest.Certificate(t, name)
		certs[name] = cert
		fixture.WriteFile(t, h.Caddy, name+".crt", cert)
		fixture.WriteFile(t, h.Caddy, name+".key", key)
	}

	h.Setenv("FILES", h.Dir)
	if err := h.Start(); err != nil {
		t.Fatal(err)
	}
	h.putEchoRoute("default")
	return h, certs
}

const (
	fileSite     = "\nhttps://NAME {\n\ttls {$FILES}/NAME.crt {$FILES}/NAME.key\n\tdgate\n}\n"
	internalSite = "\nhttps://NAME {\n\ttls internal\n\tdgate\n}\n"
)

func siteFor(kind, name string) string { return strings.ReplaceAll(kind, "NAME", name) }

// reload takes a configuration over.
func (h *https) reload(caddyfile string) {
	h.t.Helper()
	if err := h.Write(caddyfile); err != nil {
		h.t.Fatal(err)
	}
	if err := h.Reload(); err != nil {
		h.t.Fatal(err)
	}
}

// checkStatus asks for a name over a connection of its own.
func (h *https) checkStatus(when, name string, want int) {
	h.t.Helper()
	resp, body, err := h.get(nil, name)
	if err != nil || resp.StatusCode != want {
		h.t.Errorf("%s: GET https://%s = %v with body %q, %v; want status %d", when, name, resp, body, err, want)
	}
}

// What the Caddyfile serves by itself is not obtained in advance, once or over and over.
func TestHTTPSPrefetchOfSite(t *testing.T) {
	t.Parallel()
	h, certs := startFiles(t, httpsOptions+httpsSite+siteFor(fileSite, "b.test"), "b.test")
	h.putDomain("b", map[string]any{"patterns": []string{"b.test"}, "prefetch": true})
	h.putDomain("c", map[string]any{"patterns": []string{"c.test"}, "prefetch": true})
	if err := h.AwaitLog(`prefetched a certificate.*"c.test"`); err != nil {
		t.Error(err)
	}

	h.putDomain("d", map[string]any{"patterns": []string{"d.test"}, "prefetch": true})
	if err := h.AwaitLog(`prefetched a certificate.*"d.test"`); err != nil {
		t.Error(err)
	}
	if n := strings.Count(h.Log(), "prefetched a certificate"); n != 2 {
		t.Errorf("%d certificates were obtained in advance", n)
	}

	h.checkCertificate("b.test", certs["b.test"])
}

// A site that is added to the Caddyfile has its own certificate and no 421, whatever was served for its
// name before because of domains.
func TestHTTPSSiteAfterDomain(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	h, certs := startFiles(t, httpsOptions+httpsSite, "file.test")
	own, key := resourcetest.Certificate(t, "file.test", "internal.test", "gone.test")
	h.putDomain("own", map[string]any{
		"patterns": []string{"file.test", "internal.test", "gone.test"}, "cert": own, "key": key,
	})

	h.putDomain("issued", map[string]any{"patterns": []string{"issued.test"}})
	for _, name := range []string{"file.test", "internal.test", "gone.test"} {
		h.checkCertificate(name, own)
	}
	h.checkCertificate("issued.test", "issued")
	h.reload(
		httpsOptions + httpsSite + siteFor(fileSite, "file.test") + siteFor(internalSite, "internal.test") +
			siteFor(internalSite, "issued.test"),
	)

	await := func(name string, right func(*x509.Certificate) bool) {
		t.Helper()
		err := harness.Await(func() error {
			leaf, err := h.handshake(name)
			if err == nil && !right(leaf) {
				err = fmt.Errorf("%s has a certificate by %s, want the one that its site now has", name, leaf.Issuer)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}

	fromFile := func(leaf *x509.Certificate) bool {
		block, _ := pem.Decode([]byte(certs["file.test"]))
		return string(block.Bytes) == string(leaf.Raw)
	}
	fromCaddy := func(leaf *x509.Certificate) bool {
		return strings.Contains(leaf.Issuer.CommonName, "Caddy Local Authority")
	}

	await("file.test", fromFile)
	await("internal.test", fromCaddy)
	h.remove("domain/default/own")
	h.remove("domain/default/issued")
	await("file.test", fromFile)
	await("internal.test", fromCaddy)
	for _, name := range []string{"file.test", "internal.test", "issued.test"} {
		h.checkStatus("without a domain", name, 200)
	}
}

// Names under a wildcard that are refused are not remembered one by one, and not logged one by one.
func TestHTTPSRefusedWildcardNamesAreNotRemembered(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, harness.Replace(httpsOptions, "per_namespace 5", "per_namespace 1")+httpsSite)
	h.putDomain("each", map[string]any{"patterns": []string{"*.each.test", "exact.test"}, "tls": "each"})
	h.checkCertificate("first.each.test", "issued")
	for i := range 20 {
		h.checkCertificate(fmt.Sprintf("stranger%d.each.test", i), "")
	}

	h.checkCertificate("exact.test", "")
	var names []string
	for _, name := range h.domainStatus("default/each").Names {
		names = append(names, fmt.Sprint(name.Name, " ", name.Error != ""))
	}

	if got, want := strings.Join(names, ", "), "exact.test true, first.each.test false"; got != want {
		t.Errorf("the names in the status are %s, want %s", got, want)
	}
	if n := strings.Count(h.Log(), "certificate issuance limit reached"); n != 1 {
		t.Errorf("the log names the issuance limit %d times, want once", n)
	}
}

// A certificate of its own takes the place of an issued one that Caddy has in memory, on whatever site a
// handler of DGate is.
func TestHTTPSOwnAfterIssued(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	for name, handler := range map[string]string{
		"dgate":         "dgate",
		"dgate_js":      "dgate_js * {$FILES}/site.js",
		"dynamic dgate": "reverse_proxy {\n\t\tdynamic dgate nothing\n\t}",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := &https{harness.New(t, httpsOptions+harness.Replace(httpsSite, "\tdgate\n}", "\t"+handler+"\n}")), t}
			fixture.WriteFile(t, h.Caddy, "site.js", `export const requestModifier = () => {}`)
			h.Setenv("FILES", h.Dir)
			if err := h.Start(); err != nil {
				t.Fatal(err)
			}

			h.put("namespace/default", `{}`)
			h.putDomain("a", map[string]any{"patterns": []string{"a.test"}})
			h.checkCertificate("a.test", "issued")
			cert, key := resourcetest.Certificate(t, "a.test")
			h.putDomain("a", map[string]any{"patterns": []string{"a.test"}, "cert": cert, "key": key})
			h.checkCertificate("a.test", cert)
		})
	}
}

// What was refused because of the configuration is tried again with another one.
func TestHTTPSReloadEndsRefusals(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	limited := harness.Replace(httpsOptions, "per_namespace 5", "per_namespace 1")
	h := startHTTPS(t, limited+httpsSite)
	h.putDomain("a", map[string]any{"patterns": []string{"first.test", "second.test"}})
	h.checkCertificate("first.test", "issued")
	h.checkCertificate("second.test", "")
	h.reload(httpsOptions + httpsSite)
	if err := harness.Await(func() error { _, err := h.handshake("second.test"); return err }); err != nil {
		t.Errorf("with another limit: %v", err)
	}

	h.reload(httpsOptions + siteFor(internalSite, "site.test"))
	h.putDomain("b", map[string]any{"patterns": []string{"third.test"}, "prefetch": true})
	err := harness.Await(func() error {
		if got := h.domainStatus("default/b").Names[0]; !strings.Contains(got.Reason, "on-demand TLS is not enabled") ||
			got.NextTry != nil {
			return fmt.Errorf("the status is %+v", got)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}

	h.reload(httpsOptions + httpsSite)
	if err := h.AwaitLog(`prefetched a certificate.*"third.test"`); err != nil {
		t.Error(err)
	}
}

// Without a leader a client that asks for a new name is refused soon, and the status says why. Names with
// a certificate go on.
func TestHTTPSWithoutQuorum(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	options := harness.Replace(httpsOptions, "\tdgate {\n", `	storage dgate
	dgate {
		cluster {
			secret "the secret of these tests"
			listen {$RAFT_ADDR}
			join {$MEMBERS}
			expect 3
		}
`)

	nodes := fixture.FormCluster(t, options+httpsSite)
	h := &https{nodes[0], t}
	h.put("namespace/default", `{}`)
	h.putDomain("a", map[string]any{"patterns": []string{"old.test", "new.test"}})
	h.checkCertificate("old.test", "issued")

	for _, other := range nodes[1:] {
		if err := other.Kill(); err != nil {
			t.Fatal(err)
		}
	}

	h.checkCertificate("new.test", "")
	var got []string
	for _, name := range h.domainStatus("default/a").Names {
		got = append(got, name.Source+" "+name.Error)
	}
	if fmt.Sprint(got) != "[issued  none waiting for the cluster to have a leader: certificates are in its store]" {
		t.Errorf("the status is %q", got)
	}

	h.checkCertificate("old.test", "issued")
}
