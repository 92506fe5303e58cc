package auth

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// testSecrets are by name, in any namespace.
type testSecrets map[string]string

func (s testSecrets) Secret(_ context.Context, _, name string) (string, bool, error) {
	value, ok := s[name]
	return value, ok, nil
}

// shop is a site where people log in.
type shop struct {
	*httptest.Server
	policy *OIDC
	header http.Header // of the page
}

func newShop(t *testing.T, issuer string, options string) *shop {
	return newRoute(t, testEnv(), issuer, options)
}

// newRoute is a part of a site, which has other options.
func newRoute(t *testing.T, env *policy.Env, issuer, options string) *shop {
	handler, _, err := OIDCSpec().Decode(env, fmt.Appendf(
		nil, `{"issuer": %q, "client_id": "shop", "secret": "login", "headers": {"X-Email": "email"}%s}`, issuer,
		options,
	))
	if err != nil {
		t.Fatal(err)
	}

	s := &shop{policy: handler.(*OIDC)}
	if err := s.policy.Provision(caddy.Context{Context: t.Context()}); err != nil {
		t.Fatal(err)
	}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		repl := caddy.NewReplacer()
		r = caddyhttp.PrepareRequest(r, repl, w, nil)
		err := handler.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			maps.Copy(w.Header(), s.header)
			_, err := fmt.Fprint(
				w, repl.ReplaceAll("{http.auth.user.id}", ""), " ", r.Header.Get("X-Email"), " ",
				r.Header.Get("Cookie"),
			)
			return err
		}))
		if err != nil {
			w.WriteHeader(request.StatusOf(err))
			_, _ = io.WriteString(w, err.Error())
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// browser has cookies, and does not go on by itself.
type browser struct {
	*http.Client
	t *testing.T
}

func newBrowser(t *testing.T) browser {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return browser{
		&http.Client{
			Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		t,
	}
}

// get returns the status and the body, or where it leads.
func (b browser) get(accept, url string) (int, string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, url, nil)
	if err != nil {
		b.t.Fatal(err)
	}

	r.Header.Set("Accept", accept)
	r.Header.Set("X-Email", "forged@a.test")
	res, err := b.Do(r)
	if err != nil {
		b.t.Error(err)
		return 0, ""
	}
	defer res.Body.Close() //nolint:errcheck // it was read

	body, err := io.ReadAll(res.Body)
	if err != nil {
		b.t.Error(err)
	}
	if to := res.Header.Get("Location"); to != "" {
		return res.StatusCode, to
	}

	return res.StatusCode, string(body)
}

const html, data = "text/html,*/*", "application/json"

// loginCallbackURL opens a page and logs in there, and returns where the provider sends the browser back to.
func (b browser) loginCallbackURL(url string) string {
	b.t.Helper()
	_, to := b.get(html, url)
	_, back := b.get(html, to)
	if !strings.Contains(back, "code=") {
		b.t.Fatalf("the provider was asked with %s and answers %s", to, back)
	}
	return back
}

// want compares an answer.
func (b browser) want(accept, url string, status int, text string) {
	b.t.Helper()
	if code, got := b.get(accept, url); code != status || !strings.Contains(got, text) {
		b.t.Errorf("%s: got %d %s\nwant %d %s", url, code, got, status, text)
	}
}

// randomHex returns n characters that cannot be compressed to less than half.
func randomHex(n int) string {
	data := make([]byte, n/2)
	_, _ = rand.Read(data)
	return hex.EncodeToString(data)
}

func TestOIDC(t *testing.T) {
	id := openid.New(t)
	id.Padding = randomHex(8000) // takes several cookies
	s := newShop(t, id.URL, `, "logged_out": "/bye"`)
	b := newBrowser(t)
	at, err := url.Parse(s.URL)
	if err != nil {
		t.Fatal(err)
	}

	b.Jar.SetCookies(at, []*http.Cookie{{Name: "theme", Value: "dark"}})
	b.want(data, s.URL, 401, "the request has no valid session")

	// Two tabs, the first of which is done last. A path that looks like another host stays here.
	first, second := b.loginCallbackURL(s.URL+"//evil.test/?a=b"), b.loginCallbackURL(s.URL+"/2")
	b.want(html, second, 303, s.URL+"/2")
	b.want(html, first, 303, s.URL+"//evil.test/?a=b")
	b.want(html, first, 303, s.URL+"//evil.test/?a=b") // the Back button
	b.want(data, s.URL, 200, "ada ada@a.test theme=dark")
	if n := len(b.Jar.Cookies(at)); n < 3 {
		t.Errorf("%d cookies have it all", n)
	}

	bye := url.QueryEscape(s.URL + "/bye")
	// the ID token is too long
	b.want(
		html, s.URL+"/oauth2/logout", 303,
		id.URL+"/end?a=b&client_id=shop&logout_uri="+bye+"&post_logout_redirect_uri="+bye,
	)

	b.want(data, s.URL, 401, "")
}

// Whoever has the URL of another's login gets nothing by it.
func TestOIDCLoginIsBoundToItsBrowser(t *testing.T) {
	id := openid.New(t)
	s := newShop(t, id.URL, "")
	ada, eve := newBrowser(t), newBrowser(t)
	back := ada.loginCallbackURL(s.URL)
	eve.want(html, back, 400, "this login did not begin in this browser")
	eve.loginCallbackURL(s.URL)
	eve.want(html, back, 400, `<a href="/">`)
	ada.want(html, s.URL+"/oauth2/callback", 400, "this login did not begin in this browser")
	ada.want(html, strings.Replace(back, "code=", "code=x", 1), 502, "the code exchange failed")
	ada.want(
		html,
		strings.Replace(ada.loginCallbackURL(s.URL), "iss=http", "iss=https", 1),
		502,
		"the callback is from another issuer",
	)

	ada.want(
		html, strings.Replace(ada.loginCallbackURL(s.URL), "code=", "error=access_denied&x=", 1), 403,
		`the provider rejected the login: "access_denied"`,
	)
}

func TestOIDCClaims(t *testing.T) {
	s := newShop(t, openid.New(t).URL, `, "claims": {"email": "eve@a.test"}`)
	b := newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	b.want(html, s.URL, 403, "the user lacks email=eve@a.test")
}

// What the provider says of a user adds to the ID token, and changes nothing in it.
func TestOIDCUserInfo(t *testing.T) {
	for info, want := range map[string]int{
		`{"sub": "ada", "shop": {"level": "gold"}, "email": "eve@a.test"}`: 200,
		`{"sub": "ada", "shop": {"level": "silver"}}`:                      403,
		`{"sub": "eve", "shop": {"level": "gold"}}`:                        403,
		`{"shop": {"level": "gold"}}`:                                      403,
		`no JSON`:                                                          403,
	} {
		id := openid.New(t)
		id.UserInfo = info
		s := newShop(t, id.URL, `, "claims": {"shop.level": "gold"}`)
		b := newBrowser(t)
		b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
		b.want(html, s.URL, want, map[int]string{200: "ada ada@a.test", 403: "the user lacks shop.level=gold"}[want])
	}
}

func TestOIDCOptions(t *testing.T) {
	site := map[string]struct {
		policy OIDC
		want   string
	}{
		"issuer":    {OIDC{}, "issuer: "},
		"client":    {OIDC{Issuer: "https://a.test"}, "client_id is required"},
		"no secret": {OIDC{Issuer: "https://a.test", ClientID: "a"}, "client_secret is required"},
		"no variable": {
			OIDC{Issuer: "https://a.test", ClientID: "a", ClientSecret: "{env.DGATE_TEST_NONE}"}, "client_secret: ",
		},
		"short cookie secret": {
			OIDC{Issuer: "https://a.test", ClientID: "a", ClientSecret: openid.ClientSecret, CookieSecret: "b"},
			"cookie_secret must have 16 characters or more",
		},
		"secret's name": {OIDC{Issuer: "https://a.test", ClientID: "a", Secret: "b"}, "secret is for resources"},
		"of a resource": {
			OIDC{Issuer: "https://a.test", ClientID: "a", ClientSecret: openid.ClientSecret, env: testEnv()},
			"could be read by everybody",
		},
		"parameter": {
			OIDC{
				Issuer:       "https://a.test",
				ClientID:     "a",
				ClientSecret: openid.ClientSecret,
				Params:       map[string]string{"scope": "a"},
			},
			"params: scope is reserved",
		},
		"path": {
			OIDC{Issuer: "https://a.test", ClientID: "a", ClientSecret: openid.ClientSecret, Logout: "bye"},
			`"bye" must be a path such as /oauth2/logout`,
		},
	}

	for name, tt := range site {
		err := tt.policy.Provision(caddy.Context{})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: Provision = %v, want an error with %q", name, err, tt.want)
			continue
		}
		if strings.Contains(err.Error(), openid.ClientSecret) {
			t.Errorf("%s: Provision = %v, want an error without the client secret", name, err)
		}
	}
}

const testCookieSecret = "a secret of the gateway"

func testEnv() *policy.Env {
	secrets := testSecrets{"login": openid.ClientSecret, "cookies": testCookieSecret}
	env := &policy.Env{Secrets: secrets, Values: new(sync.Map)}
	setGatewayKey(env, "the key of the cluster", nil)
	return env
}

func setGatewayKey(env *policy.Env, key string, err error) {
	env.Values.Store(cookiekey.ValueKey{}, cookiekey.Source(func(context.Context) (string, error) { return key, err }))
}
