package node

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Domains decide which names are served with which certificate, from the moment that they are stored.
func TestHTTPSDomains(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	h.checkCertificate("a.test", "")
	h.putDomain("a", map[string]any{"patterns": []string{"a.test", "*.a.test", "pre.*"}})
	h.checkCertificate("a.test", "issued")
	h.checkCertificate("x.a.test", "")
	h.checkCertificate("pre.test", "")
	h.checkCertificate("stranger.test", "")
	h.putDomain("a", map[string]any{"patterns": []string{"a.test", "*.a.test"}, "tls": "each"})
	h.checkCertificate("x.a.test", "issued")

	// One of its own takes the place of the issued one at once, and gives it back.
	cert, key := resourcetest.Certificate(t, "a.test", "*.a.test")
	h.putDomain(
		"a",
		map[string]any{"patterns": []string{"a.test", "*.a.test"}, "tls": "each", "cert": cert, "key": key},
	)
	h.checkCertificate("a.test", cert)
	h.checkCertificate("x.a.test", cert)
	h.checkCertificate("new.a.test", cert)
	h.checkCertificate("x.y.a.test", "issued") // which it is not for

	renewed := resourcetest.Renew(t, key, "a.test", "*.a.test")
	h.putDomain("a", map[string]any{
		"patterns": []string{"a.test", "*.a.test"}, "tls": "off", "cert": renewed, "key": "**redacted**",
	})
	h.checkCertificate("a.test", renewed)
	h.putDomain("a", map[string]any{"patterns": []string{"a.test", "*.a.test"}, "tls": "auto"})
	h.checkCertificate("a.test", "issued")
	h.checkCertificate("new.a.test", "")

	// Another namespace does not show its certificate for a host that is routed here.
	h.put("namespace/evil", `{}`)
	foreign, foreignKey := resourcetest.Certificate(t, "a.test", "evil.test")
	h.putDomain("evil/evil", map[string]any{
		"patterns": []string{"a.test", "evil.test"}, "priority": -1, "cert": foreign, "key": foreignKey,
	})

	h.checkCertificate("evil.test", foreign)
	h.checkCertificate("a.test", "issued")
	if evil := h.domainStatus("evil/evil"); !slices.ContainsFunc(evil.Warnings, func(text string) bool {
		return strings.Contains(text, "is not served for a.test: requests for it are routed in the namespace default")
	}) {
		t.Errorf("the status of a certificate that is not served is %+v", evil)
	}

	// After a restart it is all the same, and nothing is obtained again.
	h.putDomain("own", map[string]any{
		"patterns": []string{"own.test"}, "cert": resourcetest.Renew(t, key, "own.test"), "key": key,
	})

	before, err := h.handshake("a.test")
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Restart(); err != nil {
		t.Fatal(err)
	}

	own, err := h.handshake("own.test")
	if err != nil || own.Issuer.CommonName != "test" {
		t.Errorf("own.test after a restart: %v", err)
	}
	if after, err := h.handshake("a.test"); err != nil || !after.Equal(before) {
		t.Errorf("a.test has another certificate after a restart: %v", err)
	}
}

