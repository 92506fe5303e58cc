package peer

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"time"
)

// memberLabel is the HKDF label for deriving the CA's key from the cluster secret.
const memberLabel = "dgate/raft/ca/v1"

const (
	// dnsName is the DNS name in every node certificate derived from a secret.
	dnsName = "dgate-cluster"
	// leafLifetime is how long a node certificate is valid after its creation. leafSkew is how far NotBefore is
	// backdated, so that peers whose clocks are behind accept the certificate.
	leafLifetime = 30 * 24 * time.Hour
	leafSkew     = 48 * time.Hour
	// leafRenewAge is the age after which the next handshake creates a new certificate. Certificates are not persisted.
	leafRenewAge = 10 * 24 * time.Hour
)

// authority is a CA derived from a secret. Anyone who knows the secret can sign with it.
type authority struct {
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

// newAuthority derives the CA from the secret and the cluster name. Every node gets an identical CA certificate,
// because the template has no random fields and Ed25519 signatures are deterministic.
func newAuthority(secret *Secret, cluster string) (*authority, error) {
	seed := secret.Derive(cluster, memberLabel)
	key := ed25519.NewKeyFromSeed(seed[:])
	keyHash := sha256.Sum256(key.Public().(ed25519.PublicKey))
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{Organization: []string{"DGate cluster"}, CommonName: cluster},
		NotBefore:             time.Unix(0, 0).UTC(), // valid even on a machine whose clock starts at 1970
		NotAfter:              time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
		// set explicitly, because the crypto/x509 default varies between Go versions
		SubjectKeyId: keyHash[:20],
	}

	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &authority{cert: cert, key: key}, err
}

// issueLeaf issues a node certificate for serverID, with a newly generated key.
func (a *authority) issueLeaf(cluster, serverID string, now time.Time) (*tls.Certificate, error) {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}

	serial := make([]byte, 16)
	rand.Read(serial) //nolint:errcheck // never fails, by contract
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(bytes.TrimLeft(serial, "\x00")),
		Subject:      pkix.Name{CommonName: serverID},
		NotBefore:    now.Add(-leafSkew),
		NotAfter:     now.Add(leafLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:     []string{dnsName},
		URIs:         []*url.URL{{Scheme: "dgate", Host: cluster, Path: "/node/" + serverID}},
	}

	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, public, a.key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: cert}, err
}
