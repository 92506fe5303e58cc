package auth

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/zitadel/oidc/v3/example/server/exampleop"
	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/op"

	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// foreign is the storage of a provider that others have written: the example of the library that ZITADEL has.
type foreign struct {
	*storage.Storage
	loggedOut string // where its client wants people to go
}

type foreignClient struct {
	op.Client
	loggedOut string
}

// GetClientByClientID implements [op.Storage].
func (f *foreign) GetClientByClientID(ctx context.Context, id string) (op.Client, error) {
	client, err := f.Storage.GetClientByClientID(ctx, id)
	return foreignClient{client, f.loggedOut}, err
}

// PostLogoutRedirectURIs implements [op.Client].
func (c foreignClient) PostLogoutRedirectURIs() []string { return []string{c.loggedOut} }

// follow opens a page, or sends a form, and goes on to where that leads.
func (b browser) follow(method, to string, form url.Values) (*url.URL, string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, to, strings.NewReader(form.Encode()))
	if err != nil {
		b.t.Fatal(err)
	}

	r.Header.Set("Accept", html)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := (&http.Client{Jar: b.Jar}).Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer res.Body.Close() //nolint:errcheck // it was read

	body, err := io.ReadAll(res.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return res.Request.URL, string(body)
}

var loginForm = regexp.MustCompile(`(?s)<form method="POST" action="([^"]+)".* name="id" value="([^"]+)"`)

// A provider of others understands the standard as the policy does.
func TestOIDCInterop(t *testing.T) {
	clients := map[string]*storage.Client{}
	id := httptest.NewUnstartedServer(nil)
	issuer := "http://" + id.Listener.Addr().String()
	accounts := &foreign{Storage: storage.NewStorageWithClients(storage.NewUserStore(issuer), clients)}
	id.Config.Handler = exampleop.SetupServer(issuer, accounts, nil, false)
	s := newShop(t, issuer, `, "scopes": ["email", "offline_access"], "logged_out": "/oauth2/bye"`)
	clients["shop"] = storage.WebClient("shop", openid.ClientSecret, s.URL+"/oauth2/callback")
	accounts.loggedOut = s.URL + "/oauth2/bye"
	id.Start()
	t.Cleanup(id.Close)

	b := newBrowser(t)
	at, page := b.follow(http.MethodGet, s.URL+"/1?a=b", nil)
	form := loginForm.FindStringSubmatch(page)
	if form == nil {
		t.Fatalf("%s has no form to log in:\n%s", at, page)
	}

	at, page = b.follow(http.MethodPost, issuer+form[1], url.Values{
		"id": {form[2]}, "username": {"test-user2"}, "password": {"verysecure"},
	})
	const user = "id2 test-user2@zitadel.ch"
	if at.String() != s.URL+"/1?a=b" || !strings.HasPrefix(page, user) {
		t.Fatalf("after the login, %s has: %s", at, page)
	}

	var first, second string
	s.editSession(b, func(s *session) { first, s.Renew, s.End = s.Refresh, time.Time{}, time.Time{} })
	b.want(data, s.URL, 200, user)
	s.editSession(b, func(s *session) { second = s.Refresh })
	if _, _, err := accounts.GetRefreshTokenInfo(t.Context(), "shop", second); err != nil || first == second {
		t.Errorf("the session was not renewed: %v", err)
	}

	_, to := b.get(html, s.URL+"/oauth2/logout")
	if _, _, err := accounts.GetRefreshTokenInfo(t.Context(), "shop", second); err == nil {
		t.Error("the session goes on at the provider")
	}

	b.want(html, to, 302, accounts.loggedOut)
	b.want(data, s.URL, 401, "the request has no valid session")
}
