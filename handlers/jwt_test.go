package handlers

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dgate-io/caddy-dgate/handlers/internal/auth"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// sign makes a token; id is that of the key.
func sign(t *testing.T, algorithm jose.SignatureAlgorithm, key any, id string, claims map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func publicKeyPEM(t *testing.T, key crypto.PublicKey) string {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

// jwtStep is the policy with some options.
func jwtStep(t *testing.T, options map[string]any) resource.Step {
	data, err := json.Marshal(options)
	if err != nil {
		t.Fatal(err)
	}
	return resource.Step{Policy: "jwt", Options: data}
}

func TestJWT(t *testing.T) {
	key, stranger := newKey(t), newKey(t)
	in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
	good := func(change map[string]any) map[string]any {
		claims := map[string]any{
			"iss":   "https://id.test",
			"aud":   []string{"shop", "x"},
			"sub":   "ada",
			"scope": "read write",
			"exp":   in(time.Hour),
			"roles": []string{"a", "b"},
		}

		for name, value := range change {
			claims[name] = value
			if value == nil {
				delete(claims, name)
			}
		}
		return claims
	}

	es := func(change map[string]any) string { return sign(t, jose.ES256, key, "", good(change)) }
	tests := map[string]struct {
		token  string
		status int
		want   string // in the challenge
	}{
		"good":          {es(nil), 200, ""},
		"none":          {"", 401, "Bearer"},
		"no token":      {"a.b.c", 401, "it is not a signed JSON Web Token"},
		"by a stranger": {sign(t, jose.ES256, stranger, "", good(nil)), 401, "not match any of the issuer's keys"},
		"shared secret": {
			sign(
				t,
				jose.HS256,
				[]byte(publicKeyPEM(t, key.Public())),
				"",
				good(nil),
			),
			401,
			"it is not a token signed with",
		},
		"over":           {es(map[string]any{"exp": in(-time.Hour)}), 401, "has expired"},
		"over just now":  {es(map[string]any{"exp": in(-10 * time.Second)}), 200, ""},
		"endless":        {es(map[string]any{"exp": nil}), 401, "the token has no expiry"},
		"not yet":        {es(map[string]any{"nbf": in(time.Hour)}), 401, "not valid yet"},
		"issuer":         {es(map[string]any{"iss": "https://other.test"}), 401, "another issuer"},
		"audience":       {es(map[string]any{"aud": "other"}), 401, "another audience"},
		"without a role": {es(map[string]any{"roles": []string{"b"}}), 403, "insufficient_scope"},
		"two":            {es(nil) + " " + es(map[string]any{"sub": "root"}), 401, "several tokens"},
		"without scope":  {es(map[string]any{"scope": "reader"}), 403, "the token lacks scope=read"},
	}

	step := jwtStep(t, map[string]any{
		"issuer": "https://id.test", "audience": "shop", "key": publicKeyPEM(t, key.Public()),
		"claims":  map[string]string{"scope": "read", "roles": "a"},
		"headers": map[string]string{"X-User": "sub", "X-Team": "team"},
	})

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set("X-Team", "forged")
			for token := range strings.FieldsSeq(tt.token) {
				r.Header.Add("Authorization", "bearer "+token)
			}

			w := serveSteps(t, r, "", step)
			if got := w.Result().Header.Get("WWW-Authenticate"); w.Code != tt.status ||
				!strings.Contains(got, tt.want) {
				t.Errorf("GET = %d with the challenge %q, want %d with %q in it", w.Code, got, tt.status, tt.want)
			}
			if w.Code != 200 {
				return
			}

			if !strings.Contains(w.Body.String(), `"X-User":["ada"]`) {
				t.Errorf("the upstream got %s, want X-User: ada", w.Body)
			}
			if strings.Contains(w.Body.String(), "forged") {
				t.Errorf("the upstream got %s, want the forged header removed", w.Body)
			}
		})
	}
}

// Every kind of signature is accepted, and the cookie too.
func TestJWTSignatures(t *testing.T) {
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}

	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for algorithm, key := range map[jose.SignatureAlgorithm]crypto.Signer{
		jose.RS256: rsaKey, jose.PS512: rsaKey, jose.EdDSA: edKey, jose.ES256: newKey(t),
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.AddCookie(&http.Cookie{
			Name:  "session",
			Value: sign(t, algorithm, key, "", map[string]any{"exp": time.Now().Add(time.Hour).Unix()}),
		})
		w := serveSteps(t, r, "", jwtStep(t, map[string]any{"key": publicKeyPEM(t, key.Public()), "cookie": "session"}))
		if w.Code != 200 {
			t.Errorf("%s: got %d, %s", algorithm, w.Code, w.Result().Header)
		}
	}
}