// A host that had its certificate only because of a domain gets 421 as soon as no domain has it, also
// on connections that are open.
func TestHTTPSMisdirected(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite+`
http://:{$SITE_PORT} {
	dgate
}
`)

	h.putDomain("a", map[string]any{"patterns": []string{"a.test"}})
	h.putDomain("b", map[string]any{"patterns": []string{"b.test"}})
	client := h.client("a.test")
	defer client.CloseIdleConnections()
	get := func(when, host string, want int) {
		t.Helper()
		resp, body, err := h.get(client, host)
		if err != nil || resp.StatusCode != want {
			t.Errorf("%s: GET https://%s = %v with body %q, %v; want status %d", when, host, resp, body, err, want)
		}
	}

	get("with a domain", "a.test", 200)
	h.remove("domain/default/a")
	get("without", "a.test", 421)

	// Caddy has the certificate in memory
	if resp, _, err := h.get(nil, "a.test"); err != nil || resp.StatusCode != 421 {
		t.Errorf("GET of the removed domain over a new connection = %v, %v; want 421", resp, err)
	}
	get("another host over the same connection", "b.test", 200)
	if a, err := harness.Do(t.Context(), harness.Request{
		URL: h.Site, Header: http.Header{"Host": {"a.test"}},
	}); err != nil || a.Status == 421 {
		t.Errorf("GET of the removed domain over plain HTTP = %v, %v; want any status but 421", a, err)
	}

	h.put("namespace/other", `{}`)
	h.putEchoRoute("other")
	h.putDomain("other/a", map[string]any{"patterns": []string{"a.test"}})
	get("when another namespace has it", "a.test", 200)
	if _, body, _ := h.get(client, "a.test"); !strings.Contains(body, `"namespace":"other"`) {
		t.Errorf("it answers %s", body)
	}

	h.putDomain("other/a", map[string]any{"patterns": []string{"a.test"}, "tls": "off"})
	get("when its certificates are off", "a.test", 421)
}

// New certificates are limited; those that are there are not.
func TestHTTPSLimits(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	h.putDomain("each", map[string]any{"patterns": []string{"*.each.test"}, "tls": "each"})
	for i := range 5 {
		h.checkCertificate(fmt.Sprintf("%d.each.test", i), "issued")
	}

	h.checkCertificate("5.each.test", "")
	h.checkCertificate("4.each.test", "issued")
	if err := h.AwaitLog(`certificate issuance limit reached.*"5.each.test".*"per_namespace"`); err != nil {
		t.Error(err)
	}

	h.put("namespace/other", `{}`)
	h.putDomain("other/o", map[string]any{"patterns": []string{"other.test"}})
	h.checkCertificate("other.test", "issued")
	if err := h.Restart(); err != nil {
		t.Fatal(err)
	}

	for i := range 5 {
		h.checkCertificate(fmt.Sprintf("%d.each.test", i), "issued")
	}
	h.checkCertificate("5.each.test", "issued") // the first new one since the start
}

