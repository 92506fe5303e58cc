package peer

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/crypto/argon2"
)

const (
	// secretSize is the minimum size in bytes of a secret given as hexadecimal or base64.
	secretSize = 32
	// minPassphrase is how long a passphrase must be, in bytes.
	minPassphrase = 16
	// Hexadecimal or base64 text of at least these lengths is taken for a key, even if it is too short to be one.
	minKeyLikeHex    = 48
	minKeyLikeBase64 = 36

	redacted = "**redacted**"
)

// The Argon2id parameters that RFC 9106 recommends for memory-constrained environments. They are part of the key
// derivation: nodes with different parameters cannot authenticate each other.
const (
	argonTime    = 3
	argonMemory  = 64 << 10 // KiB
	argonThreads = 4
)

// Secret is the shared key or passphrase with which cluster members authenticate each other. It prints as
// "**redacted**".
type Secret struct {
	text string // the secret as configured
	key  []byte // nil for a passphrase

	mu                 sync.Mutex
	stretchedByCluster map[string][]byte // caches the stretched passphrase
}

// NewSecret makes a secret of 32 random bytes.
func NewSecret() *Secret {
	key := make([]byte, secretSize)
	for {
		rand.Read(key) //nolint:errcheck // never fails, by contract
		// ParseSecret recognizes base64 only if it has digits and letters of both cases. About one random key in a
		// thousand does not, and would be read as a passphrase. In that case, generate another key.
		if s, err := ParseSecret(base64.RawURLEncoding.EncodeToString(key)); err == nil && bytes.Equal(s.key, key) {
			return s
		}
	}
}

// ParseSecret reads a secret: at least 32 bytes as hexadecimal or base64, or else a passphrase of at least 16 bytes,
// which is stretched with Argon2id. Surrounding whitespace is ignored. Text that looks like a truncated key is
// rejected, because it would otherwise pass as a passphrase. The error does not repeat the text. Anyone who can reach a
// node's port can try passphrases offline, so random bytes are better.
func ParseSecret(text string) (*Secret, error) {
	text = strings.TrimSpace(text)
	unpadded := strings.TrimRight(text, "=")

	if isHex(unpadded) {
		key, err := hex.DecodeString(unpadded)
		if err == nil && len(key) >= secretSize {
			return &Secret{text: text, key: key}, nil
		}
		if len(unpadded) >= minKeyLikeHex {
			return nil, fmt.Errorf(
				"looks like hexadecimal, which must have at least %d digits, and an even number of them; it has %d",
				2*secretSize,
				len(unpadded),
			)
		}
	}

	if isBase64(unpadded) {
		key, err := decodeBase64(unpadded)
		if err == nil && len(key) >= secretSize {
			return &Secret{text: text, key: key}, nil
		}
		if len(unpadded) >= minKeyLikeBase64 {
			return nil, fmt.Errorf(
				"looks like truncated base64: it must encode at least %d bytes (43 characters), but has %d characters. If it is a passphrase, include spaces",
				secretSize,
				len(unpadded),
			)
		}
	}

	if len(text) < minPassphrase {
		return nil, fmt.Errorf(
			"must be at least %d bytes as hex or base64, or a passphrase of at least %d characters; `openssl rand -base64 32` makes a good one",
			secretSize,
			minPassphrase,
		)
	}
	return &Secret{text: text}, nil
}

const (
	decimals = "0123456789"
	lowers   = "abcdefghijklmnopqrstuvwxyz"
	uppers   = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

func isHex(text string) bool {
	return text != "" && strings.Trim(text, decimals+"abcdefABCDEF") == ""
}

// isBase64 reports whether text looks like base64 of random bytes. It requires digits and letters of both cases, so
// that words run together are treated as a passphrase.
func isBase64(text string) bool {
	return strings.Trim(text, decimals+lowers+uppers+"+/-_") == "" &&
		strings.ContainsAny(text, decimals) && strings.ContainsAny(text, lowers) && strings.ContainsAny(text, uppers)
}

func decodeBase64(text string) ([]byte, error) {
	if key, err := base64.RawURLEncoding.DecodeString(text); err == nil {
		return key, nil
	}
	return base64.RawStdEncoding.DecodeString(text)
}

// Text returns the unredacted secret in the form that [ParseSecret] accepts, for use in a file or a join token.
func (s *Secret) Text() string { return s.text }

// Derive returns the key for one purpose in one cluster, by HKDF-SHA256. The label names the purpose, such as
// "dgate/kek/v1". For a passphrase, the first call for a cluster takes about a tenth of a second and 64 MiB.
func (s *Secret) Derive(cluster, label string) [32]byte {
	key, err := hkdf.Key(sha256.New, s.inputKey(cluster), []byte(cluster), label, 32)
	if err != nil { // HKDF fails only for output over 8,160 bytes, or for short key material in FIPS mode
		key = nil
	}
	return [32]byte(key) // panics if key is nil, rather than returning a predictable key
}

// inputKey returns the HKDF input key: the decoded key, or else the passphrase stretched with Argon2id and salted with
// the cluster name.
func (s *Secret) inputKey(cluster string) []byte {
	if s.key != nil {
		return s.key
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if stretched := s.stretchedByCluster[cluster]; stretched != nil {
		return stretched
	}

	salt := sha256.Sum256([]byte("dgate/secret/v1\x00" + cluster))
	stretched := argon2.IDKey([]byte(s.text), salt[:16], argonTime, argonMemory, argonThreads, secretSize)
	if s.stretchedByCluster == nil {
		s.stretchedByCluster = map[string][]byte{}
	}
	s.stretchedByCluster[cluster] = stretched
	return stretched
}

// String hides the secret.
func (*Secret) String() string { return redacted }

// GoString hides the secret from %#v.
func (*Secret) GoString() string { return redacted }

// MarshalText hides the secret from encoders.
func (*Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }
