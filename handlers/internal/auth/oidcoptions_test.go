package auth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestInvalidLoginOptionsAreRejected(t *testing.T) {
	for options, want := range map[string]string{
		`"token_headers": {"A": "refresh"}`:                     "must be access or id",
		`"token_headers": {"Host": "id"}`:                       "cannot carry a token",
		`"token_headers": {"A": "id"}, "headers": {"a": "sub"}`: "set twice",
		`"internal_url": "keycloak:8080"`:                       "such as http://keycloak:8080",
		`"internal_url": "http://keycloak/other"`:               "remove its path",
		`"cookie_domain": "*.a.test"`:                           "must be a domain name",
		`"cookie_domain": "co.uk"`:                              "public suffix",
		`"cookie_domain": "a.test", "cookie": "__Host-a"`:       "cannot have a domain",
	} {
		text := `{"issuer": "https://a.test", "client_id": "a", "secret": "a", ` + options + "}"
		handler, _, err := OIDCSpec().Decode(testEnv(), []byte(text))
		if err != nil {
			t.Fatal(err)
		}

		err = handler.(*OIDC).Provision(caddy.Context{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want an error with %q", options, err, want)
		}
	}
}

func TestSessionGetsAccessTokenOnDemand(t *testing.T) {
	t.Parallel()
	id, env := openid.New(t), testEnv()
	pages := newRoute(t, env, id.URL, "")
	api := newRoute(t, env, id.URL, `, "token_headers": {"X-Token": "access"}, "params": {"resource": "urn:a"}`)
	b := pages.loggedIn(t)
	wantToken := func(after string, want bool) {
		pages.editSession(b, func(s *session) {
			// The provider issues a JWT only for a resource.
			if got := strings.HasPrefix(s.Access, "eyJ"); got != want {
				t.Errorf("after %s, the access token is %q; want a JWT: %t", after, s.Access, want)
			}
		})
	}

	pages.expire(b)
	b.want(data, pages.URL, 200, "ada")
	wantToken("a renewal without demand", false)

	b.want(data, api.URL, 200, "ada")
	wantToken("a request to the API", true)

	pages.expire(b)
	b.want(data, pages.URL, 200, "ada")
	wantToken("a renewal by another step", true)

	pages.editSession(b, func(s *session) { s.Access, s.Refresh = "", "" })
	b.want(data, api.URL, 401, "")
	b.want(data, pages.URL, 200, "ada")
}

func TestOutgrownSessionEnds(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	s := newShop(t, id.URL, "")
	b := s.loggedIn(t)

	id.Padding = randomHex(20_000)
	s.expire(b)
	b.want(data, s.URL, 401, "no valid session")
}

func TestCookieDomainSharesSessionAndLogout(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	s := newShop(t, id.URL, `, "cookie_domain": ".Shop.test", "cookie": "s"`)
	const app, api = "http://app.shop.test", "http://api.shop.test"
	b := newBrowser(t)
	b.Transport = &http.Transport{DisableKeepAlives: true, Proxy: func(r *http.Request) (*url.URL, error) {
		if strings.HasSuffix(r.URL.Host, ".test") {
			return url.Parse(s.URL)
		}
		return nil, nil
	}}
	b.Jar.SetCookies(&url.URL{Scheme: "http", Host: "api.shop.test"}, []*http.Cookie{{Name: "s", Value: "older"}})

	b.want(html, b.loginCallbackURL(app), 303, app)
	b.want(data, api, 200, "ada")
	b.want(html, api+defaultLogout, 303, id.URL)
	b.want(data, app, 401, "")
	b.want(html, "http://workshop.test", 503, "outside cookie_domain")
}

// editResponses replaces a text in the provider's responses for a path.
func editResponses(id *openid.Provider, path, old, replacement string) {
	next := id.Config.Handler
	id.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != path {
			next.ServeHTTP(w, r)
			return
		}

		recorded := httptest.NewRecorder()
		next.ServeHTTP(recorded, r)
		fmt.Fprint(w, strings.ReplaceAll(recorded.Body.String(), old, replacement))
	})
}

func TestKeyWithUnreadableCertificateIsUsed(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	editResponses(id, "/keys", `"kty"`, `"x5c": ["AAAA"], "kty"`)
	s := newShop(t, id.URL, "")
	s.loggedIn(t).want(data, s.URL, 200, "ada")

	rules := jwt.Rules{Keys: s.policy.provider.keys}
	if _, err := rules.Verify(t.Context(), id.Token("")); err != nil {
		t.Errorf("verifying a token as jwt does: got %v, want no error", err)
	}
}

func TestInternalURLIsOnlyForTheGateway(t *testing.T) {
	t.Parallel()
	for _, namesInternalEndpoints := range []bool{false, true} {
		id := openid.New(t)
		internal := id.URL
		public := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/login" {
				t.Errorf("%s was requested at the public URL, want only the login", r.URL.Path)
			}
			id.Config.Handler.ServeHTTP(w, r)
		}))
		t.Cleanup(public.Close)
		id.URL = public.URL
		if namesInternalEndpoints {
			editResponses(id, "/.well-known/openid-configuration", public.URL+"/", internal+"/")
		}

		s := newShop(t, public.URL, fmt.Sprintf(`, "internal_url": %q`, internal))
		b := s.loggedIn(t)
		s.expire(b)
		b.want(data, s.URL, 200, "ada")
		b.want(html, s.URL+defaultLogout, 303, public.URL+"/end")
		b.want(html, s.URL, 303, public.URL+"/login")
	}
}
