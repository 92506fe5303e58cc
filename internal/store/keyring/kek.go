package keyring

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/chacha20poly1305"
)

const (
	keySize  = chacha20poly1305.KeySize
	saltSize = 16
	// minPassphrase is how long a passphrase must be, in bytes.
	minPassphrase = 16
)

// The Argon2id parameters that RFC 9106 recommends for memory-constrained environments. Changing them requires a new
// wrappedVersion.
const (
	argonTime    = 3
	argonMemory  = 64 << 10 // KiB
	argonThreads = 4
)

// KEK is a key-encryption key: it encrypts the data keys.
type KEK struct {
	key        []byte // of 32 bytes; nil for a passphrase
	passphrase []byte
	salt       []byte // for wrapping with a passphrase; fixed, so that a retry derives no new key
	// spellingVariants are the KEKs that the same configured text yields with or without surrounding quotes, a comma or
	// a byte-order mark. They are used only to decrypt.
	spellingVariants []*KEK

	mu       sync.Mutex
	wrappers map[string]*wrapper // by salt
}

// wrapper is the cipher that is derived from a KEK and a salt. It encrypts and decrypts data keys.
type wrapper struct {
	cipher.AEAD
	fingerprint [8]byte // identifies the KEK without revealing anything about it
}

// ParseKEK reads a KEK: 32 bytes as hexadecimal or base64, or else a passphrase of at least 16 bytes, which is
// stretched with argon2id. Surrounding whitespace is ignored. Text that looks like a key with a few characters missing
// or added is rejected, because it would work as a passphrase only until someone corrects it. The error does not repeat
// the text.
//
// Quotes, a comma or a byte-order mark around a key count as part of the KEK, because data keys may be encrypted under
// that text. For decryption, the forms with and without them are
// interchangeable.
func ParseKEK(key string) (*KEK, error) {
	key = strings.TrimSpace(key)
	kek, err := parseLiteralKEK(key)
	if err != nil {
		return nil, err
	}
	kek.spellingVariants = spellingVariantsOf(key)
	return kek, nil
}

// parseLiteralKEK is like [ParseKEK], but takes text literally and adds no variants.
func parseLiteralKEK(text string) (*KEK, error) {
	if key := parseKey(text); key != nil {
		return &KEK{key: key}, nil
	}
	if err := checkMistypedKey(text); err != nil {
		return nil, err
	}

	if len(text) < minPassphrase {
		return nil, fmt.Errorf(
			"must be 32 bytes as hex or base64, or a passphrase of at least %d characters", minPassphrase,
		)
	}
	return &KEK{passphrase: []byte(text), salt: randomBytes(saltSize)}, nil
}

// checkMistypedKey returns an error if text is not a valid key, but was probably meant to be one.
func checkMistypedKey(text string) error {
	packed := strings.Join(strings.Fields(text), "")
	if n := len(packed); n >= 60 && n <= 68 && consistsOf(packed, hexDigits) {
		return fmt.Errorf("looks like a key as hex, but must have 64 digits and no space between them; it has %d", n)
	}

	unpadded := strings.TrimRight(text, "=")
	if n := len(unpadded); n >= 40 && n <= 48 && consistsOf(unpadded, letters+decimals+"+/-_") {
		return fmt.Errorf(
			"looks like a key as base64, but must encode 32 bytes (43 characters and an optional =); it has %d. If it is a passphrase, include spaces or change its length",
			n,
		)
	}
	return nil
}

const (
	decimals  = "0123456789"
	letters   = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	hexDigits = decimals + "abcdefABCDEF"
)

func consistsOf(text, chars string) bool { return strings.Trim(text, chars) == "" }

// NewKEK makes a random KEK.
func NewKEK() *KEK { return &KEK{key: randomBytes(keySize)} }

// parseKey decodes 32 bytes in one of the usual forms, or returns nil.
func parseKey(text string) []byte {
	text = strings.TrimRight(text, "=")
	for _, decode := range [...]func(string) ([]byte, error){
		hex.DecodeString, base64.RawStdEncoding.DecodeString, base64.RawURLEncoding.DecodeString,
	} {
		if key, err := decode(text); err == nil && len(key) == keySize {
			return key
		}
	}
	return nil
}

// wrapperFor returns the cipher that wraps data keys with the given salt. It returns nil if the salt does not fit the
// KEK: a passphrase needs one, and a raw key has none. A passphrase costs 64 MiB and about a tenth of a second, once
// for each salt.
func (k *KEK) wrapperFor(salt []byte) (*wrapper, error) {
	isPassphrase := k.key == nil
	hasSalt := len(salt) == saltSize
	if isPassphrase != hasSalt {
		return nil, nil
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if w := k.wrappers[string(salt)]; w != nil {
		return w, nil
	}

	keyMaterial := k.key
	if keyMaterial == nil {
		keyMaterial = argon2.IDKey(k.passphrase, salt, argonTime, argonMemory, argonThreads, keySize)
	}
	w, err := newWrapper(keyMaterial)
	if err != nil {
		return nil, err
	}

	if k.wrappers == nil {
		k.wrappers = map[string]*wrapper{}
	}
	k.wrappers[string(salt)] = w
	return w, nil
}

// newWrapper derives the cipher and the fingerprint from a KEK's key material.
func newWrapper(root []byte) (*wrapper, error) {
	key, err := hkdf.Key(sha256.New, root, nil, "dgate/kek/v1", keySize)
	if err != nil {
		return nil, err
	}
	fingerprint, err := hkdf.Key(sha256.New, root, nil, "dgate/kek-fingerprint/v1", 8)
	if err != nil {
		return nil, err
	}

	aead, err := chacha20poly1305.NewX(key)
	if err != nil {
		return nil, err
	}
	return &wrapper{AEAD: aead, fingerprint: [8]byte(fingerprint)}, nil
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) //nolint:errcheck // never fails, by contract
	return b
}
