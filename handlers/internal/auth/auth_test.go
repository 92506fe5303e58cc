package auth

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// consumersFunc returns the name of a key's consumer, or "". All have the plan free.
type consumersFunc func(key string) string

func (f consumersFunc) Consumer(_ context.Context, _, key string) (*policy.Consumer, error) {
	if name := f(key); name != "" {
		return &policy.Consumer{Name: name, Plan: "free"}, nil
	}
	return nil, resource.Errorf(resource.Unauthorized, "unknown key")
}

// provisionAuth returns an auth step. The key k belongs to bob, and the secret k is hmacKey.
func provisionAuth(t *testing.T, options string) (*Auth, error) {
	env := testEnv()
	env.Secrets = testSecrets{"k": hmacKey}
	env.Consumers = consumersFunc(func(key string) string { return map[string]string{"k": "bob"}[key] })
	handler, _, err := Spec().Decode(env, []byte(options))
	if err != nil {
		return nil, err
	}
	a := handler.(*Auth)
	t.Cleanup(func() { a.Cleanup() })
	return a, a.Provision(caddy.Context{Context: t.Context()})
}

func newAuth(t *testing.T, format string, args ...any) *Auth {
	t.Helper()
	a, err := provisionAuth(t, fmt.Sprintf(format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// authOutcome returns the user and the headers of an admitted request, or the status and challenges of a rejected one,
// which must be unchanged.
func authOutcome(t *testing.T, a *Auth, headers ...string) string {
	t.Helper()
	r, repl := preparedRequest()
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}

	w, sent := httptest.NewRecorder(), r.Header.Clone()
	var seen []string
	err := a.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		for name, values := range r.Header {
			seen = append(seen, name+": "+strings.Join(values, "|"))
		}
		return nil
	}))

	user, _ := repl.GetString("http.auth.user.id")
	challenges := w.Header().Values("WWW-Authenticate")
	if err == nil {
		return strings.Join(
			slices.Concat([]string{"user=" + user}, slices.Sorted(slices.Values(seen)), challenges), ", ",
		)
	}
	if diff := cmp.Diff(sent, r.Header); diff != "" || user != "" {
		t.Errorf("a rejected request has the user %q and these changes:\n%s", user, diff)
	}

	return fmt.Sprint(request.StatusOf(err), challenges)
}

