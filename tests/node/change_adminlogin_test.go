package node

import (
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestAdminBehindLogin(t *testing.T) {
	t.Parallel()
	provider := openid.New(t)
	g := fixture.Start(
		t,
		harness.Replace(fixture.SiteOptions, "grace_period", "dgate {\nstorage memory\n}\ngrace_period")+`
		@login not host anyone.test tokens.test keys.test open.test
		dgate_oidc @login {
			issuer `+provider.URL+`
			client_id shop
			client_secret "`+openid.ClientSecret+`"
			claim sub ada
		}
		@anyone host anyone.test
		dgate_oidc @anyone {
			issuer `+provider.URL+`
			client_id shop
			client_secret "`+openid.ClientSecret+`"
		}
		@tokens host tokens.test
		dgate_jwt @tokens {
			audience shop
			issuer `+provider.URL+`
			cookie token
		}
		@keys host keys.test
		dgate_key_auth @keys
		dgate_admin
	}`,
	)

	g.Put("consumer", "ada", fields{})
	g.Put("key", "ada", fields{"consumer": "ada", "value": fixture.AdaKey})

	jar, _ := cookiejar.New(nil)
	status, _, err := fixture.ClientKinds["a request"](
		&http.Client{Jar: jar},
		g.Site+"/dgate/",
		http.Header{"Accept": {"text/html"}},
	)
	if err != nil || status != http.StatusOK {
		t.Fatal("login: ", status, err)
	}

	site, _ := http.NewRequest(http.MethodGet, g.Site, nil)
	session := "Cookie: " + jar.Cookies(site.URL)[0].String()
	const read, write = "GET /dgate/access", "PUT /dgate/api/v1/namespace/a"
	for _, tt := range []struct {
		request, host, from, credential string
		status                          int
		body                            string
	}{
		{read, "admin.test", "same-origin", session, 200, `"author":"ada"`},
		{write, "admin.test", "same-origin", session, 201, ""},
		{write, "admin.test", "same-site", session, 403, "cross-origin"},
		{write, "admin.test", "cross-site", session, 403, "cross-origin"},
		{read, "admin.test", "same-origin", "Cookie: a=b", 401, ""},
		{read, "anyone.test", "same-origin", session, 403, "a login alone gives no access"},
		{read, "open.test", "same-origin", session, 401, "token"}, // so that the console asks for one
		// The tokens of an API's users are not admin tokens.
		{read, "tokens.test", "same-origin", "Authorization: Bearer " + provider.Token(""), 401, "unknown or deleted"},
		{read, "tokens.test", "same-origin", "Cookie: token=" + provider.Token(""), 401, "token"},
		{read, "keys.test", "same-origin", "X-API-Key: " + fixture.AdaKey, 401, "token"},
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		name, value, _ := strings.Cut(tt.credential, ": ")
		got := g.Do(harness.Request{
			Method: method, URL: path, Body: strings.NewReader("{}"),
			Header: http.Header{
				"Host": {tt.host}, "Sec-Fetch-Site": {tt.from}, "Content-Type": {"application/json"}, name: {value},
			},
		})
		if got.Status != tt.status || !strings.Contains(got.Body, tt.body) {
			t.Errorf("%s to %s, %s: want %d %s, got %s", tt.request, tt.host, tt.from, tt.status, tt.body, got)
		}
	}
}
