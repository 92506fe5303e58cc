package resource

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestAPIKey(t *testing.T) {
	const text, hash = "sixteen-and-more", "4e8a2d4d0c7ba0bb5e1d4e92ad1db1b52e6ed6b3ff1f5bbf9a6d2b4cf4f2a7c3"
	sum := HashKey(text)
	ofText := fmt.Sprintf("%x", sum)
	tests := map[string]struct {
		body, hash, want string // hash and error
	}{
		"a text":          {`"value":"` + text + `"`, ofText, ""},
		"its hash":        {`"hash":"` + strings.ToUpper(ofText) + `"`, ofText, ""},
		"text for a hash": {`"value":"` + text + `","hash":"` + hash + `"`, ofText, ""},
		"neither":         {`"tags":["a"]`, "", "hash is required unless value contains the plaintext key"},
		"too short": {
			`"value":"short"`, "", "value must have 16 to 4096 characters: a short one could be guessed",
		},
		"no header has it": {
			`"value":"sixteen and more"`, "", "value may only contain printable ASCII without spaces",
		},
		"no hash": {`"hash":"abc"`, "", "hash must be the SHA-256 of the key, as 64 hexadecimal digits"},
		"redacted": {
			`"value":"` + Redacted + `"`, "", "value must have 16 to 4096 characters: a short one could be guessed",
		},
		"an end": {`"value":"` + text + `","expiresAt":"2030-12-31"`, ofText, ""},
		"no end": {`"value":"` + text + `","expiresAt":""`, ofText, ""},
		"an end that is no": {
			`"value":"` + text + `","expiresAt":"soon"`,
			"",
			"expiresAt must be a time such as 2030-12-31T18:00:00Z, or a date",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			obj, err := Decode(
				MustKind("key"), []byte(`{"name":"k","namespace":"n","consumer":"c",`+tt.body+`}`), Strict,
			)
			if err == nil {
				err = obj.Validate()
			}
			if tt.want != "" {
				if err == nil || err.Error() != tt.want {
					t.Errorf("got %v, want %s", err, tt.want)
				}
				return
			}

			if err != nil {
				t.Fatal(err)
			}
			stored, err := Encode(obj)
			if err != nil {
				t.Fatalf("Encode of a valid key: %v", err)
			}
			if k := obj.(*APIKey); k.Hash != tt.hash {
				t.Errorf("the validated key has the hash %q, want %q", k.Hash, tt.hash)
			}
			if strings.Contains(string(stored), text) {
				t.Errorf("the key is stored as %s, want its plaintext left out", stored)
			}
		})
	}

	if a, b := GenerateKeyText("x"), GenerateKeyText("x"); a == b || !strings.HasPrefix(a, "dgate_x_") {
		t.Errorf("GenerateKeyText gave %s and %s, want different keys that begin with dgate_x_", a, b)
	}
}

func TestTimeHasPassed(t *testing.T) {
	now := time.Date(2030, 12, 31, 0, 0, 0, 0, time.UTC)
	for text, passed := range map[string]bool{
		``: false, `2030-12-31`: true, `2030-12-31T00:00:01Z`: false, `2030-12-31T01:00:00+01:00`: true,
		`2030-12-31T00:00:00-01:00`: false,
	} {
		var at Time
		if err := at.UnmarshalJSON([]byte(`"` + text + `"`)); err != nil || at.HasPassed(now) != passed {
			t.Errorf("%q: %v, passed %t", text, err, at.HasPassed(now))
		}
	}
}
