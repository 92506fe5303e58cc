package resource

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// The limits for the length of a key or token that DGate has not generated itself, in bytes.
const (
	minKeyLength = 16
	maxKeyLength = 4 << 10
)

// GenerateKeyText generates the plaintext of a key or token. It includes the name, so that whoever finds it in a log or
// a repository knows which one has leaked.
func GenerateKeyText(name string) string {
	return keyPrefix + name + "_" + strings.ToLower(rand.Text()+rand.Text())
}

// LooksLikeKeyText reports whether text looks like a result of [GenerateKeyText].
func LooksLikeKeyText(text string) bool { return strings.HasPrefix(text, keyPrefix) }

// keyPrefix starts every generated key and token.
const keyPrefix = "dgate_"

// HashKey returns the hash that is stored for a key or token. Generated ones have 256 random bits, which cannot be
// brute-forced, so a deliberately slow hash, as for passwords, would gain nothing.
func HashKey(text string) [sha256.Size]byte { return sha256.Sum256([]byte(text)) }

// HashValue converts the plaintext in the field value to the hexadecimal form of the field hash. It also returns a
// *[FieldError] if the text is easy to guess, or cannot be sent in a header.
func HashValue(text string) (hash string, err error) {
	switch {
	case len(text) < minKeyLength || len(text) > maxKeyLength:
		err = Invalid(
			"value", "", "must have %d to %d characters: a short one could be guessed", minKeyLength, maxKeyLength,
		)
	case strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c >= 0x7f }):
		err = Invalid("value", "", "may only contain printable ASCII without spaces")
	}

	sum := HashKey(text)
	return hex.EncodeToString(sum[:]), err
}

// hashValueAndCheck validates the fields hash and value of a key or token. kind is "key" or "token", for the messages.
// If there is a plaintext value, it sets hash from it, and clears value.
func hashValueAndCheck(kind string, hash, value *string) (errs []error) {
	*hash = strings.ToLower(*hash)
	if *value != "" {
		var err error
		*hash, err = HashValue(*value)
		*value = ""
		errs = append(errs, err)
	}

	if digits, err := hex.DecodeString(*hash); *hash == "" {
		errs = append(errs, Invalid("hash", "", "is required unless value contains the plaintext %s", kind))
	} else if err != nil || len(digits) != sha256.Size {
		errs = append(errs, Invalid(
			"hash", "", "must be the SHA-256 of the %s, as %d hexadecimal digits", kind, 2*sha256.Size,
		))
	}
	return errs
}

// hashClaim returns the claim that keeps a hash unique: a claim is a value that only one resource may hold. Keys and
// tokens are also looked up through that claim.
func hashClaim(hash string) []Claim {
	if hash == "" { // validation reports it
		return nil
	}
	return []Claim{{Field: "hash", Token: hash, Text: "of this text"}}
}
