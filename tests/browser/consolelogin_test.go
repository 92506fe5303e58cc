package browser

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// A user logs in to the console at a provider, guards a route with a module, and loses the session.
func TestConsoleBehindLogin(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	id := openid.New(t)
	id.Ask = true

	c := harness.Start(t, harness.Replace(consoleFile, "dgate_admin\n", fmt.Sprintf(`dgate_oidc {
		issuer %s
		client_id %s
		client_secret %q
		logged_out /dgate/
	}
	dgate_admin
	`, id.URL, openid.ClientID, openid.ClientSecret)))

	put(t, c, "module/default/login", `{"payload": `+encoded(`export const authenticate = () => {}`)+`}`)
	put(t, c, "route/default/orders", `{"paths": ["/orders"]}`)
	want(t, b.open(c.Site+"/dgate/"), loginPage)
	b.click("#ada")

	p := openConsole(t, b, c.Site)
	p.show("#/route/default/orders")
	p.choose("select.add", "authenticate")
	p.errorAt("authenticate.module", "Module is required")
	p.replace("authenticate.module", "login")
	p.press(".policies .offers button", "Claims")
	p.replace("authenticate.claims[0]", "roles")
	p.replace("authenticate.claims.roles", "staff")
	p.save()
	want(t, get(t, c, "route/default/orders"), `"use":[{"authenticate":{"module":"login","claims":{"roles":"staff"}}}]`)
	p.show("#/history")
	p.see("main", "ada")

	// An edit outlasts the session if the user logs in from another tab.
	p.show("#/route/default/orders")
	p.see("h1", "orders")
	want(t, b.open(c.Site+"/oauth2/logout"), loginPage)
	p.fill("paths[1]", "/also")
	p.see("main", "log in from another tab")
	b.click("#ada")
	p.save()
	want(t, get(t, c, "route/default/orders"), `"/also"`)

	want(t, b.open(c.Site+"/oauth2/logout"), loginPage)
	p.show("#/module/default/login")
	p.see("body", "Reload the page to log in")
}

func TestConsoleNamesPersonAndLogsOut(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	id := openid.New(t)
	id.Ask = true

	c := harness.Start(t, harness.Replace(consoleFile, "dgate_admin\n", fmt.Sprintf(`dgate_oidc {
		issuer %s
		client_id %s
		client_secret %q
		logout /leave
		logged_out /dgate/
	}
	dgate_admin
	`, id.URL, openid.ClientID, openid.ClientSecret)))

	p := page{b}
	p.addScript(stepsScript)
	b.open(c.Site + "/dgate/")
	for person, verified := range map[string]bool{"ops@example.com": true, "lovelace": false} {
		id.Claims = map[string]any{
			"email": "ops@example.com", "email_verified": verified, "preferred_username": "lovelace",
		}
		b.click("#ada")
		p.see(".who", person)
		want(t, b.fetch("/dgate/api/v1/consumer/default/"+person[:3], `{method: "PUT", body: "{}"}`), "201 ")
		want(t, b.fetch("/dgate/history?author="+person, "{}"), `"author":"ada"`, `"person":"`+person+`"`)
		p.show("#/history")
		p.see(".history-row", person)
		want(t, b.click(".who button"), loginPage)
	}
}

func TestConsoleRoleByClaim(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	id := openid.New(t)
	id.Claims = map[string]any{"groups": []string{"staff"}}

	c := harness.Start(t, harness.Replace(consoleFile, "dgate_admin\n", fmt.Sprintf(`dgate_oidc {
		issuer %s
		client_id %s
		client_secret %q
		logged_out /dgate/
	}
	dgate_admin {
		role read {
			claim groups staff
			namespaces default
		}
	}
	`, id.URL, openid.ClientID, openid.ClientSecret)))

	b.open(c.Site + "/dgate/")
	p := openConsole(t, b, c.Site)
	p.see(".who", "read-only access in default")

	id.Claims = nil
	b.open(c.Site + "/oauth2/logout")
	p = openConsole(t, b, c.Site)
	p.see("main", "ada has no role")
}

// A user whom dgate_admin rejects can log out, and log in as another.
func TestConsoleLogoutWithoutAccess(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	p := page{newBrowser(t)}
	p.addScript(stepsScript)
	id := openid.New(t)
	id.Ask = true

	for reason, admin := range map[string]string{
		"ada has no role":               "dgate_admin {\nrole read {\nclaim groups staff\n}\n}\n",
		"a login alone gives no access": "dgate_admin\n",
	} {
		// With the header, the browser does not count as local.
		c := harness.Start(t, harness.Replace(consoleFile, "dgate_admin\n", fmt.Sprintf(`dgate_oidc {
			issuer %s
			client_id %s
			client_secret %q
			logout /leave
			logged_out /dgate/
		}
		request_header X-Forwarded-For 192.0.2.1
		%s`, id.URL, openid.ClientID, openid.ClientSecret, admin)))

		want(t, p.open(c.Site+"/dgate/"), loginPage)
		p.click("#ada")
		p.see("main", reason)
		p.see("main button", "Log out")
		want(t, p.click("main button"), loginPage)
	}
}
