package clientcert

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"math/big"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// CA describes a certificate of clientCA.
type CA struct {
	// Subject is the CA's name, in the form of RFC 4514.
	Subject string `json:"subject"`
	// Fingerprint is the SHA-256 of the certificate, in hexadecimal.
	Fingerprint string `json:"fingerprint"`
	// NotBefore and NotAfter bound the validity period.
	NotBefore time.Time `json:"notBefore"`
	NotAfter  time.Time `json:"notAfter"`
	// Revoked is set if a list of the namespace revokes this CA, or one above it.
	Revoked bool `json:"revoked,omitempty"`

	publicKey string
	name      string // Subject in full
	cert      *x509.Certificate
}

// CRL describes a revocation list of clientCRL.
type CRL struct {
	// Issuer is the name of the CA that has signed the list, in the form of RFC 4514.
	Issuer string `json:"issuer"`
	// Fingerprint is the SHA-256 of the list, in hexadecimal.
	Fingerprint string `json:"fingerprint"`
	// ThisUpdate is when the list was issued, and NextUpdate when the CA has promised the next.
	ThisUpdate time.Time `json:"thisUpdate"`
	NextUpdate time.Time `json:"nextUpdate,omitzero"`
	// Revoked is the number of certificates that the list revokes.
	Revoked int `json:"revoked"`

	domain    resource.Key // the one that stores the list
	der       []byte
	signerKey string
	number    *big.Int // may be nil
	partition string   // "" if the list is for all certificates of its CA
	isDelta   bool
	serials   map[string]bool
}

// trust is the parsed form of a domain's clientCA and clientCRL.
type trust struct {
	roots *x509.CertPool
	cas   []CA
	crls  []CRL

	// keysByName has the public keys of the CAs. A CA that has changed its key has several.
	keysByName map[string][]string
	// err says why the lists cannot be read. No certificate is valid then.
	err error
}

func parseTrust(d *resource.Domain) *trust {
	// An unreadable bundle leaves the pool empty. A nil pool would stand for the system's roots.
	t := &trust{roots: x509.NewCertPool(), keysByName: map[string][]string{}}

	var lists []resource.RevocationList
	lists, t.err = d.RevocationLists()
	isKnown := map[string]bool{} // a file may have a block twice
	for _, list := range lists {
		if !isKnown[string(list.Raw)] {
			t.addList(d.Key(), list)
		}
		isKnown[string(list.Raw)] = true
	}

	for _, cert := range d.ClientCAs() {
		if !isKnown[string(cert.Raw)] {
			t.addCA(cert)
		}
		isKnown[string(cert.Raw)] = true
	}
	return t
}

func (t *trust) addList(domain resource.Key, list resource.RevocationList) {
	serials := map[string]bool{}
	for _, serial := range list.RevokedSerials() {
		serials[serial] = true
	}

	t.crls = append(t.crls, CRL{
		Issuer:      shorten(resource.DistinguishedName(list.RawIssuer)),
		Fingerprint: fingerprintOf(list.Raw),
		ThisUpdate:  list.ThisUpdate.UTC(),
		NextUpdate:  list.NextUpdate.UTC(),
		Revoked:     len(serials),
		domain:      domain,
		der:         list.Raw,
		signerKey:   keyOf(list.Signer),
		number:      list.Number,
		partition:   list.Partition(),
		isDelta:     list.IsDelta(),
		serials:     serials,
	})
}

func (t *trust) addCA(cert *x509.Certificate) {
	name := resource.DistinguishedName(cert.RawSubject)
	t.keysByName[name] = append(t.keysByName[name], keyOf(cert))

	t.roots.AddCert(cert)
	t.cas = append(t.cas, CA{
		Subject:     shorten(name),
		Fingerprint: fingerprintOf(cert.Raw),
		NotBefore:   cert.NotBefore.UTC(),
		NotAfter:    cert.NotAfter.UTC(),
		publicKey:   keyOf(cert),
		name:        name,
		cert:        cert,
	})
}

// CAs describes the certificates of clientCA. The result must not be modified; see [Revocations.MarkRevoked].
func (v *Verifier) CAs() []CA { return v.trust().cas }

// CRLs describes the lists of clientCRL. The result must not be modified.
func (v *Verifier) CRLs() []CRL { return v.trust().crls }

func fingerprintOf(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}
