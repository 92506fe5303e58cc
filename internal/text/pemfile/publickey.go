package pemfile

import (
	"crypto/x509"
	"errors"
)

// PublicKey returns the first public key of a text, which may be that of a certificate.
func PublicKey(text string) (any, error) {
	blocks, err := Decode(text)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert.PublicKey, nil
		}
		if key, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
			return key, nil
		}
		if key, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
			return key, nil
		}
	}
	return nil, errors.New("must have a public key or a certificate in PEM")
}
