package jwt

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

func TestNormalizeNumbers(t *testing.T) {
	for number, want := range map[json.Number]string{
		"1234567": "1234567", "1.234567e6": "1234567", "42.0": "42", "0.50": "0.5", "1e999999999": "1e999999999",
		"1e-300":                 "1e-300",
		"9007199254740991":       "9007199254740991",
		"-9007199254740993":      `"-9007199254740993"`,
		"18446744073709551615":   `"18446744073709551615"`,
		"9.12345678901234567e17": `"912345678901234567"`,
	} {
		if got, _ := json.Marshal(NormalizeNumbers(number)); string(got) != want {
			t.Errorf("%s: got %s, want %s", number, got, want)
		}
	}
}

func TestRegisteredClaims(t *testing.T) {
	key := []byte(strings.Repeat("k", MinSecret))
	const google = "https://accounts.google.com"
	for _, tt := range []struct{ issuer, claims, want string }{
		{"", `"sub": 42, "jti": 1, "iat": 1.5, "nbf": null`, ""},
		{"", `"sub": {"id": 1}`, "the claim sub must be a string"},
		{"", `"aud": [1]`, "the claim aud must be"},
		{"", `"nbf": "1"`, "the claim nbf must be a number"},
		{"", `"a": {"b": 1, "b": 2}`, "duplicate claims"},
		{google, `"iss": "https://accounts.google.com"`, ""},
		{google, `"iss": "accounts.google.com"`, ""},
		{google, `"iss": "accounts.google.com.test"`, "another issuer"},
		{"https://id.test", `"iss": "id.test"`, "another issuer"},
		{"https://id.test", `"ISS": "https://id.test"`, "another issuer"},
		{"https://id.test/common", `"iss": "https://id.test/common"`, ""},
	} {
		t.Run(tt.claims, func(t *testing.T) {
			token, err := Sign([]byte(`{"exp": 4102444800, `+tt.claims+`}`), key, jose.HS256)
			if err != nil {
				t.Fatal(err)
			}
			wantVerify(t, &Rules{Keys: sharedSecret(key), Issuer: tt.issuer}, token, tt.want)
		})
	}
}

func TestOtherIssuerFetchesNoKeys(t *testing.T) {
	i := newIssuer(t)
	rules := Rules{Keys: NewRemoteKeySet("", i.URL, NewIssuerClient(http.DefaultTransport)), Issuer: i.URL}
	wantVerify(t, &rules, tokenValidForAnHour(t, newKey(t), jose.ES256), "another issuer")
	if n := i.asked.Load(); n != 0 {
		t.Errorf("the keys were fetched %d times", n)
	}
}
