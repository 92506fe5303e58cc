package auth

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// expire makes the browser's next request renew its session.
func (s *shop) expire(b browser) {
	s.policy.provider.renewals.Purge()
	s.editSession(b, func(s *session) { s.Renew, s.End = time.Time{}, time.Time{} })
}

func TestRenewalRenewsClaims(t *testing.T) {
	t.Parallel()
	const (
		member  = `{"sub": "ada", "groups": ["admins"]}`
		removed = `{"sub": "ada", "groups": []}`
		silent  = `{"sub": "ada"}`
		broken  = "no JSON"
	)

	for name, tt := range map[string]struct {
		oldToken      bool // has the group, and is never replaced
		before, after string
		want          int
	}{
		"removed":                      {false, member, removed, 403},
		"UserInfo fails":               {false, member, broken, 403},
		"old token, still a member":    {true, member, member, 200},
		"old token, removed":           {true, member, removed, 403},
		"old token, omitted":           {true, member, silent, 403},
		"old token, UserInfo fails":    {true, member, broken, 403},
		"old token is the only source": {true, silent, silent, 200},
		"old token keeps its issuer":   {true, silent, `{"sub": "ada", "iss": "other"}`, 200},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			id := openid.New(t)
			id.UserInfo, id.OneIDToken = tt.before, tt.oldToken
			if tt.oldToken {
				id.Claims = map[string]any{"groups": []string{"admins"}}
			}

			s, b := newShop(t, id.URL, `, "claims": {"groups": "admins"}`), newBrowser(t)
			b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
			b.want(data, s.URL, 200, "ada")
			id.UserInfo = tt.after
			for range 2 {
				s.expire(b)
				b.want(data, s.URL, tt.want, "")
				s.editSession(b, func(s *session) {
					if left := time.Until(s.Renew); (left <= userInfoRetry) != (tt.after == broken) {
						t.Errorf("the next renewal is in %s", left)
					}
				})
			}

			id.UserInfo = member
			s.expire(b)
			b.want(data, s.URL, 200, "ada ada@a.test")
		})
	}
}

func TestFailedUserInfoVerifiesNoEmail(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	id.UserInfo = `{"sub": "ada", "email_verified": false}`
	s, b := newShop(t, id.URL, `, "claims": {"email": "ada@a.test"}`), newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	id.UserInfo = "no JSON"
	s.expire(b)
	b.want(data, s.URL, 403, "lacks email")
}

// The session begins with a cookie in the format of 0.5.0.
func TestRenewalRemembersLogin(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	id.Claims = map[string]any{"auth_time": time.Now().Unix(), "acr": "otp"}
	id.UserInfo = `{"sub": "ada", "team": "a"}`
	s := newShop(t, id.URL, `, "claims": {"team": "a"}, "params": {"max_age": "3600", "acr_values": "otp"}`)
	b := newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	var released map[string]any

	s.editSession(b, func(s *session) {
		released = map[string]any{
			"IDToken": s.IDToken, "UserInfo": json.RawMessage(`{"team":"a"}`), "Refresh": s.Refresh,
			"Renew": s.Renew, "End": s.End,
		}
	})

	box, _ := newCookieCipher(s.cookieSecret(), id.URL, openid.ClientID)
	at, _ := url.Parse(s.URL)
	b.Jar.SetCookies(at, []*http.Cookie{{Name: s.policy.Cookie, Value: box.seal("session", released)}})
	id.Claims = nil
	for range 3 {
		b.want(data, s.URL, 200, "ada")
		s.expire(b)
	}

	id.Claims = map[string]any{"acr": "password"}
	b.want(data, s.URL, 401, "not in params.acr_values")
}

func TestLogoutRevokes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		revocation      int
		inForm, rotated bool
		want            int // for a copy of the cookie
		options         string
	}{
		"basic":       {200, false, false, 401, ""},
		"form":        {200, true, false, 401, ""},
		"rotated":     {200, false, true, 401, ""},
		"failing":     {503, false, false, 200, ""},
		"skipped":     {200, false, false, 200, `, "skip_revocation": true`},
		"not offered": {0, false, false, 200, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			id := openid.New(t)
			id.Revocation, id.SecretInForm = tt.revocation, tt.inForm
			s, b, other := newShop(t, id.URL, tt.options), newBrowser(t), newBrowser(t)
			b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
			s.expire(b)

			at, _ := url.Parse(s.URL)
			other.Jar.SetCookies(at, b.Jar.Cookies(at))
			if tt.rotated {
				other.want(data, s.URL, 200, "ada")
			}

			b.want(html, s.URL+defaultLogout, 303, id.URL+"/end")
			b.want(data, s.URL, 401, "")
			s.expire(other)
			other.want(data, s.URL, tt.want, "")
		})
	}
}
