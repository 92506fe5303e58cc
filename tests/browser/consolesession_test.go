package browser

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// guardedConsoleFile has a console behind a login, in which ada may write and grace may read.
var guardedConsoleFile = harness.Replace(consoleFile, "dgate_admin\n", fmt.Sprintf(`dgate_oidc {
		issuer {$ISSUER}
		client_id shop
		client_secret %q
	}
	dgate_admin {
		role write {
			claim sub ada
		}
		role read {
			claim sub grace
		}
	}
	`, openid.ClientSecret))

// startGuardedConsole starts [guardedConsoleFile] and oidc-provider, whose access tokens last two seconds.
func startGuardedConsole(t *testing.T) (c *harness.Caddy, issuer string) {
	t.Helper()
	c = harness.New(t, guardedConsoleFile)

	// The provider must know its URL before it gets a port.
	var inner string
	public := httptest.NewUnstartedServer(proxyTo(func() string { return inner }))
	issuer = "http://" + public.Listener.Addr().String()
	inner = "http://" + fixture.StartCounterpart(
		t, "oidc-provider/server.js", issuer, openid.ClientSecret, c.Site, "2",
	)
	public.Start()
	t.Cleanup(public.Close)

	c.Setenv("ISSUER", issuer)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return c, issuer
}

// awaitRestart calls cause, and waits until the console has loaded itself again.
func (p page) awaitRestart(cause func()) {
	p.t.Helper()
	p.load(func(context.Context, *chromedp.Target) (none chromedp.Void, err error) {
		cause()
		return none, nil
	})
}

// Sessions end during an edit. The edit stays with the user who typed it, whoever logs in meanwhile.
func testLoginsToConsole(t *testing.T) {
	const path, ended = "consumer/default/acme", "Your session has ended"
	c, issuer := startGuardedConsole(t)
	g := fixture.Gateway{Caddy: c, T: t}
	put(t, c, path, `{}`)

	// This tab also shows the provider's pages, which openConsole would not allow.
	p := page{newBrowser(t)}
	p.addScript(stepsScript)
	p.addScript(agreeToLeave)
	other := p.anotherTab()

	// This ends the session only at the provider, so the gateway finds out at its next renewal.
	endSession := func() {
		t.Helper()
		other.open(issuer + "/session/end")
		other.click("button[name=logout]")
		g.Eventually(func() error {
			if got := p.fetch("/dgate/access", "{}"); !strings.HasPrefix(got, "401") {
				return fmt.Errorf("got %s, want 401", got)
			}
			return nil
		})
	}
	logInElsewhere := func(user string) {
		t.Helper()
		other.open(c.Site + "/dgate/")
		other.passLoginPages(user)
	}

	p.open(c.Site + "/dgate/")
	p.passLoginPages("ada")
	p.openForm(path)

	// The session ends just before Save, and the user follows the advice to reload.
	p.replace("plan", "silver")
	p.awaitValidForm()
	endSession()
	p.press(".beside .primary", "Save")
	p.see(".problems", ended)
	p.see(".problems", "not saved yet")
	p.reload()
	p.passLoginPages("ada")
	p.see(".who", "ada")
	p.show("#/" + path)
	p.holds("plan", "silver")
	p.save()
	want(t, get(t, c, path), `"plan":"silver"`)

	// A reader logs in from another tab, and gets neither the name, the rights nor the edit of the writer.
	endSession()
	p.replace("plan", "gold")
	p.see(".problems", ended)
	p.awaitRestart(func() { logInElsewhere("grace") })
	p.see(".who", "graceread-only access")
	p.holds("plan", "silver")

	// A user without a role gets nothing, and can make way for the writer.
	endSession()
	p.show("#/history")
	p.see("body", ended)
	p.awaitRestart(func() { logInElsewhere("eve") })
	p.see("main", "eve has no role")
	p.click("main button")
	p.click("button[name=logout]")

	p.open(c.Site + "/dgate/")
	p.passLoginPages("ada")
	p.press(".drafts a", "acme")
	p.holds("plan", "gold")
	p.save()
	want(t, get(t, c, path), `"plan":"gold"`)
}
