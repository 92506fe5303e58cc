// Package jwt verifies and signs JSON Web Tokens, for the policy jwt and for scripts.
//
// token.go verifies and signs, claims.go decodes the claims, and issuer.go checks issuers and Entra ID tenants. The
// keys come from static.go (a secret or PEM) or remote.go (JWKS and discovery), for which keyset.go reads the keys.
// cache.go remembers accepted tokens.
package jwt

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// Leeway is the default allowed clock skew.
const Leeway = time.Minute

// Rules say which tokens are accepted.
type Rules struct {
	// Keys are those that may have signed a token. Required.
	Keys Keys
	// Algorithms restricts the algorithms of Keys. Default: all of them.
	Algorithms []jose.SignatureAlgorithm
	// Issuer must have issued the token, if it is not empty.
	Issuer string
	// Tenants lists the accepted values of the claim tid. A multi-tenant Issuer accepts no token without it.
	Tenants []string
	// Audience lists the accepted audiences; one match is enough. Default: any.
	Audience []string
	// Leeway is the allowed clock skew.
	Leeway time.Duration
	// Cache has the tokens that were accepted. Default: none, and each signature is checked.
	Cache *Cache
}

// Keys are the signing keys of an issuer. The allowed algorithms follow from the kind of the keys, and never from a
// token, so a public key cannot be misused as an HMAC secret.
type Keys interface {
	// Algorithms returns the algorithms that the keys can be used with.
	Algorithms() []jose.SignatureAlgorithm
	// find returns the first key for id and algorithm that accept returns true for, or nil. An error means that the
	// keys are unavailable.
	find(ctx context.Context, id, algorithm string, accept func(key any) bool) (any, error)
}

// InvalidError is the reason why a token is rejected.
type InvalidError struct{ Reason string }

func (e *InvalidError) Error() string { return e.Reason }

// ErrSignature rejects a token that none of the known keys has signed.
var ErrSignature = invalid("the signature does not match any of the issuer's keys")

func invalid(format string, args ...any) error { return &InvalidError{fmt.Sprintf(format, args...)} }

// Verify returns the claims of a token, which must not be modified. The error is an [*InvalidError] unless the keys
// are unavailable.
func (r *Rules) Verify(ctx context.Context, text string) (map[string]any, error) {
	if token := r.Cache.get(ctx, r.Keys, text); token != nil {
		if err := r.validateClaims(token); err != nil {
			return nil, err
		}
		return token.claims, nil
	}

	token, err := r.verifySignature(ctx, text)
	if err != nil {
		return nil, err
	}
	if err := r.validateClaims(token); err != nil {
		return nil, err
	}
	r.Cache.add(text, token)
	return token.claims, nil
}

// verifySignature parses a token and checks its issuer and signature, but not its times or audience.
func (r *Rules) verifySignature(ctx context.Context, text string) (*verifiedToken, error) {
	algorithms := r.Algorithms
	if algorithms == nil {
		algorithms = r.Keys.Algorithms()
	}

	jws, err := jose.ParseSignedCompact(text, algorithms)
	if _, wrongAlgorithm := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); wrongAlgorithm {
		return nil, invalid("it is not a token signed with %s", FormatAlgorithms(algorithms))
	}
	if err != nil {
		return nil, invalid("it is not a signed JSON Web Token")
	}

	// A compact token has exactly one signature.
	token := &verifiedToken{keyID: jws.Signatures[0].Header.KeyID, algorithm: jws.Signatures[0].Header.Algorithm}
	if token.claims, err = decodeClaims(jws.UnsafePayloadWithoutVerification()); err != nil {
		return nil, err
	}

	// A token of another issuer must neither trigger nor wait for a key fetch.
	if err := CheckIssuer(token.claims, r.Issuer, r.Tenants); err != nil {
		return nil, err
	}

	token.key, err = r.Keys.find(ctx, token.keyID, token.algorithm, func(key any) bool {
		_, err := jws.Verify(key)
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	if token.key == nil {
		return nil, ErrSignature
	}

	if token.registered, err = parseRegisteredClaims(token.claims); err != nil {
		return nil, err
	}
	NormalizeNumbers(token.claims) // in place
	return token, nil
}

// validateClaims checks the issuer, tenant, times and audience of a token whose signature is verified.
func (r *Rules) validateClaims(token *verifiedToken) error {
	if err := CheckIssuer(token.claims, r.Issuer, r.Tenants); err != nil {
		return err
	}
	if remote, ok := r.Keys.(*Remote); ok && len(r.Tenants) > 0 && !remote.signsForTenant(token) {
		return invalid("the signing key belongs to another tenant")
	}

	claims := &token.registered
	if claims.Expiry == nil {
		return invalid("the token has no expiry")
	}

	expected := jwt.Expected{AnyAudience: jwt.Audience(r.Audience)}
	err := claims.ValidateWithLeeway(expected.WithTime(clock.Now()), r.Leeway)
	switch {
	case errors.Is(err, jwt.ErrExpired):
		return invalid("the token has expired")
	case errors.Is(err, jwt.ErrInvalidAudience):
		return invalid("the token is for another audience")
	case err != nil:
		return invalid("the token is not valid yet")
	}
	return nil
}

// FormatAlgorithms formats a list of algorithms for a message.
func FormatAlgorithms(algorithms []jose.SignatureAlgorithm) string {
	names := make([]string, len(algorithms))
	for i, a := range algorithms {
		names[i] = string(a)
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " or " + names[last]
	}
	return strings.Join(names, "")
}

// Sign returns a token with the given JSON claims.
func Sign(claims []byte, key any, algorithm jose.SignatureAlgorithm) (string, error) {
	signer, err := jose.NewSigner(
		jose.SigningKey{Algorithm: algorithm, Key: key}, new(jose.SignerOptions).WithType("JWT"),
	)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(claims)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}
