package handlers

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// userTest sends requests through lists of steps that share a limiter. It has the secrets a and b, and ada's key k.
type userTest struct {
	*testing.T
	policies *Policies
}

func newUserTest(t *testing.T) userTest {
	p := testPolicies(t)
	p.env.Consumers, p.Limiter = oneKey("k"), ratelimit.New()
	p.env.Secrets = testSecrets{"a": strings.Repeat("a", 32), "b": strings.Repeat("b", 32)}
	return userTest{t, p}
}

func (u userTest) token(secret, issuer, subject string) string {
	claims := map[string]any{"iss": issuer, "sub": subject, "exp": 9e9}
	return sign(u.T, jose.HS256, []byte(strings.Repeat(secret, 32)), "", claims)
}

func (u userTest) send(use, bearer, key string) *httptest.ResponseRecorder {
	u.Helper()
	n := &resource.Namespace{Name: "shop", Use: []byte("[" + use + "]")}
	if err := n.Validate(); err != nil {
		u.Fatal(err)
	}
	chain := &gateway.Chain{Key: sha256.Sum256(n.Use), Steps: n.Steps(), IDs: make([]string, len(n.Steps()))}
	u.policies.Keep([]*gateway.Chain{chain})
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Authorization", "Bearer "+bearer)
	r.Header.Set("X-Api-Key", key)
	return serve(u.T, u.policies, chain, r, "192.0.2.1")
}

func (u userTest) want(status int, use, bearer string) {
	u.Helper()
	if got := u.send(use, bearer, "").Code; got != status {
		u.Errorf("%s: got %d, want %d", use, got, status)
	}
}

func jwtOf(secret, issuer string) string {
	return fmt.Sprintf(`{"jwt": {"secret": %q, "issuer": %q}}`, secret, issuer)
}

func authOf(methods ...string) string {
	return `{"auth": {"any": [` + strings.Join(methods, ",") + `]}}`
}

const anyKey = `{"key-auth": {}}`

// Each of the clients named ada has one counter, however its method is listed.
func TestOneCounterForEachUser(t *testing.T) {
	t.Parallel()
	for _, options := range []string{
		`"window": "month", "name": "q"`, `"window": "30m"`, `"window": "24h", "by": "{http.auth.user.id}"`,
	} {
		u, limit := newUserTest(t), `, {"rate-limit": {"limit": 1, `+options+`}}`
		for _, c := range []struct{ method, bearer string }{
			{anyKey, "k"},
			{jwtOf("a", "staff"), u.token("a", "staff", "ada")},
			{jwtOf("a", "partners"), u.token("a", "partners", "ada")},
			{jwtOf("a", ""), u.token("a", "", "ada")},
			{jwtOf("b", ""), u.token("b", "", "ada")},
			{jwtOf("b", ""), u.token("b", "staff", "ada")},
			{jwtOf("a", "https://accounts.google.com"), u.token("a", "accounts.google.com", "ada")},
		} {
			u.want(200, c.method+limit, c.bearer)
			u.want(429, authOf(c.method, jwtOf("b", "other"))+limit, c.bearer)
			u.want(429, authOf(jwtOf("b", "other"), c.method)+limit, c.bearer)
		}

		u.want(429, jwtOf("a", "https://accounts.google.com")+limit, u.token("a", "https://accounts.google.com", "ada"))
	}
}

// A count of 0.5.0 still counts.
func TestCountsUnderFormerNames(t *testing.T) {
	t.Parallel()
	const limit = `, {"rate-limit": {"limit": 3, "window": "month", "name": "q"}}`
	token := newUserTest(t).token("a", "staff", "ada")
	for _, c := range []struct{ method, bearer, former string }{
		{anyKey, "k", "ada"},
		{jwtOf("a", "staff"), token, "ada"},
		{authOf(anyKey, jwtOf("a", "staff")), token, "staff ada"},
		{authOf(anyKey, jwtOf("a", "")), token, "any[1].jwt ada"},
	} {
		u := newUserTest(t)
		key := ratelimit.NewKey("named", "", "q", "month", "this user", c.former)
		for range 2 {
			u.policies.Limiter.Take(key, ratelimit.Months().Rule(3))
		}
		u.want(200, c.method+limit, c.bearer)
		u.want(429, c.method+limit, c.bearer)
	}
}

// With an Authorization header, only public responses are stored, and each user has their own.
func TestCacheWithBearerTokens(t *testing.T) {
	t.Parallel()
	for control, cached := range map[string]bool{
		"no-transform": false, "max-age=60": false, "max-age=60,must-revalidate": false, "s-maxage=60": true,
	} {
		u, steps := newUserTest(t), `, {"cache": {"ttl": "1h"}}, {"caddy": "header Cache-Control `+control+`"}`
		for _, c := range []struct{ method, bearer string }{
			{jwtOf("a", "staff"), u.token("a", "staff", "ada")},
			{jwtOf("a", "staff"), u.token("a", "staff", "bob")},
			{`{"key-auth": {"forward": true}}`, "k"},
		} {
			for _, wantHit := range []bool{false, cached} {
				w := u.send(c.method+steps, c.bearer, "")
				hit := strings.Contains(w.Header().Get("Cache-Status"), "hit")
				if hit != wantHit || !strings.Contains(w.Body.String(), "Bearer "+c.bearer) {
					t.Errorf("%s behind %s: hit is %t with %s, want %t", control, c.method, hit, w.Body, wantHit)
				}
			}
		}
	}
}
