package node

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// writeClusterFiles writes a node's key, a certificate for it that lasts a day, and a CA of a year's age that expires
// at caExpiry. It returns the expiry of the node's certificate.
func writeClusterFiles(t *testing.T, c *harness.Caddy, caExpiry time.Time) time.Time {
	t.Helper()
	write := func(name, kind string, der []byte, err error) {
		if err != nil {
			t.Fatalf("creating %s: %v", name, err)
		}
		fixture.WriteFile(t, c, name, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.MarshalPKCS8PrivateKey(key)
	write("node.key", "PRIVATE KEY", der, err)

	ca := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "company"},
		NotBefore:             time.Now().AddDate(-1, 0, 0),
		NotAfter:              caExpiry,
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err = x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	write("ca.pem", "CERTIFICATE", der, err)

	leaf := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "node"},
		NotBefore:   time.Now().Add(-time.Minute),
		NotAfter:    time.Now().AddDate(0, 0, 1),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err = x509.CreateCertificate(rand.Reader, leaf, ca, key.Public(), key)
	write("node.pem", "CERTIFICATE", der, err)
	return leaf.NotAfter
}

func TestExpiringCertificatesAreReported(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Replace(fixture.Caddyfile, "storage memory", `
		encryption_key `+strings.Repeat("k", 32)+`
		cluster {
			listen {$RAFT_ADDR}
			tls {
				ca ca.pem
				cert node.pem
				key node.key
			}
		}`))
	soon := time.Now().Add(2 * time.Hour)
	writeClusterFiles(t, c, soon)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	_, key := resourcetest.Certificate(t)
	g.Put("secret", "bank", fixture.Fields{"data": resourcetest.Until(t, key, soon) + key})
	g.Service("bank", fixture.Fields{"clientCertificate": "bank"}, "https://"+ports.Free(t))

	const bank = `{namespace="default",service="bank"}`
	timestamp := func(at time.Time) string { return fmt.Sprint(" ", float64(at.Unix())) }
	g.Shows(t, "/metrics",
		"dgate_cluster_certificate_expiry_timestamp_seconds"+timestamp(soon),
		"dgate_cluster_certificate_expiring 1",
		"dgate_service_certificate_expiry_timestamp_seconds"+bank+timestamp(soon),
		"dgate_service_certificate_expiring"+bank+" 1",
	)

	date := soon.UTC().Format(time.RFC3339)
	g.WantText("status", g.CLI("status"), "CN=company", "service default/bank: the certificate expires on "+date)
	g.AwaitStatus(g.Admin+"/dgate/readyz", http.StatusOK)
	g.AwaitEvent("cluster tls", "failing")
	if err := c.AwaitLog("cluster tls: the CA certificate .* expires on " + date); err != nil {
		t.Error(err)
	}

	// The renewal shows without a handshake. The new certificates are short-lived, but not expiring.
	g.Put("secret", "bank", fixture.Fields{"data": resourcetest.Until(t, key, time.Now().AddDate(0, 0, 20)) + key})
	renewed := writeClusterFiles(t, c, time.Now().AddDate(1, 0, 0))
	g.Eventually(func() error {
		want := "dgate_cluster_certificate_expiry_timestamp_seconds" + timestamp(renewed) + "\n"
		if !strings.Contains(g.Page(t, "/metrics"), want) {
			return fmt.Errorf("after the renewal, the metrics lack %s", want)
		}
		return nil
	})
	g.Shows(t, "/metrics", "dgate_cluster_certificate_expiring 0", "dgate_service_certificate_expiring"+bank+" 0")
}
