package node

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestDefaultCertificate(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	own := func(name string, priority int, isDefault bool) string {
		cert, key := resourcetest.Certificate(t, name+".test")
		h.putDomain(name, fields{
			"patterns": []string{name + ".test"}, "cert": cert, "key": key,
			"priority": priority, "defaultCert": isDefault,
		})
		return cert
	}

	plain := own("plain", 9, false)
	h.checkCertificate("", "")
	first, second := own("first", 2, true), own("second", 1, true)
	h.putDomain("auto", fields{"patterns": []string{"auto.test"}})
	for name, want := range map[string]string{
		"": first, "unknown.test": first, "plain.test": plain, "second.test": second, "auto.test": "issued",
	} {
		h.checkCertificate(name, want)
	}

	h.putDomain("plain", fields{"patterns": []string{"plain.test"}, "tls": "off"})
	if res, _, err := h.get(nil, "plain.test"); err != nil || res.StatusCode != 200 {
		t.Errorf("a name that has changed to the default certificate: %v, %v", res, err)
	}
	h.remove("domain/default/first")
	h.checkCertificate("unknown.test", second)
	h.remove("domain/default/second")
	h.checkCertificate("unknown.test", "")

	err := fixture.PutServed(h.Caddy, "domain/default/none", `{"patterns": ["none.test"], "defaultCert": true}`)
	if err == nil || !strings.Contains(err.Error(), "needs cert and key") {
		t.Errorf("defaultCert without a certificate: %v", err)
	}
}

func TestDefaultCertificateBesideAnotherPermission(t *testing.T) {
	t.Parallel()
	ask := "ask " + harness.NewUpstream(t, "ask", harness.HTTP).URL
	h := startHTTPS(t, harness.Replace(httpsOptions, "permission dgate", ask)+httpsSite)
	cert, key := resourcetest.Certificate(t, "a.test")
	h.putDomain("a", fields{"patterns": []string{"a.test"}, "cert": cert, "key": key, "defaultCert": true})
	h.checkCertificate("", cert)
	h.checkCertificate("allowed.test", "issued")
}
