package resource

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// maxClientCRL is the size limit of clientCRL, in bytes of PEM. Each version stays in the history, which all
	// resources share.
	maxClientCRL = 1 << 20
	// MaxClientCRLFile is the size limit of a file for clientCRL, which may be UTF-16, or have text around its blocks.
	MaxClientCRLFile = 16 * maxClientCRL

	crlBlockType = "X509 CRL"

	// removeFromCRL is the reason code with which a delta CRL ends a hold (RFC 5280, section 5.3.1).
	removeFromCRL = 8
	// issuingDistributionPoint is the OID of the extension that gives a list's scope (RFC 5280, section 5.2.5).
	issuingDistributionPoint = "2.5.29.28"
	// deltaCRLIndicator is the OID of the extension that marks a delta CRL (RFC 5280, section 5.2.4).
	deltaCRLIndicator = "2.5.29.27"
)

var errClientCRLTooLarge = fmt.Errorf(
	"must not be larger than %d bytes as PEM; give this domain's clients their own CA, whose list is shorter",
	maxClientCRL,
)

// RevocationList is a list of clientCRL whose signature has been verified.
type RevocationList struct {
	*x509.RevocationList
	// Signer is the certificate of clientCA that has signed the list.
	Signer *x509.Certificate
}

// RevokedSerials returns the serial numbers that the list revokes, in hexadecimal.
func (l RevocationList) RevokedSerials() []string {
	var serials []string
	for _, entry := range l.RevokedCertificateEntries {
		if entry.ReasonCode != removeFromCRL {
			serials = append(serials, entry.SerialNumber.Text(16))
		}
	}
	return serials
}

// IsDelta reports whether the list has only the changes since a base list.
func (l RevocationList) IsDelta() bool {
	return findExtension(l.RevocationList, deltaCRLIndicator) != nil
}

// Partition identifies the part of the CA's certificates that the list is for. It is "" for all of them.
func (l RevocationList) Partition() string {
	return string(findExtension(l.RevocationList, issuingDistributionPoint))
}

// findExtension returns the value of a list's extension, or nil.
func findExtension(list *x509.RevocationList, oid string) []byte {
	for _, extension := range list.Extensions {
		if extension.Id.String() == oid {
			return extension.Value
		}
	}
	return nil
}

// RevocationLists parses and verifies the lists of clientCRL.
func (d *Domain) RevocationLists() ([]RevocationList, error) {
	if d.ClientCRL == "" {
		return nil, nil
	}

	// Other fields have a generic error for their size, but this one needs advice.
	blocks, err := decodePEM("clientCRL", base64ListsToPEM(d.ClientCRL), MaxClientCRLFile)
	if err != nil {
		return nil, err
	}
	if len(blocks) == 0 {
		return nil, Invalid("clientCRL", "", "must contain a revocation list in PEM")
	}

	cas := d.ClientCAs()
	lists := make([]RevocationList, len(blocks))
	for i, block := range blocks {
		if block.Type != crlBlockType {
			return nil, Invalid(
				"clientCRL", "", "must contain only revocation lists, but has a block of type %s", block.Type,
			)
		}
		if lists[i], err = parseRevocationList(block.Bytes, cas); err != nil {
			return nil, Invalid("clientCRL", "", "has an unusable list, number %d of %d: %s", i+1, len(blocks), err)
		}
	}
	return lists, nil
}

// normalizeClientCRL validates d.ClientCRL, and rewrites it as canonical PEM. d.ClientCA must be normalized.
func (d *Domain) normalizeClientCRL() error {
	if d.ClientCRL != "" && d.ClientCA == "" {
		return Invalid("clientCRL", "", "needs clientCA")
	}

	lists, err := d.RevocationLists()
	if err != nil {
		return err
	}

	var canonical strings.Builder
	for _, list := range lists {
		canonical.Write(pem.EncodeToMemory(&pem.Block{Type: crlBlockType, Bytes: list.Raw}))
	}
	if canonical.Len() > maxClientCRL {
		return Invalid("clientCRL", "", "%s", errClientCRLTooLarge)
	}

	d.ClientCRL = canonical.String()
	return nil
}

func parseRevocationList(der []byte, cas []*x509.Certificate) (RevocationList, error) {
	list, err := x509.ParseRevocationList(der)
	switch {
	case err != nil && isVersion1(der):
		return RevocationList{}, errors.New("it is version 1; for version 2, set crlnumber in OpenSSL's configuration")
	case err != nil:
		return RevocationList{}, errors.New(strings.TrimPrefix(err.Error(), "x509: "))
	case isIndirect(list):
		return RevocationList{}, errors.New("it is an indirect CRL; use the list of the issuing CA itself")
	}

	signer, err := findSigner(list, cas)
	return RevocationList{RevocationList: list, Signer: signer}, err
}

// findSigner returns the CA that has signed a list. Several CAs can have the name of its issuer.
func findSigner(list *x509.RevocationList, cas []*x509.Certificate) (*x509.Certificate, error) {
	issuer := truncateMessage(DistinguishedName(list.RawIssuer))
	problem := fmt.Errorf(
		"its issuer %s is not in clientCA; add that certificate, even if it is an intermediate, or remove the list",
		issuer,
	)

	for _, ca := range casNamed(list.RawIssuer, cas) {
		err := list.CheckSignatureFrom(ca)
		if err == nil {
			return ca, nil
		}
		problem = fmt.Errorf("%s in clientCA has not signed it; use the list of that CA, or add the list's CA", issuer)
		if errors.Is(err, x509.ConstraintViolationError{}) {
			problem = fmt.Errorf("%s may not sign lists; its certificate needs CA:TRUE and the usage cRLSign", issuer)
		}
	}
	return nil, problem
}

// casNamed returns the CAs that have a name, in any encoding: cfssl writes PrintableString where OpenSSL has written
// UTF8String. Those with the same encoding come first.
func casNamed(name []byte, cas []*x509.Certificate) []*x509.Certificate {
	var identical, reencoded []*x509.Certificate
	for _, ca := range cas {
		switch {
		case bytes.Equal(ca.RawSubject, name):
			identical = append(identical, ca)
		case DistinguishedName(ca.RawSubject) == DistinguishedName(name):
			reencoded = append(reencoded, ca)
		}
	}
	return append(identical, reencoded...)
}

// isVersion1 reports whether a list begins with its signature algorithm, where later versions have their number.
func isVersion1(der []byte) bool {
	var list struct{ Signed struct{ First asn1.RawValue } }
	_, err := asn1.Unmarshal(der, &list)
	return err == nil && list.Signed.First.Tag == asn1.TagSequence
}

// isIndirect reports whether a list may revoke certificates of other CAs than its issuer.
func isIndirect(list *x509.RevocationList) bool {
	scope := findExtension(list, issuingDistributionPoint)
	if scope == nil {
		return false
	}

	isIndirectFlag := func(field asn1.RawValue) bool { return field.Tag == 4 } // DER omits the flag if it is false
	var fields []asn1.RawValue
	_, err := asn1.Unmarshal(scope, &fields)
	return err != nil || slices.ContainsFunc(fields, isIndirectFlag)
}
