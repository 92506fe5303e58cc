package clientcert

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// maxNotes is how many notes a domain gets, and maxNamedSerials how many serial numbers each of them names.
	maxNotes        = 10
	maxNamedSerials = 3

	// shortFingerprint is the number of digits with which a plan identifies a CA.
	shortFingerprint = 8
)

// CoverageNotes says which certificates stay valid although a list seems to revoke them: those of a CA's other key, and
// those that only one of two domains revokes. Of others, it ignores v itself and the domains of other namespaces.
//
// These are no warnings, because a warning would stop the deployment that revokes a certificate.
func (v *Verifier) CoverageNotes(others []*Verifier) []string {
	var notes []string
	for _, other := range others {
		if other.domain.Namespace == v.domain.Namespace && other.lists != v.lists {
			notes = append(notes, v.notesOnOtherDomain(other)...)
			notes = append(notes, other.notesOnOtherDomain(v)...)
		}
	}
	slices.Sort(notes)

	notes = slices.Compact(append(v.notesOnOtherKeys(), notes...))
	if more := len(notes) - maxNotes; more > 0 {
		notes = append(notes[:maxNotes], fmt.Sprintf("%s has %d more such notes", v.domain, more))
	}
	return notes
}

// notesOnOtherKeys describes the CAs that have the name of a list's issuer, but another key. A CA that changes its key
// may sign one list for both. That list cannot apply by name, because unrelated CAs share names and serial numbers.
func (v *Verifier) notesOnOtherKeys() (notes []string) {
	t := v.trust()
	for _, ca := range t.cas {
		var serials []string
		for _, signer := range t.cas {
			if signer.name == ca.name && signer.publicKey != ca.publicKey {
				serials = append(serials, t.uncoveredSerials(signer, ca)...)
			}
		}
		if len(serials) == 0 || ca.Revoked {
			continue
		}

		notes = append(notes, fmt.Sprintf(
			"%s: the list of %s does not cover the certificates of that CA's other key (fingerprint %s…, valid from "+
				"%s); if that key has issued %s, add a current list that it has signed",
			v.domain, ca.Subject, ca.Fingerprint[:shortFingerprint], ca.NotBefore.Format(time.DateOnly),
			describeSerials(serials),
		))
	}
	return notes
}

// uncoveredSerials returns the serial numbers that signer has listed since the last list of ca, and that ca has not.
func (t *trust) uncoveredSerials(signer, ca CA) (serials []string) {
	for _, list := range t.listsOf(signer.publicKey) {
		isAsRecent := func(own *CRL) bool { return !own.isOlderThan(list) }
		if !slices.ContainsFunc(t.listsOf(ca.publicKey), isAsRecent) {
			serials = append(serials, t.unrevoked(ca.publicKey, list.serials)...)
		}
	}
	return serials
}

// notesOnOtherDomain describes the certificates that v revokes, and that are valid for other.
func (v *Verifier) notesOnOtherDomain(other *Verifier) (notes []string) {
	if v.lists.Value() == "" {
		return nil
	}

	own := v.trust()
	theirs := other.trust()
	for _, ca := range own.cas {
		if !theirs.trustsIssuer(ca, own) {
			continue
		}

		var serials []string
		for _, list := range own.listsOf(ca.publicKey) {
			if !theirs.replaces(list, own) {
				serials = append(serials, theirs.unrevoked(ca.publicKey, list.serials)...)
			}
		}
		if len(serials) > 0 {
			notes = append(notes, fmt.Sprintf(
				"%s revokes %s of %s, but %s trusts that CA too, and leads to the same namespace; "+
					"store the list there as well",
				v.domain, describeSerials(serials), ca.Subject, other.domain,
			))
		}
	}
	return notes
}

// trustsIssuer reports whether t accepts the clients of a CA of other, which may send the intermediates of other.
func (t *trust) trustsIssuer(ca CA, other *trust) bool {
	if i := slices.IndexFunc(t.cas, func(own CA) bool { return own.publicKey == ca.publicKey }); i >= 0 {
		return !t.cas[i].Revoked
	}
	if bytes.Equal(ca.cert.RawIssuer, ca.cert.RawSubject) { // a root
		return false
	}

	paths, err := ca.cert.Verify(x509.VerifyOptions{
		Roots:         t.roots,
		Intermediates: other.roots,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil && t.findRevoked(paths) == nil
}

// describeSerials names the first few serial numbers, as in "serials 1, 2, 3 and 4 more". It reorders the slice.
func describeSerials(serials []string) string {
	slices.Sort(serials)
	serials = slices.Compact(serials)

	switch more := len(serials) - maxNamedSerials; {
	case len(serials) == 1:
		return "serial " + serials[0]
	case more > 0:
		return fmt.Sprintf("serials %s and %d more", strings.Join(serials[:maxNamedSerials], ", "), more)
	}
	return "serials " + strings.Join(serials, ", ")
}
