package auth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestManyPendingLogins(t *testing.T) {
	for _, tt := range []struct {
		page     string
		otherTab int
	}{{"/board?t=", 303}, {"/" + strings.Repeat("a", 1900), 400}} {
		s, b := newShop(t, openid.New(t).URL, ""), newBrowser(t)
		otherTab, last := b.loginCallbackURL(s.URL+"/other"), ""
		for i := range 80 {
			last = b.loginCallbackURL(fmt.Sprint(s.URL, tt.page, i))
		}

		callback, _ := url.Parse(last)
		if size := len(fmt.Sprint(b.Jar.Cookies(callback))); size > maxPendingBytes {
			t.Errorf("the callback gets %d bytes of cookies", size)
		}
		b.want(html, otherTab, tt.otherTab, "")
		b.want(html, last, 303, tt.page+"79")
		if status, body := b.get(data, s.URL); status != 200 || body != "ada ada@a.test " {
			t.Errorf("the upstream gets %d %s", status, body)
		}
	}
}

func TestHostPrefixedCookie(t *testing.T) {
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodGet, "https://shop.test/", nil)
	r.Header.Set("Accept", html)
	if err := newShop(t, openid.New(t).URL, `, "cookie": "__Host-shop"`).policy.ServeHTTP(w, r, nil); err != nil {
		t.Fatal(err)
	}
	if cookie := w.Result().Cookies()[0]; cookie.Path != "/" || !cookie.Secure {
		t.Errorf("browsers reject %s", cookie)
	}
}

func TestOriginBehindProxies(t *testing.T) {
	for _, tt := range []struct {
		trusted           bool
		proto, host, want string
	}{
		{true, "https, http", "shop.test, inner:8080", "https://shop.test"},
		{true, "HTTPS", "shop.test:8443", "https://shop.test:8443"},
		{true, "ftp", "a.test/b", "http://example.com"},
		{false, "https", "shop.test", "http://example.com"},
	} {
		r, _ := preparedRequest()
		caddyhttp.SetVar(r.Context(), caddyhttp.TrustedProxyVarKey, tt.trusted)
		r.Header.Set("X-Forwarded-Proto", tt.proto)
		r.Header.Set("X-Forwarded-Host", tt.host)
		if got := requestedOrigin(r); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

// A later step sees the session whose cookie an earlier one stripped, if it could have decrypted that cookie.
func TestTwoOIDCSteps(t *testing.T) {
	id := openid.New(t)
	id.UserInfo = `{"sub": "ada", "uid": 912345678901234567}`
	first, b := newShop(t, id.URL, ""), newBrowser(t)
	b.want(html, b.loginCallbackURL(first.URL), 303, first.URL)
	r, _ := preparedRequest()
	at, _ := url.Parse(first.URL)
	r.AddCookie(b.Jar.Cookies(at)[0])

	otherSecret := testEnv()
	otherSecret.Secrets = testSecrets{"login": hmacKey}
	var got []int
	for _, s := range []*shop{
		first,
		newShop(t, id.URL, `, "claims": {"uid": [912345678901234567]}`),
		newShop(t, id.URL, `, "claims": {"uid": 912345678901234568}`),
		newRoute(t, otherSecret, id.URL, ""),
	} {
		got = append(got, statusAfter(s.policy, r))
	}

	if want := []int{200, 200, 403, 401}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if uid := request.IdentityOf(r).Claims["uid"]; uid != "912345678901234567" {
		t.Errorf("modules get %#v", uid)
	}
}
