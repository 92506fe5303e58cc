// Package resourcetest creates certificates and keys for tests of resources. Only tests import it.
package resourcetest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"testing"
	"time"
)

// Certificate returns a self-signed certificate for host names and IP addresses that is valid for an hour, and its
// private key, both in PEM.
func Certificate(tb testing.TB, names ...string) (cert, key string) {
	tb.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}

	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		tb.Fatal(err)
	}
	key = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	return Renew(tb, key, names...), key
}

// Renew returns another certificate for a private key in PEM.
func Renew(tb testing.TB, key string, names ...string) (cert string) {
	tb.Helper()
	return selfSign(tb, key, time.Now().Add(time.Hour), names)
}

// Expired returns an expired certificate for a private key in PEM.
func Expired(tb testing.TB, key string, names ...string) (cert string) {
	tb.Helper()
	return selfSign(tb, key, time.Now().Add(-time.Hour), names)
}

// Until returns a certificate for a private key in PEM that expires at end. It is valid from 90 days before that, or
// from now if that is earlier.
func Until(tb testing.TB, key string, end time.Time, names ...string) (cert string) {
	tb.Helper()
	return selfSign(tb, key, end, names)
}

// selfSign returns a self-signed certificate in PEM for names, with a private key in PEM. It expires at end.
func selfSign(tb testing.TB, key string, end time.Time, names []string) string {
	tb.Helper()
	block, _ := pem.Decode([]byte(key))
	private, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		tb.Fatal(err)
	}

	template := x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()),
		Subject:      pkix.Name{CommonName: "test"},
		NotBefore:    earlier(end.Add(-90*24*time.Hour), time.Now().Add(-time.Minute)),
		NotAfter:     end,
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}

	signer := private.(crypto.Signer)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, signer.Public(), signer)
	if err != nil {
		tb.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// Chain returns a certificate for names, the intermediate that has signed it, and their root, each in PEM. It also
// returns the private key of the first.
func Chain(tb testing.TB, names ...string) (chain []string, key string) {
	tb.Helper()

	// Both lists are in the order leaf, intermediate, root.
	privateKeys := make([]*ecdsa.PrivateKey, 3)
	templates := make([]*x509.Certificate, 3)
	for i, subject := range []string{"leaf", "intermediate", "root"} {
		var err error
		if privateKeys[i], err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			tb.Fatal(err)
		}
		templates[i] = &x509.Certificate{
			SerialNumber:          big.NewInt(int64(i + 1)),
			Subject:               pkix.Name{CommonName: subject},
			NotBefore:             time.Now().Add(-time.Hour),
			NotAfter:              time.Now().Add(time.Hour),
			BasicConstraintsValid: true,
			IsCA:                  subject != "leaf",
		}
	}
	templates[0].DNSNames = names

	for i, template := range templates {
		issuer := min(i+1, 2) // the root signs itself
		der, err := x509.CreateCertificate(
			rand.Reader, template, templates[issuer], privateKeys[i].Public(), privateKeys[issuer],
		)
		if err != nil {
			tb.Fatal(err)
		}
		chain = append(chain, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	}

	der, err := x509.MarshalPKCS8PrivateKey(privateKeys[0])
	if err != nil {
		tb.Fatal(err)
	}
	return chain, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}
