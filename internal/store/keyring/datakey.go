package keyring

import (
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxDataKeyAge is the age of a data key after which new values are encrypted with a new one.
const maxDataKeyAge = 365 * 24 * time.Hour

// wrapped is a data key as it is stored: encrypted (wrapped) with a key-encryption key (KEK).
type wrapped struct {
	// Version identifies the format: the fields, the ciphers and the cost of deriving a key from a passphrase.
	Version int `json:"version"`
	// KEK is the fingerprint of the KEK that decrypts it.
	KEK []byte `json:"kek"`
	// Salt is the KEK's salt, if the KEK is a passphrase.
	Salt []byte `json:"salt,omitempty"`
	// Nonce and Key are the encrypted key.
	Nonce []byte `json:"nonce"`
	Key   []byte `json:"key"`
}

const wrappedVersion = 1

// dataKey encrypts values.
type dataKey struct {
	cipher.AEAD
	key    []byte
	stored wrapped
}

// newDataKey returns the data key for the key material in key, together with its stored form, encrypted by kek. The ID
// of the cluster and the key's name are authenticated with it, so that it cannot be decrypted under others.
func newDataKey(key []byte, kek *KEK, cluster, name string) (*dataKey, error) {
	wrapCipher, err := kek.wrapperFor(kek.salt)
	if err != nil {
		return nil, err
	}
	aead, err := chacha20poly1305.NewX(key)
	if err != nil {
		return nil, err
	}

	nonce := randomBytes(wrapCipher.NonceSize())
	stored := wrapped{
		Version: wrappedVersion,
		KEK:     wrapCipher.fingerprint[:],
		Salt:    kek.salt,
		Nonce:   nonce,
		Key:     wrapCipher.Seal(nil, nonce, key, joinWithLengths("dgate/datakey/v1", cluster, name)),
	}
	return &dataKey{AEAD: aead, key: key, stored: stored}, nil
}

// encryptedBy reports whether kek or one of its spelling variants decrypts the stored key, and returns the cipher that
// does.
func (s wrapped) encryptedBy(kek *KEK) (*wrapper, bool) {
	w, err := kek.wrapperFor(s.Salt)
	if err == nil && w != nil && string(w.fingerprint[:]) == string(s.KEK) {
		return w, true
	}

	for _, other := range kek.spellingVariants {
		if w, ok := s.encryptedBy(other); ok {
			return w, true
		}
	}
	return nil, false
}

// decryptDataKey decrypts a stored key with the first KEK that fits. cluster and name must be those given to
// [newDataKey]. The error is errLocked if no KEK fits.
func decryptDataKey(data []byte, keks []*KEK, cluster, name string) (*dataKey, error) {
	var stored wrapped
	if err := json.Unmarshal(data, &stored); err != nil || stored.Version < 1 {
		return nil, errDamaged
	}
	if stored.Version > wrappedVersion {
		return nil, fmt.Errorf("its key was stored by a newer version of DGate (%d)", stored.Version)
	}

	for _, kek := range keks {
		wrapCipher, ok := stored.encryptedBy(kek)
		if !ok {
			continue
		}

		if len(stored.Nonce) != wrapCipher.NonceSize() {
			return nil, errDamaged
		}
		key, err := wrapCipher.Open(nil, stored.Nonce, stored.Key, joinWithLengths("dgate/datakey/v1", cluster, name))
		if err != nil || len(key) != keySize {
			return nil, errDamaged
		}

		aead, err := chacha20poly1305.NewX(key)
		if err != nil {
			return nil, err
		}
		return &dataKey{AEAD: aead, key: key, stored: stored}, nil
	}
	return nil, errLocked
}

// Why a value cannot be read.
var (
	errLocked = errors.New(
		"it was encrypted with another encryption_key, or cluster secret or name, or its key file is missing: list that key after the new one in encryption_key, or put that secret in the cluster's secret_previous",
	)
	errDamaged = errors.New("the ciphertext is damaged or belongs to another resource")
)

// IsMissingKEK reports whether err means that the KEK which encrypted a value is not available.
func IsMissingKEK(err error) bool { return errors.Is(err, errLocked) }

// nextName returns the name for the data key that follows records. Names are consecutive numbers, so two nodes that
// create the next key at the same time choose the same name, and only one of them succeeds.
func nextName(records []state.Record) string {
	last := 0
	if len(records) > 0 {
		last, _ = strconv.Atoi(records[len(records)-1].Key.Name) // nextName generated it, so it is a number
	}
	return fmt.Sprintf("%08d", last+1)
}

func dataKeyRecordKey(name string) resource.Key { return resource.Key{Kind: state.DataKey, Name: name} }
