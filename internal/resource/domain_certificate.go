package resource

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
)

// The size limits for the certificate chain and the private key of a domain, in bytes of PEM.
const (
	maxCertificate = 128 << 10
	maxPrivateKey  = 32 << 10
)

// checkCertificate validates the certificate and the key, reduces each to its PEM blocks, and checks that the
// certificate covers patterns, which are d.Patterns parsed. A redacted key cannot be checked here; see [Domain.Keeps].
func (d *Domain) checkCertificate(patterns []HostPattern) []error {
	// The arguments of Invalid are the field, the value to show (none here), and the problem.
	switch {
	case d.Cert == "" && d.PrivateKey == "":
		return nil
	case d.Cert == "":
		return []error{Invalid("cert", "", "is required with key")}
	case d.PrivateKey == "":
		return []error{Invalid("key", "", "is required with cert")}
	}

	var errs []error
	leaf, certErr := d.normalizeCert() // leaf is nil if the chain is invalid
	if certErr != nil {
		errs = append(errs, certErr)
	}

	if d.PrivateKey != Redacted {
		if keyErr := d.normalizeAndMatchKey(leaf); keyErr != nil {
			errs = append(errs, keyErr)
		}
	}
	if leaf != nil {
		if err := d.checkCoverage(leaf, patterns); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// checkCoverage returns an error unless a certificate covers all patterns, which are d.Patterns parsed.
func (d *Domain) checkCoverage(leaf *x509.Certificate, patterns []HostPattern) error {
	var uncovered []string
	for i, p := range patterns {
		if !certCovers(leaf, p) {
			uncovered = append(uncovered, d.Patterns[i])
		}
	}
	if len(uncovered) == 0 {
		return nil
	}

	list := truncateMessage(strings.Join(uncovered, ", "))
	names := listCertificateNames(leaf)
	if names == "" {
		return Invalid("cert", "", "does not cover %s: it lists no names", list)
	}
	return Invalid("cert", "", "does not cover %s, only %s", list, names)
}

// normalizeAndMatchKey normalizes d.PrivateKey, and checks that it belongs to the certificate in d.Cert. If leaf is
// nil, because that certificate is invalid, it checks only the key.
func (d *Domain) normalizeAndMatchKey(leaf *x509.Certificate) error {
	if err := d.normalizeKey(); err != nil || leaf == nil {
		return err
	}
	_, err := tls.X509KeyPair([]byte(d.Cert), []byte(d.PrivateKey))
	if err == nil {
		return nil
	}

	reason := strings.TrimPrefix(err.Error(), "tls: ")
	if errors.Unwrap(err) != nil { // the cause is a dump of the ASN.1 parser's state
		reason = "failed to parse private key"
	}
	return Invalid("key", "", "cannot be used with the certificate in cert: %s", reason)
}

// normalizeCert validates the chain in d.Cert, rewrites it as canonical PEM, and returns its leaf.
func (d *Domain) normalizeCert() (*x509.Certificate, error) {
	blocks, err := decodePEM("cert", d.Cert, maxCertificate)
	if err != nil {
		return nil, err
	}

	var chain []*x509.Certificate
	var canonical bytes.Buffer
	for i, block := range blocks {
		if problem := blockTypeProblem(block.Type); problem != "" {
			return nil, Invalid("cert", "", "must contain only certificates; %s", problem)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, Invalid(
				"cert", "", "has an invalid certificate, number %d of %d: %s", i+1, len(blocks),
				strings.TrimPrefix(err.Error(), "x509: "),
			)
		}
		chain = append(chain, cert)
		canonical.Write(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
	}

	if len(chain) == 0 {
		return nil, Invalid("cert", "", "must contain a PEM certificate")
	}
	if problem := leafProblem(chain[0]); problem != "" {
		return nil, Invalid("cert", "", "%s", problem)
	}
	if err := checkIssuers(chain); err != nil {
		return nil, err
	}

	d.Cert = canonical.String()
	return chain[0], nil
}

// checkIssuers returns an error unless each certificate of a chain has issued the one before it.
func checkIssuers(chain []*x509.Certificate) error {
	for i, issuer := range chain[1:] {
		issued := chain[i]
		issuedNumber, issuerNumber := i+1, i+2 // the messages count from 1
		if !bytes.Equal(issued.RawIssuer, issuer.RawSubject) {
			return Invalid(
				"cert",
				"",
				"must start with the leaf certificate, followed by its issuers in order: certificate %d is %s, but certificate %d was signed by %s",
				issuerNumber,
				truncateMessage(issuer.Subject.String()),
				issuedNumber,
				truncateMessage(issued.Issuer.String()),
			)
		}
		if err := issued.CheckSignatureFrom(issuer); err != nil && !isObsoleteAlgorithm(err) {
			return Invalid(
				"cert",
				"",
				"must have each certificate signed by the next one: certificate %d (%s) did not sign certificate %d: %s",
				issuerNumber,
				truncateMessage(issuer.Subject.String()),
				issuedNumber,
				strings.TrimPrefix(err.Error(), "x509: "),
			)
		}
	}
	return nil
}

// blockTypeProblem returns advice for a PEM block that is not a certificate, or "" for a certificate.
func blockTypeProblem(blockType string) string {
	switch {
	case blockType == "CERTIFICATE":
		return ""
	case strings.HasSuffix(blockType, "PRIVATE KEY"):
		return "a private key belongs in key"
	case blockType == "PKCS7":
		return "openssl pkcs7 -print_certs extracts them from PKCS #7"
	}
	return "found a block of type " + blockType
}

// isObsoleteAlgorithm reports whether a signature was not checked because its algorithm is obsolete. Such a signature
// is that of a root, which clients do not check either.
func isObsoleteAlgorithm(err error) bool {
	_, insecure := errors.AsType[x509.InsecureAlgorithmError](err)
	return insecure || errors.Is(err, x509.ErrUnsupportedAlgorithm)
}

// minRSABits is how many bits an RSA key must have for browsers.
const minRSABits = 2048

// leafProblem returns the reason that clients would reject a server's certificate, or "".
func leafProblem(leaf *x509.Certificate) string {
	switch key := leaf.PublicKey.(type) {
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits < minRSABits {
			return fmt.Sprintf("must have an RSA key of at least %d bits, not %d", minRSABits, bits)
		}
	case *ecdsa.PublicKey:
		if key.Curve != elliptic.P256() && key.Curve != elliptic.P384() && key.Curve != elliptic.P521() {
			return "must have a key on the curve P-256, P-384 or P-521, not " + key.Curve.Params().Name
		}
	case ed25519.PublicKey: // always accepted
	default:
		return "must have an RSA, ECDSA or Ed25519 key"
	}

	hasKeyUsages := len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) > 0
	if hasKeyUsages && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) &&
		!slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return "must allow server authentication in its extended key usage"
	}
	return ""
}