// Browsers send cookies of several paths with the same name. The first one counts, and the upstream gets none that was
// not checked.
func TestJWTCookies(t *testing.T) {
	key := newKey(t)
	good := sign(t, jose.ES256, key, "", map[string]any{"sub": "ada", "exp": time.Now().Add(time.Hour).Unix()})
	tests := map[string]struct {
		authorization, cookies string
		status                 int
		seen                   string // by the upstream, of the cookies
	}{
		"the first": {
			"", "a=1; session=" + good + "; session=old; b=2", 200, "a=1; session=" + good + "; b=2",
		},
		"others with spaces":    {"", "session = " + good + "; session =old", 200, "session = " + good},
		"the second":            {"", "session=old; session=" + good, 401, ""},
		"behind a malformed":    {"", `session=a\b; session=` + good, 401, ""},
		"beside a header":       {"Bearer " + good, "a=1; session=old; session=" + good, 200, "a=1"},
		"alone beside a header": {"Bearer " + good, "session=old", 200, ""},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set("Cookie", tt.cookies)
			if tt.authorization != "" {
				r.Header.Set("Authorization", tt.authorization)
			}

			w := serveSteps(
				t,
				r,
				"",
				jwtStep(t, map[string]any{"key": publicKeyPEM(t, key.Public()), "cookie": "session"}),
			)
			if w.Code != tt.status {
				t.Fatalf("got %d, want %d", w.Code, tt.status)
			}
			if got := r.Header.Get("Cookie"); tt.status == 200 && got != tt.seen {
				t.Errorf("the upstream gets %s\nwant %s", got, tt.seen)
			}
		})
	}
}

// With a secret, a token must be signed with that and nothing else.
func TestJWTSecret(t *testing.T) {
	secret, key := strings.Repeat("s", 48), newKey(t)
	claims := map[string]any{"sub": "ada", "exp": time.Now().Add(time.Hour).Unix()}
	p := testPolicies(t)
	secrets := testSecrets{"good": secret, "short": "it is short", "empty": "", "public": publicKeyPEM(t, key.Public())}
	p.env.Secrets = secrets

	tests := map[string]struct {
		secret string
		token  string
		want   int
	}{
		"HS256":              {"good", sign(t, jose.HS256, []byte(secret), "", claims), 200},
		"HS384":              {"good", sign(t, jose.HS384, []byte(secret), "7", claims), 200},
		"another":            {"good", sign(t, jose.HS256, []byte(strings.Repeat("t", 48)), "", claims), 401},
		"a key pair":         {"good", sign(t, jose.ES256, key, "", claims), 401},
		"a key pair, public": {"public", sign(t, jose.ES256, key, "", claims), 503},
		"none":               {"good", "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZGEifQ.", 401},
		"no secret":          {"missing", sign(t, jose.HS256, []byte(secret), "", claims), 503},
		"a short one":        {"short", sign(t, jose.HS256, []byte(secret), "", claims), 503},
		"an empty one":       {"empty", sign(t, jose.HS256, []byte(secret), "", claims), 503},
		"what all can read":  {"public", sign(t, jose.HS256, []byte(publicKeyPEM(t, key.Public())), "", claims), 503},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			step := jwtStep(t, map[string]any{"secret": tt.secret})
			if err := p.Try("use[0]", step); err != nil {
				t.Fatal(err)
			}
			if needs := SecretNeeds(step, secrets[tt.secret]); (needs != "") != (tt.want == 503) {
				t.Errorf("the secret must have %q", needs)
			}

			chain := &gateway.Chain{
				Key: sha256.Sum256([]byte(t.Name())), Steps: []resource.Step{step}, IDs: []string{"a"},
			}
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set("Authorization", "Bearer "+tt.token)
			if w := serve(t, p, chain, r, ""); w.Code != tt.want {
				t.Errorf("got %d, want %d", w.Code, tt.want)
			}
		})
	}

	if err := p.Try("use[0]", jwtStep(t, map[string]any{"shared_secret": secret})); err == nil ||
		!strings.Contains(err.Error(), "write its name as secret") {
		t.Errorf("a secret in a resource: got %v", err)
	}
}

// A site can have the key in a file, which a resource cannot read.
func TestJWTKeyFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jwt.pem")
	if err := os.WriteFile(file, []byte("\ufeff"+publicKeyPEM(t, newKey(t).Public())), 0o600); err != nil {
		t.Fatal(err)
	}

	key := "{file." + file + "}"
	if err := (&auth.JWT{Key: key}).Provision(caddy.Context{}); err != nil {
		t.Error(err)
	}
	p := testPolicies(t)
	p.env.Secrets = testSecrets{}
	if err := p.Try("use[0]", jwtStep(t, map[string]any{"key": key})); err == nil {
		t.Error("a resource has read a file")
	}
}

func TestJWTSiteSecrets(t *testing.T) {
	for want, j := range map[string]*auth.JWT{
		"secret is for resources": {Secret: "a"}, "32 bytes": {SharedSecret: "short"},
	} {
		if err := j.Provision(caddy.Context{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
