package clientcert

import (
	"crypto/x509"
	"fmt"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Revocations holds the lists of all domains of a namespace. They apply together, because each of the domains leads to
// the same routes. A nil Revocations revokes nothing.
type Revocations struct {
	index func() *revocationIndex
}

// revocationIndex identifies CAs by their public keys, because unrelated CAs can share a name.
type revocationIndex struct {
	lists      map[string][]*CRL   // by the key that has signed them
	otherKeys  map[string][]string // the keys that a domain trusts under the same name as this one
	revokedCAs map[string]bool     // the DER of revoked CAs in clientCA; a path ends at one, without its issuer
}

// NewRevocations returns the revocations of the domains of a namespace, or nil if they have no lists.
func NewRevocations(verifiers ...*Verifier) *Revocations {
	if !slices.ContainsFunc(verifiers, func(v *Verifier) bool { return v.lists.Value() != "" }) {
		return nil
	}
	return &Revocations{index: sync.OnceValue(func() *revocationIndex { return newRevocationIndex(verifiers) })}
}

func newRevocationIndex(verifiers []*Verifier) *revocationIndex {
	index := &revocationIndex{
		lists:      map[string][]*CRL{},
		otherKeys:  map[string][]string{},
		revokedCAs: map[string]bool{},
	}

	cas := map[string]*x509.Certificate{} // by fingerprint, since many domains may have the same
	for _, v := range verifiers {
		t := v.trust()
		index.addLists(t)
		index.addOtherKeys(t)
		for _, ca := range t.cas {
			cas[ca.Fingerprint] = ca.cert
		}
	}

	byIssuer := map[string][]*x509.Certificate{}
	for _, cert := range cas {
		byIssuer[string(cert.RawIssuer)] = append(byIssuer[string(cert.RawIssuer)], cert)
	}
	for _, cert := range cas {
		if key := keyOf(cert); index.lists[key] != nil || index.otherKeys[key] != nil {
			index.markRevokedCAs(cert, byIssuer)
		}
	}
	return index
}

func (x *revocationIndex) addLists(t *trust) {
	for i := range t.crls {
		list := &t.crls[i]
		isSame := func(known *CRL) bool { return known.Fingerprint == list.Fingerprint }
		if !slices.ContainsFunc(x.lists[list.signerKey], isSame) {
			x.lists[list.signerKey] = append(x.lists[list.signerKey], list)
		}
	}
}

// addOtherKeys records which keys belong to one CA. A shared name shows that only within a domain: the CAs of two
// partners with their own domains may both have the default name of some tool.
func (x *revocationIndex) addOtherKeys(t *trust) {
	for _, ca := range t.cas {
		for _, key := range t.keysByName[ca.name] {
			if key != ca.publicKey && !slices.Contains(x.otherKeys[ca.publicKey], key) {
				x.otherKeys[ca.publicKey] = append(x.otherKeys[ca.publicKey], key)
			}
		}
	}
}

// markRevokedCAs marks the CAs that issuer has revoked, and the ones below them.
func (x *revocationIndex) markRevokedCAs(issuer *x509.Certificate, byIssuer map[string][]*x509.Certificate) {
	for _, cert := range byIssuer[string(issuer.RawSubject)] {
		// A root may have the same serial number as a certificate that it has issued.
		if keyOf(cert) == keyOf(issuer) || x.revokedCAs[string(cert.Raw)] {
			continue
		}

		isRevoked := x.revokedCAs[string(issuer.Raw)] || x.findList(cert, issuer, nil) != nil
		// CheckSignatureFrom would reject SHA-1, and so leave such a CA trusted.
		if isRevoked && issuer.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil {
			x.revokedCAs[string(cert.Raw)] = true
			x.markRevokedCAs(cert, byIssuer)
		}
	}
}

// findList returns a list that revokes cert, or nil. namesakes are further keys that have the name of issuer.
func (x *revocationIndex) findList(cert, issuer *x509.Certificate, namesakes []string) *CRL {
	serial := cert.SerialNumber.Text(16)
	own := x.lists[keyOf(issuer)]
	for _, list := range own {
		if list.serials[serial] {
			return list
		}
	}

	// A CA that changes its key may sign one list for both. But a key with a current list of its own speaks for
	// itself, which keeps unrelated CAs apart that share a name and serial numbers.
	for _, key := range slices.Concat(x.otherKeys[keyOf(issuer)], namesakes) {
		for _, list := range x.lists[key] {
			if list.serials[serial] && !slices.ContainsFunc(own, list.isSupersededBy) {
				return list
			}
		}
	}
	return nil
}

// check returns an error if a certificate is revoked on any of the paths that v has verified.
func (r *Revocations) check(v *Verifier, paths [][]*x509.Certificate) error {
	if r == nil {
		return nil
	}

	index := r.index()
	for _, path := range paths {
		for i, issuer := range path[1:] {
			// The client may have sent the new certificate of an intermediate whose old one is in clientCA.
			namesakes := v.trust().keysByName[resource.DistinguishedName(issuer.RawSubject)]
			switch list := index.findList(path[i], issuer, namesakes); {
			case list == nil:
			case v.trust().hasList(*list):
				return revokedError(path[i])
			default:
				return fmt.Errorf("%w by a list of %s", revokedError(path[i]), list.domain)
			}
		}
		if anchor := path[len(path)-1]; index.revokedCAs[string(anchor.Raw)] {
			return revokedError(anchor)
		}
	}
	return nil
}

func revokedError(cert *x509.Certificate) error {
	subject := shorten(resource.DistinguishedName(cert.RawSubject))
	return fmt.Errorf("serial %x (%s) %w", cert.SerialNumber, subject, errRevoked)
}

// MarkRevoked returns a copy of cas in which Revoked is set.
func (r *Revocations) MarkRevoked(cas []CA) []CA {
	marked := slices.Clone(cas)
	for i, ca := range cas {
		marked[i].Revoked = r != nil && r.index().revokedCAs[string(ca.cert.Raw)]
	}
	return marked
}

func keyOf(cert *x509.Certificate) string { return string(cert.RawSubjectPublicKeyInfo) }