func TestAuth(t *testing.T) {
	const (
		either  = `"any": [{"key-auth": {"headers": {"X-User": "id"}}}, {"jwt": {"secret": "k", "headers": {"X-User": "sub"}}}]`
		guests  = either + `, "optional": true`
		strict  = `"any": [{"key-auth": {"plans": "gold"}}, {"jwt": {"secret": "k", "claims": {"role": "admin"}}}], "optional": true`
		apart   = `"any": [{"key-auth": {"key_header": "X-Key"}}, {"jwt": {"secret": "k"}}]`
		cookies = `"any": [{"jwt": {"secret": "k", "cookie": "session"}}], "optional": true`
		broken  = `"any": [{"jwt": {"secret": "missing"}}, {"key-auth": {}}], "optional": true`
	)

	jwt := hmacToken(t, `"sub": "ada"`)
	token := "Authorization: Bearer " + jwt
	invalid := `401 [Bearer error="invalid_token", error_description="it is not a signed JSON Web Token"`
	for name, tt := range map[string]struct {
		options string
		headers []string
		want    string
	}{
		"key":                 {either, []string{"X-Api-Key: k"}, "user=bob, X-User: bob"},
		"key as bearer token": {either, []string{"Authorization: Bearer k"}, "user=bob, X-User: bob"},
		"key in two places": {
			either, []string{"X-Api-Key: k", "Authorization: Bearer k"}, "user=bob, X-User: bob",
		},
		"key without scheme": {
			`"any": [{"key-auth": {"key_header": "Authorization"}}]`, []string{"Authorization: k"}, "user=bob",
		},
		"token":                     {either, []string{token}, "user=ada, " + token + ", X-User: ada"},
		"no credentials":            {either, nil, "401 [Bearer]"},
		"challenges of all methods": {apart, nil, "401 [Bearer ApiKey]"},
		"invalid token":             {either, []string{"Authorization: Bearer x"}, invalid + " Bearer]"},
		"first method wins":         {apart, []string{"X-Key: k", token}, "user=bob, " + token},
		"unknown key, valid token":  {apart, []string{"X-Key: x", token}, "user=ada, " + token + ", X-Key: x"},
		"failed method sets nothing": {
			`"any": [{"key-auth": {"plans": "gold", "headers": {"X-Gold": "id"}}}, {"key-auth": {"forward": true}}]`,
			[]string{"X-Api-Key: k"},
			"user=bob, X-Api-Key: k",
		},

		"guest":                {guests, nil, "user="},
		"guest with password":  {guests, []string{"Authorization: Basic eDp5"}, "user=, Authorization: Basic eDp5"},
		"optional, valid key":  {guests, []string{"X-Api-Key: k"}, "user=bob, X-User: bob"},
		"optional, wrong key":  {guests, []string{"X-Api-Key: x"}, "401 [Bearer]"},
		"optional, bad token":  {cookies, []string{"Authorization: Bearer x"}, invalid + "]"},
		"optional, bad cookie": {cookies, []string{"Cookie: session=x"}, invalid + "]"},
		"cookie":               {cookies, []string{"Cookie: session=" + jwt}, "user=ada, Cookie: session=" + jwt},
		"empty cookie":         {cookies, []string{"Cookie: session="}, "user=, Cookie: session="},
		// The upstream would get a cookie that nothing has verified.
		"cookie beside password": {cookies, []string{"Authorization: Basic eDp5", "Cookie: session=x"}, "401 [Bearer]"},
		"cookie after empty one": {cookies, []string{"Cookie: session=; session=x"}, "401 [Bearer]"},

		"wrong plan": {strict, []string{"X-Api-Key: k"}, "403 []"},
		"missing claim": {
			strict,
			[]string{token},
			`403 [Bearer error="insufficient_scope", error_description="the token lacks role=admin"]`,
		},
		"cannot verify":        {broken, []string{token}, "503 []"},
		"cannot verify, key":   {broken, []string{"Authorization: Bearer k"}, "user=bob"},
		"cannot verify, guest": {broken, nil, "user="},
	} {
		t.Run(name, func(t *testing.T) {
			if got := authOutcome(t, newAuth(t, "{%s}", tt.options), tt.headers...); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestAuthIssuers(t *testing.T) {
	entra, issuer := newEntra(t, tenantA, tenantA, "{tenantid}")
	private, down, other := openid.New(t), openid.New(t), openid.New(t)
	private.Server = httptest.NewTLSServer(private.Config.Handler)
	t.Cleanup(private.Close)
	intercept(down, "/keys", func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.WriteHeader(http.StatusBadGateway)
	})

	a := newAuth(t, `{"any": [
		{"jwt": {"issuer": %q}},
		{"jwt": {"issuer": %q, "tenants": %q, "headers": {"X-Other": "sub"}}},
		{"jwt": {"issuer": %[2]q, "tenants": %[4]q, "headers": {"X-Entra": "sub"}}},
		{"jwt": {"issuer": %q, "ca": %q, "headers": {"X-Private": "sub"}}}]}`,
		down.URL, issuer, tenantB, tenantA, private.URL,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: private.Certificate().Raw}))

	for id, want := range map[*openid.Provider]string{
		entra: "X-Entra: ada", private: "X-Private: ada", down: "503 []", other: "401 [Bearer error",
	} {
		if got := authOutcome(t, a, "Authorization: Bearer "+id.Token("")); !strings.Contains(got, want) ||
			strings.Contains(got, "X-Other") {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	pool := a.methods[0].method.(*JWT).issuerRef.pool
	if err := a.Cleanup(); err != nil {
		t.Fatal(err)
	}
	pool.Range(func(key, _ any) bool {
		t.Errorf("%v is still in use", key)
		return true
	})
}

func TestInvalidAuthOptions(t *testing.T) {
	for options, want := range map[string]string{
		`{}`:                        "any must be a list of 1 to",
		`{"any": {"key-auth": {}}}`: "any must be a list of 1 to",
		`{"any": [{"oidc": {}}]}`:   `any[0] must have one of key-auth, jwt and authenticate, and nothing else; it has ["oidc"]`,
		`{"any": [{"key-auth": {}, "when": "true"}]}`:  "any[0] must have one of key-auth, jwt and authenticate, and nothing else",
		`{"any": [{"key-auth": {"plan": "gold"}}]}`:    "any[0].key-auth.plan is an unknown option; did you mean plans?",
		`{"any": [{"key-auth": null}, {"jwt": null}]}`: "any[1].jwt is invalid: issuer, jwks, key or secret is required",
		`{"any": [{"key-auth": {"namespace": "a"}}]}`:  "namespace is only for sites",
		`{"any": [{"jwt": {"shared_secret": "a"}}]}`:   "store it in a secret",
	} {
		if _, err := provisionAuth(t, options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}

func TestAuthTraits(t *testing.T) {
	for optional, guard := range map[bool]policy.Guard{false: policy.KnownGuard, true: policy.NoGuard} {
		handler, traits, err := Spec().Decode(testEnv(), fmt.Appendf(nil, `{"optional": %t, "any": [
			{"key-auth": {"key_header": "X-Key", "key_query": "key", "plans": [], "headers": {"X-Plan": "plan"}}},
			{"jwt": {"secret": "k", "headers": {"X-User": "sub"}}}]}`, optional))
		if err != nil {
			t.Fatal(err)
		}

		want := Spec().Traits
		want.Guard, want.IdentityHeaders = guard, []string{"X-Plan", "X-User"}
		want.CredentialHeaders, want.CredentialParams = []string{"X-Key", "Authorization"}, []string{"key"}
		if diff := cmp.Diff(want, traits, cmp.AllowUnexported(traits.Access)); diff != "" {
			t.Errorf("optional %t (-want +got):\n%s", optional, diff)
		}

		warnings := handler.(policy.Linter).Lint(policy.LintContext{})
		if len(warnings) != 1 || !strings.HasPrefix(warnings[0], "any[0].key-auth admits every consumer") {
			t.Errorf("got the warnings %q", warnings)
		}
	}
}

// A request ends at the first check after its key has changed owners, also if it reuses the watch of another.
func TestKeyIsRechecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, began := newAuth(t, `{"any": [{"key-auth": {}}]}`), time.Now()
		a.env.Consumers = consumersFunc(func(string) string {
			if time.Since(began) > time.Minute {
				return "eve"
			}
			return "bob"
		})
		if got := authOutcome(t, a, "X-Api-Key: other"); got != "user=bob" {
			t.Fatalf("a request before the key changes owners = %q, want user=bob", got)
		}

		r, _ := preparedRequest()
		r.Header.Set("X-Api-Key", "k")
		err := a.ServeHTTP(
			request.DiscardWriter(), r, caddyhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
				select {
				case <-r.Context().Done():
				case <-time.After(time.Hour):
				}
				return caddyhttp.Error(499, r.Context().Err())
			}),
		)

		if took := time.Since(began); took != time.Minute+recheckInterval ||
			request.StatusOf(err) != http.StatusUnauthorized {
			t.Errorf(
				"the open request ended after %v with %v, want 401 after %v",
				took, err, time.Minute+recheckInterval,
			)
		}
		if got := request.StateOf(r).Reason; got != "the key now belongs to another consumer" {
			t.Errorf("reason for ending the request = %q, want that the key now belongs to another consumer", got)
		}
	})
}