// normalizeKey validates d.PrivateKey, and rewrites it as one canonical PEM block.
func (d *Domain) normalizeKey() error {
	blocks, err := decodePEM("key", d.PrivateKey, maxPrivateKey)
	if err != nil {
		return err
	}
	block, err := pemfile.PrivateKey(blocks)
	if err != nil {
		return Invalid("key", "", "%s", err)
	}
	d.PrivateKey = string(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
	return nil
}

// decodePEM reads PEM, and undoes the base64 that it may be wrapped in.
func decodePEM(field, text string, limit int) ([]*pem.Block, error) {
	if !pemfile.Has(text) {
		plain, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)) // skips line breaks
		if err != nil || !pemfile.Has(string(plain)) {
			return nil, Invalid(field, "", "must be PEM, which begins with -----BEGIN, or base64-encoded PEM")
		}
		text = string(plain)
	}

	if pemfile.MixesEncodings(text) {
		return nil, Invalid(field, "", "%s", pemfile.MixedEncodings)
	}
	if len(text) > limit {
		return nil, Invalid(field, "", "must not be larger than %d bytes", limit)
	}
	blocks, err := pemfile.Decode(text)
	if err != nil {
		return nil, Invalid(field, "", "%s", err)
	}
	return blocks, nil
}

// certCovers reports whether a certificate is valid for hosts that match a pattern. Certificates have only exact names
// and wildcards for one label, so patterns that cannot be compared with those count as covered.
func certCovers(cert *x509.Certificate, p HostPattern) bool {
	switch {
	case p.Form == HostExact && !p.HasPort():
		return cert.VerifyHostname(p.Text) == nil
	case p.Form != HostSuffix:
		return true
	}

	// The pattern is a wildcard followed by the suffix p.Text. One matching name is enough.
	for _, name := range cert.DNSNames {
		name = strings.ToLower(name)
		if strings.HasSuffix(name, p.Text) {
			return true
		}
		// A certificate for *.example.com covers xa.example.com, which the pattern *a.example.com matches.
		if domain, ok := strings.CutPrefix(name, "*"); ok {
			if part, ok := strings.CutSuffix(p.Text, domain); ok && !strings.Contains(part, ".") {
				return true
			}
		}
	}
	return false
}

// listCertificateNames lists the DNS names and IP addresses of a certificate, for an error message.
func listCertificateNames(cert *x509.Certificate) string {
	all := append([]string(nil), cert.DNSNames...)
	for _, ip := range cert.IPAddresses {
		all = append(all, ip.String())
	}
	return truncateMessage(strings.Join(all, ", "))
}

// ParseLeafCertificate parses the first certificate of the chain. It returns nil if there is none, or if it is invalid.
func (d *Domain) ParseLeafCertificate() *x509.Certificate {
	block, _ := pem.Decode([]byte(d.Cert))
	if block == nil {
		return nil
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	return leaf
}

// Chain parses all certificates, the leaf first. It fails if there is none.
func (d *Domain) Chain() ([]*x509.Certificate, error) {
	var chain []*x509.Certificate
	for block, rest := pem.Decode([]byte(d.Cert)); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		chain = append(chain, cert)
	}

	if len(chain) == 0 {
		return nil, errors.New("no certificate")
	}
	return chain, nil
}

// Keeps returns an error if the domain cannot keep the private key of its previous version, because that key does not
// match the new certificate. Both domains must be valid.
func (d *Domain) Keeps(before Object) error {
	old, ok := before.(*Domain)
	if !ok || old.Cert == d.Cert {
		return nil
	}

	oldLeaf := old.ParseLeafCertificate()
	newLeaf := d.ParseLeafCertificate()
	if oldLeaf == nil || newLeaf == nil {
		return nil // an invalid certificate is reported elsewhere
	}

	if key, ok := oldLeaf.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !key.Equal(newLeaf.PublicKey) {
		return Invalid("key", "", "is %s, but the stored key does not match the certificate in cert", Redacted)
	}
	return nil
}

// maxRenewalWindow is the longest time before its expiry at which a certificate is due for replacement.
const maxRenewalWindow = 30 * 24 * time.Hour

// ExpiresSoon reports whether it is time to replace a certificate: less than a third of its lifetime is left, and at
// most 30 days. Automatic renewal would have replaced it by then.
func ExpiresSoon(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < min(maxRenewalWindow, cert.NotAfter.Sub(cert.NotBefore)/3)
}
