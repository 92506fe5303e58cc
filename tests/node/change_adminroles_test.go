package node

import (
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestAdminRolesByClaim(t *testing.T) {
	t.Parallel()
	provider := openid.New(t)
	g := fixture.Start(
		t,
		harness.Replace(fixture.SiteOptions, "grace_period", "dgate {\nstorage memory\n}\ngrace_period")+`
		@login not header Authorization *
		dgate_oidc @login {
			issuer `+provider.URL+`
			client_id shop
			client_secret "`+openid.ClientSecret+`"
		}
		dgate_admin {
			token static-token
			role read {
				claim realm.groups staff
			}
			role write {
				claim realm.groups shop, "Shop Admins"
				namespaces shop
			}
			role write {
				claim realm.groups blog
				namespaces blog
			}
			role admin {
				claim realm.groups Admins
			}
		}
	}`,
	)

	member := func(groups ...string) http.Header {
		provider.Claims = map[string]any{"realm": map[string]any{"groups": groups}}
		jar, _ := cookiejar.New(nil)
		page := http.Header{"Accept": {"text/html"}}
		status, _, err := fixture.ClientKinds["a request"](
			&http.Client{Jar: jar},
			g.Site+"/dgate/",
			page,
		)
		if status != 200 {
			t.Fatal("login: ", status, err)
		}

		site, _ := url.Parse(g.Site)
		return http.Header{"Cookie": {jar.Cookies(site)[0].String()}}
	}

	authorized := func(value string) http.Header { return http.Header{"Authorization": {value}} }
	admin, writer, reader := member("staff", "Admins"), member("staff", "Shop Admins"), member("staff")
	const service, stored = `{"urls": ["http://127.0.0.1:1"]}`, "a-stored-token-of-the-pipeline"
	for _, tt := range []struct {
		who           http.Header
		request, body string
		status        int
		want          string
	}{
		{admin, "PUT api/v1/namespace/shop", "{}", 201, ""},
		{admin, "PUT api/v1/token/ci", `{"role": "read", "value": "` + stored + `"}`, 201, ""},
		{writer, "PUT api/v1/service/shop/a", service, 201, ""},
		{writer, "PUT api/v1/service/default/a", service, 403, "ada is limited to the namespace shop"},
		{writer, "PUT api/v1/namespace/b", "{}", 403, "needs a role for all namespaces"},
		{writer, "POST cluster/backup", "", 403, "needs the role admin"},
		{reader, "GET history", "", 200, `"author":"ada"`},
		{reader, "PUT api/v1/service/shop/b", service, 403, "needs the role write"},
		{member("shop", "blog"), "GET access", "", 200, `"role":"write","namespaces":["blog","shop"]`},
		{member("Billing Admins"), "GET access", "", 403, "ada has no role"},
		{member(), "GET api/v1/route", "", 403, "ada has no role"},
		{authorized("Bearer static-token"), "GET access", "", 200, `"role":"admin"`},
		{authorized("Bearer " + stored), "GET access", "", 200, `"role":"read"`},
		{authorized("Bearer unknown"), "GET access", "", 401, "unknown or deleted"},
		{authorized("Basic YTpi"), "GET access", "", 401, "a login with dgate_oidc or a bearer token"},
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		tt.who.Set("Content-Type", "application/json")
		got := g.Do(harness.Request{
			Method: method, URL: "/dgate/" + path, Body: strings.NewReader(tt.body), Header: tt.who,
		})
		if got.Status != tt.status || !strings.Contains(got.Body, tt.want) {
			t.Errorf("%s: want %d %s, got %s", tt.request, tt.status, tt.want, got)
		}
	}
}
