package requests

import (
	"net/http"
	"net/http/cookiejar"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// logInAt returns a user who has logged in at a page.
func logInAt(t *testing.T, page string) *loginUser {
	t.Helper()
	jar, _ := cookiejar.New(nil)
	user := &loginUser{http.Client{Jar: jar, Timeout: harness.Patience}}
	user.send(t, http.MethodGet, page, "")
	return user
}

// wantStatus checks the response to a request that cannot begin a login. Cookies go to every port of their host.
func (u *loginUser) wantStatus(t *testing.T, when, url string, want int) {
	t.Helper()
	res, err := u.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	if res.StatusCode != want {
		t.Errorf("%s, the session gets %s, want %d", when, res.Status, want)
	}
}

func TestCookieKeyBelongsToStore(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	id := openid.New(t)
	start := func() *fixture.Gateway {
		const option = "encryption_key the-same-passphrase-for-both"
		g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "storage memory", option))
		g.Put("secret", "login", fields{"data": openid.ClientSecret})
		g.Put("route", "app", fields{"paths": []string{"/*"}, "use": []fields{
			fixture.With("oidc", fields{"issuer": id.URL, "client_id": openid.ClientID, "secret": "login"}),
			{"caddy": "respond ok"},
		}})
		return g
	}

	g, other := start(), start()
	user := logInAt(t, g.Site)
	user.wantStatus(t, "at another gateway with the same secrets", other.Site, http.StatusUnauthorized)

	if err := g.Restart(); err != nil {
		t.Fatal(err)
	}
	user.wantStatus(t, "after a restart", g.Site, http.StatusOK)

	backup := g.Dir + "/shop.backup"
	g.CLI("backup", "-o", backup)
	other.CLI("restore", backup, "--yes")
	user.wantStatus(t, "after a restore elsewhere", other.Site, http.StatusOK)
}

func TestCookieKeyOfSite(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	for name, store := range map[string]string{"without a store": "", "with a store": "dgate"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := `{
				admin {$ADMIN_ADDR}
				` + store + `
			}
			http://:{$SITE_PORT} {
				dgate_oidc {
					issuer ` + openid.New(t).URL + `
					client_id shop
					client_secret "` + openid.ClientSecret + `"
				}
				respond ok
			}
			`
			g, other := fixture.Start(t, config), fixture.Start(t, config)
			user := logInAt(t, g.Site)
			user.wantStatus(t, "at another server", other.Site, http.StatusUnauthorized)

			if err := g.Restart(); err != nil {
				t.Fatal(err)
			}
			user.wantStatus(t, "after a restart", g.Site, http.StatusOK)
		})
	}
}
