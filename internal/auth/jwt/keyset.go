package jwt

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// DroppedKeysMessage begins the event that names the keys of [KeySet.Dropped].
const DroppedKeysMessage = "ignored signing keys that cannot be read"

// KeySet has the keys of a JSON Web Key Set that can verify signatures.
type KeySet struct {
	keys []publishedKey

	// Dropped names the signing keys that cannot be read, or is "".
	Dropped string
}

// publishedKey is a member of a key set.
type publishedKey struct {
	jose.JSONWebKey
	issuer string // set by Entra ID, whose multi-tenant key set includes keys of single tenants
}

// ParseKeySet reads a JSON Web Key Set. It accepts the encodings of keys that providers use although RFC 7518 forbids
// them, and leaves out a key that it cannot read, because tokens may well be signed with another.
func ParseKeySet(document []byte) (KeySet, error) {
	document, err := text.DecodeToUTF8(document)
	if err != nil {
		return KeySet{}, err
	}
	var raw struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(document, &raw); err != nil {
		return KeySet{}, err
	}

	var set KeySet
	var dropped []string
	for i, data := range raw.Keys {
		var members map[string]any
		_ = json.Unmarshal(data, &members) // parseKey rejects what is no object
		if members["use"] == "enc" {
			continue
		}

		if key, ok := parseKey(members); ok {
			set.keys = append(set.keys, key)
		} else {
			dropped = append(dropped, nameOfKey(members, i))
		}
	}

	set.Dropped = strings.Join(dropped, ", ")
	return set, nil
}

// Encode returns the set in the standard encoding, for a library that accepts no other.
func (s KeySet) Encode() ([]byte, error) {
	var standard jose.JSONWebKeySet
	for _, key := range s.keys {
		standard.Keys = append(standard.Keys, key.JSONWebKey)
	}
	return json.Marshal(standard)
}

// IsEmpty reports whether the set has no usable key.
func (s KeySet) IsEmpty() bool { return len(s.keys) == 0 }

// nameOfKey returns the ID of a key, or else its position in the set.
func nameOfKey(members map[string]any, index int) string {
	if id, _ := members["kid"].(string); id != "" {
		return fmt.Sprintf("key %.100q", id)
	}
	return fmt.Sprintf("keys[%d]", index)
}

// parseKey returns the public key with the given members, which it modifies. ok is false if they describe none.
func parseKey(members map[string]any) (key publishedKey, ok bool) {
	// Signatures are verified without certificates, but go-jose rejects a key whose certificate Go cannot parse, such
	// as one with a negative serial number.
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}

	curve, _ := members["crv"].(string)
	for _, name := range []string{"n", "e", "x", "y"} {
		if number, isText := members[name].(string); isText {
			members[name] = reencodeNumber(number, coordinateSize(curve))
		}
	}

	data, _ := json.Marshal(members) // they were decoded from JSON
	if err := key.UnmarshalJSON(data); err != nil {
		return key, false
	}
	key.issuer, _ = members["issuer"].(string) // it is nonstandard, so other types are ignored
	return key, key.IsPublic() && key.Valid()
}

// coordinateSize returns the length in bytes of a coordinate on an ECDSA curve, and 0 for any other curve.
func coordinateSize(curve string) int {
	return map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}[curve]
}

// reencodeNumber rewrites a number in any variant of base64 as unpadded base64url. Unless size is 0, it adds or
// removes leading zeros to reach that many bytes. Other text is returned unchanged.
func reencodeNumber(encoded string, size int) string {
	toURLAlphabet := strings.NewReplacer("+", "-", "/", "_", "=", "")
	number, err := base64.RawURLEncoding.DecodeString(toURLAlphabet.Replace(encoded))
	if err != nil {
		return encoded
	}

	if size > 0 {
		number = bytes.TrimLeft(number, "\x00")
		zeros := make([]byte, max(size-len(number), 0))
		number = append(zeros, number...) //nolint:makezero // the zeros are meant to stay
	}
	return base64.RawURLEncoding.EncodeToString(number)
}
