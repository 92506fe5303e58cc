package keyring

import (
	"encoding/base64"
	"encoding/binary"
	"strings"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A sealed value consists of sealedPrefix, which names the format's version, followed by these parts in base64url: the
// algorithm (one byte), the length of the data key's name (one byte), the name, the nonce and the ciphertext.
const (
	sealedPrefix = "dg1."

	xchacha20poly1305 = 1
)

// sealed is a parsed encrypted value.
type sealed struct {
	dataKey    string // name of the key that it is encrypted with
	nonce      []byte
	ciphertext []byte
}

func (s sealed) String() string {
	b := append([]byte{xchacha20poly1305, byte(len(s.dataKey))}, s.dataKey...)
	b = append(b, s.nonce...)
	b = append(b, s.ciphertext...)
	return sealedPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// parseSealed is the inverse of [sealed.String]. It returns false if text does not have that format.
func parseSealed(text string) (sealed, bool) {
	encoded, ok := strings.CutPrefix(text, sealedPrefix)
	if !ok {
		return sealed{}, false
	}

	b, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if err != nil || len(b) < 2 || b[0] != xchacha20poly1305 {
		return sealed{}, false
	}

	nameLen := int(b[1])
	b = b[2:]
	if len(b) < nameLen+chacha20poly1305.NonceSizeX+chacha20poly1305.Overhead {
		return sealed{}, false
	}

	s := sealed{dataKey: string(b[:nameLen])}
	s.nonce = b[nameLen : nameLen+chacha20poly1305.NonceSizeX]
	s.ciphertext = b[nameLen+chacha20poly1305.NonceSizeX:]
	return s, true
}

// sealValue encrypts a value with a data key that has the given name.
func (dk *dataKey) sealValue(name, plain string, aad []byte) string {
	nonce := randomBytes(dk.NonceSize())
	return sealed{dataKey: name, nonce: nonce, ciphertext: dk.Seal(nil, nonce, []byte(plain), aad)}.String()
}

// openValue decrypts a value that names this data key.
func (dk *dataKey) openValue(s sealed, aad []byte) (string, error) {
	plain, err := dk.Open(nil, s.nonce, s.ciphertext, aad)
	if err != nil {
		return "", errDamaged
	}
	return string(plain), nil
}

// valueAAD returns the associated data that binds an encrypted value to its field, so that it decrypts nowhere else.
func valueAAD(cluster string, key resource.Key, field string) []byte {
	return joinWithLengths("dgate/value/v1", cluster, key.Kind, key.Namespace, key.Name, field)
}

// joinWithLengths joins parts with length prefixes, so that different lists never give the same bytes.
func joinWithLengths(parts ...string) []byte {
	var b []byte
	for _, p := range parts {
		b = binary.AppendUvarint(b, uint64(len(p)))
		b = append(b, p...)
	}
	return b
}
