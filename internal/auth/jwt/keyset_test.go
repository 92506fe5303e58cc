package jwt

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"testing"
)

// newKeyWithShortX returns a P-521 key whose coordinate x begins with a zero byte, as half of them do.
func newKeyWithShortX(t *testing.T) (key *ecdsa.PublicKey, x, y []byte) {
	t.Helper()
	for {
		private, err := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		point, err := private.PublicKey.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		if point[1] == 0 {
			return &private.PublicKey, point[1:67], point[67:]
		}
	}
}

func TestKeySetEncodings(t *testing.T) {
	t.Parallel()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	ecKey, x, y := newKeyWithShortX(t)
	edKey := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public().(ed25519.PublicKey)

	const rsaFormat, ecFormat = `{"kty":"RSA","e":"AQAB","n":%q}`, `{"kty":"EC","crv":"P-521","x":%q,"y":%q}`
	plain := base64.RawURLEncoding.EncodeToString
	padded := base64.URLEncoding.EncodeToString
	ordinary := base64.StdEncoding.EncodeToString
	withSign := func(number []byte) []byte { return append([]byte{0}, number...) }
	modulus := rsaKey.N.Bytes()

	for name, tt := range map[string]struct {
		key  string
		want interface{ Equal(crypto.PublicKey) bool }
	}{
		"standard":          {fmt.Sprintf(rsaFormat, plain(modulus)), &rsaKey.PublicKey},
		"padding":           {fmt.Sprintf(rsaFormat, padded(modulus)), &rsaKey.PublicKey},
		"ordinary base64":   {fmt.Sprintf(rsaFormat, ordinary(withSign(modulus))), &rsaKey.PublicKey},
		"short coordinate":  {fmt.Sprintf(ecFormat, plain(bytes.TrimLeft(x, "\x00")), plain(y)), ecKey},
		"signed coordinate": {fmt.Sprintf(ecFormat, plain(x), ordinary(withSign(y))), ecKey},
		"padded Ed25519":    {fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":%q}`, padded(edKey)), edKey},
	} {
		t.Run(name, func(t *testing.T) {
			set, err := ParseKeySet([]byte(`{"keys":[` + tt.key + `]}`))
			if err != nil || len(set.keys) != 1 || !tt.want.Equal(set.keys[0].Key) {
				t.Errorf("ParseKeySet of %s = %+v, %v, want that key", tt.key, set, err)
			}
		})
	}
}

func TestKeySetNamesDroppedKeys(t *testing.T) {
	t.Parallel()
	set, err := ParseKeySet([]byte(`{"keys": [
		{"kid": "off the curve", "kty": "EC", "crv": "P-256", "x": "AQ", "y": "AQ"},
		{"kid": "good", "kty": "RSA", "e": "AQAB", "n": "AQAB", "x5c": ["no certificate"]},
		{"kid": "symmetric", "kty": "oct", "k": "AQAB"},
		{"kid": "for encryption", "use": "enc", "kty": "unknown"},
		{"kty": "RSA", "e": "AQAB", "n": "no base64!"},
		null,
		7
	]}`))
	if err != nil {
		t.Fatal(err)
	}

	if len(set.keys) != 1 || set.keys[0].KeyID != "good" {
		t.Errorf("the set has %+v, want only the key good", set.keys)
	}
	if want := `key "off the curve", key "symmetric", keys[4], keys[5], keys[6]`; set.Dropped != want {
		t.Errorf("Dropped = %s, want %s", set.Dropped, want)
	}
}
