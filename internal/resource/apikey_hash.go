package resource

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// minKeyText is how long the text of a key or a token must be that was not made here, in bytes, and maxKeyText how
// long it may be.
const (
	minKeyText = 16
	maxKeyText = 4 << 10
)

// NewKeyText makes the text of a key or a token, which shows its name to who finds it in a log or a repository.
func NewKeyText(name string) string {
	return keyPrefix + name + "_" + strings.ToLower(rand.Text()+rand.Text())
}

// IsKeyText tells whether a text looks like one that was made here.
func IsKeyText(text string) bool { return strings.HasPrefix(text, keyPrefix) }

// keyPrefix begins the texts that are made here.
const keyPrefix = "dgate_"

// HashKey is what is stored of the text of a key or a token. Those that are made here have 256 random bits,
// which nobody can try one by one; so a hash that is slow on purpose, as for passwords, would gain nothing.
func HashKey(text string) [sha256.Size]byte { return sha256.Sum256([]byte(text)) }

// HashValue is the hash of the field value, as the field hash has it. The error is a *[FieldError] if others could
// guess the text, or could not send it.
func HashValue(text string) (hash string, err error) {
	switch {
	case len(text) < minKeyText || len(text) > maxKeyText:
		err = Invalid("value", "", "must have %d to %d characters: a short one could be guessed", minKeyText, maxKeyText)
	case strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c >= 0x7f }):
		err = Invalid("value", "", "may only contain printable ASCII without spaces")
	}
	sum := HashKey(text)
	return hex.EncodeToString(sum[:]), err
}

// checkHash puts the hash of a text in place of the text, if there is one, and says what is wrong with them. The
// text is that of a kind.
func checkHash(kind string, hash, value *string) (errs []error) {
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

// hashClaim makes a hash that of one resource only. It is also how that is found by its text.
func hashClaim(hash string) []Claim {
	if hash == "" { // validation reports it
		return nil
	}
	return []Claim{{Field: "hash", Token: hash, Text: "of this text"}}
}