// Certificates that are wanted in advance are there before anybody asks, and others are not.
func TestHTTPSPrefetch(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	h.putDomain(
		"pre",
		map[string]any{"patterns": []string{"a.pre.test", "b.pre.test", "*.c.pre.test"}, "prefetch": true},
	)
	h.putDomain("lazy", map[string]any{"patterns": []string{"lazy.test"}})

	err := harness.Await(func() error {
		for _, name := range h.domainStatus("default/pre").Names {
			if name.Source != "issued" {
				return fmt.Errorf("%s has the source %s: %+v", name.Name, name.Source, name)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}

	if got := h.domainStatus("default/lazy").Names[0].Source; got != "none" {
		t.Errorf("a certificate that nobody wanted is %s", got)
	}
	first := h.domainStatus("default/pre").Names[0]
	if leaf, err := h.handshake("a.pre.test"); err != nil || leaf.SerialNumber.Text(16) != first.Serial {
		t.Errorf("a.pre.test is not served with what was obtained before: %v", err)
	}
}

// What is known about the certificates of a domain can be asked for.
func TestHTTPSStatus(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	cert, key := resourcetest.Certificate(t, "own.test")
	h.putDomain(
		"d",
		map[string]any{"patterns": []string{"a.test", "*.each.test", "own.test", "none.test"}, "tls": "each"},
	)
	h.putDomain("own", map[string]any{"patterns": []string{"own.test"}, "cert": cert, "key": key})
	h.checkCertificate("a.test", "issued")
	h.checkCertificate("x.each.test", "issued")
	h.checkCertificate("own.test", cert)

	got := h.domainStatus("default/d")
	var names []string
	for _, name := range got.Names {
		names = append(names, name.Name+" "+name.Source)
		if name.Source != "issued" {
			continue
		}

		if name.NotAfter == nil {
			t.Errorf("status of an issued certificate = %+v, want its expiry", name)
		}
		if name.Serial == "" {
			t.Errorf("status of an issued certificate = %+v, want its serial number", name)
		}
		if !strings.Contains(name.Issuer, "Caddy Local Authority") {
			t.Errorf("issuer of %s = %q, want Caddy Local Authority", name.Name, name.Issuer)
		}
		if !strings.HasPrefix(name.Storage, "certificates/local/") {
			t.Errorf("storage key of %s = %q, want one below certificates/local/", name.Name, name.Storage)
		}
	}

	diff := gocmp.Diff([]string{"a.test issued", "own.test own", "none.test none", "x.each.test issued"}, names)
	if diff != "" {
		t.Errorf("names (-want +got):\n%s", diff)
	}

	own := h.domainStatus("default/own")
	if own.Certificate == nil {
		t.Errorf("status of a domain with its own certificate = %+v, want that certificate described", own)
	}
	if len(own.Warnings) != 1 || !strings.Contains(own.Warnings[0], "the certificate expires in 0 days") {
		t.Errorf("warnings = %q, want only that the domain's own certificate expires in 0 days", own.Warnings)
	}

	a, err := harness.Get(h.Admin + "/dgate/metrics")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`dgate_domain_certificates{domain="d",namespace="default",source="issued"} 2`,
		`dgate_domain_certificates{domain="own",namespace="default",source="own"} 1`,
		`dgate_domain_certificates_new{namespace="default"} 2`,
		`dgate_domain_certificate_expiry_timestamp_seconds{domain="own",namespace="default",source="own"}`,
	} {
		if !strings.Contains(a.Body, want) {
			t.Errorf("the metrics have no %s", want)
		}
	}

	for _, secret := range []string{"PRIVATE", strings.Split(key, "\n")[1]} {
		if strings.Contains(a.Body+h.Log()+string(encodeJSON(own)), secret) {
			t.Errorf("the key is in the metrics, the log, or the status")
		}
	}
}

// A certificate of its own that ends soon is warned of in the log, and announced as an event.
func TestHTTPSExpiring(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	cert, key := resourcetest.Certificate(t, "own.test")
	h.putDomain("own", map[string]any{"patterns": []string{"own.test"}, "cert": cert, "key": key})

	for _, want := range []string{
		`a domain certificate has expired or expires soon.*"domain":"own"`,
		`"name":"dgate.certificate_expiring".*"domain":"own"`,
	} {
		if err := h.AwaitLog(want); err != nil {
			t.Error(err)
		}
	}
}

// Without a permission module, and with options that are none, the TLS modules do not load.
func TestHTTPSRefusals(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	tests := map[string]struct{ old, new, want string }{
		"no permission": {
			"\ton_demand_tls {\n\t\tpermission dgate\n\t}\n",
			"",
			"get_certificate dgate needs a permission module.*on_demand_tls",
		},
		"an option of permission": {"permission dgate", "permission dgate x", "[Ww]rong argument count"},
		"a block of permission": {
			"permission dgate", "permission dgate {\n\t\t\tx\n\t\t}", "permission dgate takes no options",
		},
		"an option of certificate": {"get_certificate dgate", "get_certificate dgate x", "[Ww]rong argument count"},
		"a limit": {
			"per_namespace 5", "per_namespace -1", "per_namespace must be a number of certificates, or off",
		},
		"an unknown limit": {
			"per_namespace 5", "per_minute 1", "available: per_hour, per_namespace and per_registered_domain",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Replace(httpsOptions+httpsSite, tt.old, tt.new))
			out, err := c.Command(
				t.Context(), "caddy", "validate", "--config", c.Caddyfile, "--adapter", "caddyfile",
			).CombinedOutput()
			if err == nil || !regexp.MustCompile("(?s)"+tt.want).Match(out) {
				t.Errorf("caddy validate = %v, want a failure that matches %q:\n%s", err, tt.want, out)
			}
		})
	}
}
