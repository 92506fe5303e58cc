package jwt

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
)

// publicKeyAlgorithms are the algorithms that need no shared secret, beginning with those for RSA.
var publicKeyAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// rsaAlgorithms are the algorithms RS* and PS*.
var rsaAlgorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}

// MinSecret is how long a secret must be for HS256, in bytes: RFC 7518, 3.2.
const MinSecret = 32

// sharedSecret is an HMAC key that is shared with the issuer.
type sharedSecret []byte

// NewSecretKeys returns an HMAC key. It rejects PEM, because a public key is no secret.
func NewSecretKeys(text []byte) (Keys, error) {
	if pemfile.Has(string(text)) {
		return nil, errors.New("it is a PEM key or certificate, not a shared secret")
	}
	if len(text) < MinSecret {
		return nil, fmt.Errorf("a secret for HS256 must have at least %d bytes, not %d", MinSecret, len(text))
	}
	return sharedSecret(text), nil
}

// Algorithms implements [Keys]. A secret must be at least as long as the hash of an algorithm.
func (s sharedSecret) Algorithms() []jose.SignatureAlgorithm {
	switch {
	case len(s) >= 64:
		return []jose.SignatureAlgorithm{jose.HS256, jose.HS384, jose.HS512}
	case len(s) >= 48:
		return []jose.SignatureAlgorithm{jose.HS256, jose.HS384}
	}
	return []jose.SignatureAlgorithm{jose.HS256}
}

func (s sharedSecret) find(_ context.Context, _, _ string, accept func(any) bool) (any, error) {
	return keyIfAccepted([]byte(s), accept), nil
}

// keyIfAccepted returns key if accept returns true for it, and otherwise nil.
func keyIfAccepted(key any, accept func(any) bool) any {
	if accept(key) {
		return key
	}
	return nil
}

// publicKey is the only key of an issuer.
type publicKey struct{ key any }

// ParsePublicKey parses a PEM public key or certificate. The error continues a sentence that begins with the option's
// name.
func ParsePublicKey(text string) (Keys, error) {
	key, err := pemfile.PublicKey(text)
	if err != nil {
		return nil, err
	}
	return publicKey{key}, nil
}

// Algorithms implements [Keys].
func (p publicKey) Algorithms() []jose.SignatureAlgorithm {
	switch key := p.key.(type) {
	case *rsa.PublicKey:
		return rsaAlgorithms
	case *ecdsa.PublicKey:
		return []jose.SignatureAlgorithm{curveAlgorithm(key)}
	}
	return []jose.SignatureAlgorithm{jose.EdDSA}
}

func (p publicKey) find(_ context.Context, _, _ string, accept func(any) bool) (any, error) {
	return keyIfAccepted(p.key, accept), nil
}

func curveAlgorithm(key *ecdsa.PublicKey) jose.SignatureAlgorithm {
	switch key.Curve.Params().BitSize {
	case 384:
		return jose.ES384
	case 521:
		return jose.ES512
	}
	return jose.ES256
}

// ParsePrivateKey parses a PEM private key and returns its algorithms, the default first. The error continues a
// sentence that begins with the option's name.
func ParsePrivateKey(text string) (key any, _ []jose.SignatureAlgorithm, _ error) {
	blocks, err := pemfile.Decode(text)
	if err != nil {
		return nil, nil, err
	}

	for _, block := range blocks {
		switch key := parsePrivateDER(block.Bytes).(type) {
		case *rsa.PrivateKey:
			return key, rsaAlgorithms, nil
		case *ecdsa.PrivateKey:
			return key, []jose.SignatureAlgorithm{curveAlgorithm(&key.PublicKey)}, nil
		case ed25519.PrivateKey:
			return key, []jose.SignatureAlgorithm{jose.EdDSA}, nil
		}
	}
	return nil, nil, errors.New("must have an unencrypted RSA, EC or Ed25519 private key in PEM")
}

// parsePrivateDER parses a private key in the form PKCS #8, SEC 1 or PKCS #1. It returns nil for any other data.
func parsePrivateDER(der []byte) any {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key
	}
	return nil
}
