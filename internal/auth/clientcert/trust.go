package clientcert

import (
	"bytes"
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
	// Revoked is set if a list revokes this CA, or one above it.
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

	der       []byte
	signerKey string
	number    *big.Int // may be nil
	partition string   // "" if the list is for all certificates of its CA
	isDelta   bool
	serials   []string
}

// trust is the parsed form of a domain's clientCA and clientCRL.
type trust struct {
	roots *x509.CertPool
	cas   []CA
	crls  []CRL

	// revoked has the revoked serial numbers, by their issuer's public key, because CAs can share a name.
	revoked map[string]map[string]bool
	// revokedCAs has the DER of revoked certificates in clientCA. A path ends at one, without its issuer.
	revokedCAs map[string]bool
	// err says why the lists cannot be read. No certificate is valid then.
	err error
}

func parseTrust(d *resource.Domain) *trust {
	// An unreadable bundle leaves the pool empty. A nil pool would stand for the system's roots.
	t := &trust{roots: x509.NewCertPool(), revoked: map[string]map[string]bool{}, revokedCAs: map[string]bool{}}

	var lists []resource.RevocationList
	lists, t.err = d.RevocationLists()
	isKnown := map[string]bool{} // a file may have a block twice
	for _, list := range lists {
		if !isKnown[string(list.Raw)] {
			t.addList(list)
		}
		isKnown[string(list.Raw)] = true
	}

	certs := d.ClientCAs()
	for _, cert := range certs {
		if t.revoked[string(cert.RawSubjectPublicKeyInfo)] != nil {
			t.markRevokedCAs(cert, certs)
		}
	}

	for _, cert := range certs {
		if !isKnown[string(cert.Raw)] {
			t.addCA(cert)
		}
		isKnown[string(cert.Raw)] = true
	}
	return t
}

func (t *trust) addList(list resource.RevocationList) {
	key := string(list.Signer.RawSubjectPublicKeyInfo)
	if t.revoked[key] == nil {
		t.revoked[key] = map[string]bool{}
	}

	serials := list.RevokedSerials()
	for _, serial := range serials {
		t.revoked[key][serial] = true
	}

	t.crls = append(t.crls, CRL{
		Issuer:      shorten(resource.DistinguishedName(list.RawIssuer)),
		Fingerprint: fingerprintOf(list.Raw),
		ThisUpdate:  list.ThisUpdate.UTC(),
		NextUpdate:  list.NextUpdate.UTC(),
		Revoked:     len(serials),
		der:         list.Raw,
		signerKey:   key,
		number:      list.Number,
		partition:   list.Partition(),
		isDelta:     list.IsDelta(),
		serials:     serials,
	})
}

func (t *trust) addCA(cert *x509.Certificate) {
	t.roots.AddCert(cert)
	t.cas = append(t.cas, CA{
		Subject:     shorten(resource.DistinguishedName(cert.RawSubject)),
		Fingerprint: fingerprintOf(cert.Raw),
		NotBefore:   cert.NotBefore.UTC(),
		NotAfter:    cert.NotAfter.UTC(),
		Revoked:     t.revokedCAs[string(cert.Raw)],
		publicKey:   string(cert.RawSubjectPublicKeyInfo),
		name:        resource.DistinguishedName(cert.RawSubject),
		cert:        cert,
	})
}

// markRevokedCAs marks those of certs that issuer has revoked, and the ones below them.
func (t *trust) markRevokedCAs(issuer *x509.Certificate, certs []*x509.Certificate) {
	for _, cert := range certs {
		// A root may have the same serial number as a certificate that it has issued.
		isSameCA := bytes.Equal(cert.RawSubjectPublicKeyInfo, issuer.RawSubjectPublicKeyInfo)
		if isSameCA || t.revokedCAs[string(cert.Raw)] || !bytes.Equal(cert.RawIssuer, issuer.RawSubject) {
			continue
		}

		isRevoked := t.revokedCAs[string(issuer.Raw)] || t.isListed(cert, issuer)
		// CheckSignatureFrom would reject SHA-1, and so leave such a CA trusted.
		if isRevoked && issuer.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil {
			t.revokedCAs[string(cert.Raw)] = true
			t.markRevokedCAs(cert, certs)
		}
	}
}

// isListed reports whether a list of issuer has the serial number of cert.
func (t *trust) isListed(cert, issuer *x509.Certificate) bool {
	return t.revoked[string(issuer.RawSubjectPublicKeyInfo)][cert.SerialNumber.Text(16)]
}

// findRevoked returns a revoked certificate of any verified path, or nil.
func (t *trust) findRevoked(paths [][]*x509.Certificate) *x509.Certificate {
	for _, path := range paths {
		for i, issuer := range path[1:] {
			if t.isListed(path[i], issuer) {
				return path[i]
			}
		}
		if anchor := path[len(path)-1]; t.revokedCAs[string(anchor.Raw)] {
			return anchor
		}
	}
	return nil
}

// CAs describes the certificates of clientCA. The result must not be modified.
func (v *Verifier) CAs() []CA { return v.trust().cas }

// CRLs describes the lists of clientCRL. The result must not be modified.
func (v *Verifier) CRLs() []CRL { return v.trust().crls }

func fingerprintOf(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}
