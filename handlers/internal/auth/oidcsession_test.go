package auth

import (
	"context"
	"crypto/elliptic"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// editSession gives the browser the session that fn makes of its own.
func (s *shop) editSession(b browser, fn func(*session)) {
	b.t.Helper()
	box, err := newCookieCipher(s.cookieSecret(), s.policy.Issuer, "shop")
	if err != nil {
		b.t.Fatal(err)
	}

	c := clientCookies{name: s.policy.Cookie, cipher: box}
	at, _ := url.Parse(s.URL)
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	for _, cookie := range b.Jar.Cookies(at) {
		r.AddCookie(cookie)
	}

	now := c.readSession(r)
	if now == nil {
		b.t.Fatal("there is no session")
	}
	fn(now)
	w := httptest.NewRecorder()
	if err := c.setSession(w, r, now); err != nil {
		b.t.Fatal(err)
	}

	b.Jar.SetCookies(at, w.Result().Cookies()) //nolint:bodyclose // it has none
}

func TestRenewedSessionIsSentAndNotCached(t *testing.T) {
	s, b := newShop(t, openid.New(t).URL, ""), newBrowser(t)
	s.header = http.Header{"Cache-Control": {"public"}, "Cdn-Cache-Control": {"max-age=60"}, "Set-Cookie": {"app=1"}}
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	s.editSession(b, func(s *session) { s.Renew = time.Time{} })

	for _, want := range []string{"2 [no-store private] []", "1 [public] [max-age=60]"} {
		res, err := b.Get(s.URL)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		got := fmt.Sprint(len(res.Cookies()), res.Header["Cache-Control"], res.Header["Cdn-Cache-Control"])
		if got != want {
			t.Errorf("cookies and cache headers: got %s, want %s", got, want)
		}
	}
}

func TestRenewalOutlastsEarlierHandlers(t *testing.T) {
	deferred := func(w http.ResponseWriter, edit headerEdit) http.ResponseWriter {
		return &httpwriter.Interceptor{ResponseWriter: w, HeaderHook: edit}
	}
	client := httptest.NewRecorder()
	site := deferred(client, func() { client.Header().Set("Cache-Control", "max-age=60") })
	gateway := new(request.Writer)
	gateway.ResponseWriter = site
	step := deferred(gateway, func() {
		clear(client.Header())
		client.Header().Set("Cdn-Cache-Control", "max-age=60")
	})

	newRenewalWriter(step, []string{"s=1"}).WriteHeader(http.StatusOK)
	const want = "map[Cache-Control:[max-age=60] Set-Cookie:[s=1] cache-control:[private]]"
	if got := fmt.Sprint(client.Header()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

type headerEdit func()

func (edit headerEdit) BeforeHeader(int) { edit() }

func TestOIDCRenewal(t *testing.T) {
	for _, lasting := range []bool{false, true} {
		id := openid.New(t)
		id.Lasting = lasting
		s := newShop(t, id.URL, "")
		b := newBrowser(t)
		b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)

		// A page sends many requests when the session is over. Some still have it when the next one is over, too.
		var first session
		s.editSession(b, func(s *session) {
			s.Renew, s.End = time.Time{}, time.Time{}
			first = *s
		})

		for n := range 3 {
			var all sync.WaitGroup
			for range 8 {
				all.Go(func() { b.want(data, s.URL, 200, "ada") })
			}

			all.Wait()
			if got := id.Renewed(); got != n+1 {
				t.Errorf("the session was renewed %d times, not %d", got, n+1)
			}
			r := s.policy.provider.renewals.Values()[0]
			r.lastAttempt, r.session.Renew, r.session.End = time.Time{}, time.Time{}, time.Time{}

			s.editSession(b, func(s *session) {
				s.Renew, s.End = time.Time{}, time.Time{}
				if n > 0 {
					*s = first
				}
			})
		}

		// The provider refuses: the session goes on to its end.
		s.editSession(b, func(s *session) { s.ID, s.Refresh, s.End = "second", "revoked", time.Now().Add(time.Hour) })
		b.want(data, s.URL, 200, "ada")
		s.editSession(b, func(s *session) { s.ID, s.Refresh, s.End = "third", "revoked as well", time.Time{} })
		b.want(data, s.URL, 401, "")
		b.want(html, s.URL, 303, id.URL+"/login")
	}
}

// Some providers renew sessions only of people who were asked about that.
func TestOIDCOffline(t *testing.T) {
	s := newShop(t, openid.New(t).URL, `, "scopes": ["offline_access"]`)
	for params, want := range map[string]bool{"": false, "consent": true} {
		s.policy.Params = map[string]string{"prompt": params}
		b := newBrowser(t)
		b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
		s.editSession(b, func(s *session) {
			if got := s.Refresh != ""; got != want {
				t.Errorf("prompt=%s: the session can be renewed: %t", params, got)
			}
		})
	}
}

// A provider says of itself what its tokens are signed with, and can change that.
func TestOIDCRotation(t *testing.T) {
	id := openid.New(t)
	s := newShop(t, id.URL, "")
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P256(), elliptic.P384()} {
		id.Rotate(curve)
		s.policy.provider.lastAttempt = time.Now().Add(-metadataTTL)
		b := newBrowser(t)
		b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	}
}

func TestOIDCCookies(t *testing.T) {
	id := openid.New(t)
	s := newShop(t, id.URL, `, "cookie": "c"`)
	b := newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	at, _ := url.Parse(s.URL)
	value := b.Jar.Cookies(at)[0].Value

	for _, changed := range []string{"A" + value[1:], "B" + value[1:], value[:len(value)-4], value + "AAAA", "", "%"} {
		if changed == value {
			continue
		}
		b.Jar.SetCookies(at, []*http.Cookie{{Name: "c", Value: changed}})
		b.want(data, s.URL, 401, "")
	}

	b.Jar.SetCookies(at, []*http.Cookie{{Name: "c", Value: value}})
	b.want(data, s.URL, 200, "ada")
	s.policy.env.Secrets = testSecrets{"login": "another secret of the same client"}
	b.want(data, s.URL, 401, "")
	if needs := s.policy.SecretNeeds("short"); needs != "16 characters or more" {
		t.Errorf("the secret must have %q", needs)
	}

	s.policy.env.Secrets = testSecrets{}
	b.want(data, s.URL, 503, "there is no secret login")

	w := httptest.NewRecorder()
	clientCookies{name: "c", secure: true}.set(w, "c", "/", "v", 0)
	if got, want := w.Header().Get("Set-Cookie"), "c=v; Path=/; HttpOnly; Secure; SameSite=Lax"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// Requests with more cookies than Caddy reads would be refused, also those of other pages.
func TestOIDCLargeSession(t *testing.T) {
	id := openid.New(t)
	id.Padding = randomHex(20_000)
	s := newShop(t, id.URL, "")
	b := newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 502, "configure the provider to omit claims")
	at, _ := url.Parse(s.URL)
	if n := len(b.Jar.Cookies(at)); n != 0 {
		t.Errorf("there are %d cookies", n)
	}
}

// cookieSecret returns what encrypts the cookies of a shop with the secrets of [testEnv].
func (s *shop) cookieSecret() string {
	if s.policy.CookieSecret != "" {
		return testCookieSecret
	}
	secret, _ := s.policy.generatedCookieSecret(context.Background(), openid.ClientSecret) // testEnv has a key
	return secret
}
