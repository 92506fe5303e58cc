package resource

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"strings"
)

// The values of a domain's field clientAuth.
const (
	// ClientAuthRequired admits only clients with a valid certificate.
	ClientAuthRequired = "required"
	// ClientAuthOptional also admits clients without a certificate.
	ClientAuthOptional = "optional"
	// ClientAuthInsecure admits all clients.
	ClientAuthInsecure = "insecure"
)

// ClientAuthMode returns clientAuth or its default, or "" if the domain asks for no client certificates. The default is
// not stored, so that clientCA can be removed on its own.
func (d *Domain) ClientAuthMode() string {
	if d.ClientCA == "" {
		return ""
	}
	return cmp.Or(d.ClientAuth, ClientAuthRequired)
}

func (d *Domain) checkClientAuth() error {
	if d.ClientAuth == "" {
		return nil
	}
	if d.ClientCA == "" {
		return Invalid("clientAuth", "", "needs clientCA")
	}
	return normalizeEnum(
		"clientAuth", &d.ClientAuth, "must be required, optional or insecure",
		ClientAuthRequired, ClientAuthOptional, ClientAuthInsecure,
	)
}

// ClientCAs returns the certificates of a normalized clientCA. It skips those that cannot be parsed.
func (d *Domain) ClientCAs() (cas []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(d.ClientCA)); block != nil; block, rest = pem.Decode(rest) {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil {
			cas = append(cas, ca)
		}
	}
	return cas
}

// normalizeClientTrust normalizes clientCA, and then clientCRL, which only valid CAs can verify.
func (d *Domain) normalizeClientTrust() error {
	if err := d.normalizeClientCA(); err != nil {
		return err
	}
	return d.normalizeClientCRL()
}

// normalizeClientCA validates d.ClientCA, and rewrites it as canonical PEM.
func (d *Domain) normalizeClientCA() error {
	if d.ClientCA == "" {
		return nil
	}

	blocks, err := decodePEM("clientCA", d.ClientCA, maxCertificate)
	if err != nil {
		return err
	}
	if len(blocks) == 0 {
		return Invalid("clientCA", "", "must contain a PEM certificate")
	}

	var canonical strings.Builder
	for i, block := range blocks {
		if block.Type != "CERTIFICATE" {
			return Invalid("clientCA", "", "must contain only certificates; %s", adviceForClientCABlock(block.Type))
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return Invalid(
				"clientCA", "", "has an invalid certificate, number %d of %d: %s", i+1, len(blocks),
				strings.TrimPrefix(err.Error(), "x509: "),
			)
		}
		canonical.Write(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
	}

	d.ClientCA = canonical.String()
	return nil
}

// adviceForClientCABlock says what to do with a PEM block that is not a certificate.
func adviceForClientCABlock(blockType string) string {
	switch blockType {
	case "PKCS7":
		return blockTypeProblem(blockType)
	case crlBlockType:
		return "a revocation list belongs in clientCRL"
	}
	return "remove the block of type " + blockType
}
