package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

const hmacKey = "0123456789abcdef0123456789abcdef"

// provisionJWT returns a jwt step. Its secret k is hmacKey.
func provisionJWT(t *testing.T, env *policy.Env, options string) (*JWT, error) {
	env.Secrets = testSecrets{"k": hmacKey}
	handler, _, err := JWTSpec().Decode(env, []byte(options))
	if err != nil {
		return nil, err
	}
	j := handler.(*JWT)
	t.Cleanup(func() { j.Cleanup() })
	return j, j.Provision(caddy.Context{Context: t.Context()})
}

func newJWT(t *testing.T, env *policy.Env, format string, args ...any) *JWT {
	t.Helper()
	j, err := provisionJWT(t, env, fmt.Sprintf(format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func hmacToken(t *testing.T, claims string) string {
	token, err := jwt.Sign([]byte(`{"exp": 4102444800, `+claims+`}`), []byte(hmacKey), jose.HS256)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func preparedRequest() (*http.Request, *caddy.Replacer) {
	repl := caddy.NewReplacer()
	return caddyhttp.PrepareRequest(
		httptest.NewRequest(http.MethodGet, "/", nil),
		repl,
		request.DiscardWriter(),
		nil,
	), repl
}

// statusAfter returns 200 if a handler admits a request, else the status of its error.
func statusAfter(h policy.Handler, r *http.Request) int {
	admitted := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error {
		return caddyhttp.Error(http.StatusOK, nil)
	})
	failure, _ := errors.AsType[caddyhttp.HandlerError](h.ServeHTTP(request.DiscardWriter(), r, admitted))
	return failure.StatusCode
}

func wantToken(t *testing.T, j *JWT, token string, want int) {
	t.Helper()
	r, _ := preparedRequest()
	r.Header.Set(authorization, "Bearer "+token)
	if got := statusAfter(j, r); got != want {
		t.Errorf("got %d, want %d", got, want)
	}
}

func TestRequiredClaims(t *testing.T) {
	for _, tt := range []struct {
		name, required, got string
		want                int
	}{
		{"role", `"Admin"`, `"Admin"`, 200},
		{"role", `"Admin"`, `"Billing Admin"`, 403},
		{"role", `"Admin"`, `["Billing Admin"]`, 403},
		{"role", `"Billing Admin"`, `["Billing", "Admin"]`, 403},
		{"role", `["a", "b"]`, `["c", "b"]`, 200},
		{"role", `["a", "b"]`, `"a b"`, 403},
		{"role", `null`, `null`, 403},
		{"scope", `"read write"`, `"write openid read"`, 200},
		{"scope", `"read write"`, `"write reader"`, 403},
		{"scope", `["admin", "read write"]`, `"openid admin"`, 200},
		{"scope", `" "`, `"read"`, 403},
		{"scope", `"read"`, `"no\u00a0read"`, 403},
		{"scp", `"read write"`, `["write", "read"]`, 200},
		{"scp", `"read write"`, `["read"]`, 403},
		{"verified", `true`, `true`, 200},
		{"verified", `true`, `"true"`, 200},
		{"verified", `true`, `false`, 403},
		{"verified", `false`, `null`, 403},
		{"uid", `"1234567"`, `1234567`, 200},
		{"uid", `[1, 42]`, `42.0`, 200},
		{"uid", `912345678901234567`, `912345678901234567`, 200},
		{"uid", `912345678901234567`, `912345678901234568`, 403},
	} {
		t.Run(tt.required+" "+tt.got, func(t *testing.T) {
			j := newJWT(t, testEnv(), `{"secret": "k", "claims": {%q: %s}}`, tt.name, tt.required)
			wantToken(t, j, hmacToken(t, fmt.Sprintf(`%q: %s`, tt.name, tt.got)), tt.want)
		})
	}
}

// A token replaces all claims of an earlier one, but only those placeholders of an API key that it has itself.
func TestIdentityPlaceholders(t *testing.T) {
	j := newJWT(t, testEnv(), `{"secret": "k", "headers": {"X-User": "sub"}}`)
	r, repl := preparedRequest()
	new(KeyAuth).setConsumer(r, &policy.Consumer{Name: "app", Plan: "gold", Tags: []string{"a"}})
	for _, tt := range [][2]string{
		{`"sub": 1234567, "role": "admin"`, "1234567 1234567 admin gold a"},
		{`"sub": 912345678901234567, "tags": ["b"]`, "912345678901234567 912345678901234567 - gold b"},
	} {
		r.Header.Set(authorization, "Bearer "+hmacToken(t, tt[0]))
		status := statusAfter(j, r)
		got := r.Header.Get("X-User") +
			repl.ReplaceAll(
				" {http.auth.user.id} {http.auth.user.role} {http.auth.user.plan} {http.auth.user.tags}", "-",
			)
		if status != 200 || got != tt[1] {
			t.Errorf("got %d %s, want %s", status, got, tt[1])
		}
	}
}

func TestZeroLeeway(t *testing.T) {
	token, _ := jwt.Sign(fmt.Appendf(nil, `{"exp": %d}`, time.Now().Unix()-1), []byte(hmacKey), jose.HS256)
	wantToken(t, newJWT(t, testEnv(), `{"secret": "k", "leeway": "0s"}`), token, 401)
}

func TestInvalidJWTOptions(t *testing.T) {
	for options, want := range map[string]string{
		`"claims": {"role": []}`:             "claims.role must list at least one value",
		`"claims": {"role": [null]}`:         "claims.role must be a string, a number",
		`"tenants": []`:                      "at least one tenant",
		`"tenants": "*"`:                     "must be a tenant ID",
		`"ca": "{file./etc/ca.pem}"`:         "ca ",
		`"ca": "x", "secret": "k"`:           "ca has no effect with secret",
		`"ca": "x", "jwks": "http://a.test"`: "ca requires an https URL",
		`"claim": {}`:                        "did you mean claims?",
	} {
		_, err := provisionJWT(t, testEnv(), `{"issuer": "https://a.test", `+options+`}`)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}

func TestClaimsEncoding(t *testing.T) {
	var j JWT
	err := j.UnmarshalCaddyfile(caddyfile.NewTestDispenser("dgate_jwt {\nclaim role a b\nclaim scope read write\n}"))
	if err != nil {
		t.Fatal(err)
	}

	const want = `{"claims":{"role":["a","b"],"scope":"read write"}}`
	var o OIDC
	if err := json.Unmarshal([]byte(want), &o); err != nil {
		t.Fatal(err)
	}

	for _, value := range []any{j, &j, o} {
		if got, err := json.Marshal(value); string(got) != want {
			t.Errorf("%T: got %s, %v", value, got, err)
		}
	}
}

// A stored step may have a claim without a value, and must still load.
func TestNullClaimRequiresEmptyString(t *testing.T) {
	var j JWT
	var o OIDC
	options := []byte(`{"claims": {"team": null}}`)
	if err := errors.Join(json.Unmarshal(options, &j), json.Unmarshal(options, &o)); err != nil {
		t.Fatal(err)
	}

	for name, claims := range map[string]map[string]json.RawMessage{"jwt": j.Claims, "oidc": o.Claims} {
		if got := string(claims["team"]); got != `""` {
			t.Errorf("%s requires %s, want the empty string", name, got)
		}
	}
}
