package browser

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// newShop is a site where people log in, but for its page /bye.
func newShop(t *testing.T, id *openid.Provider) string {
	c := harness.Start(t, "")
	put(t, c, "service/default/up", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL))
	put(t, c, "secret/default/login", fmt.Sprintf(`{"data": %q}`, openid.ClientSecret))
	put(t, c, "route/default/bye", `{"paths": ["/bye"], "methods": ["GET"], "service": "up"}`)
	put(t, c, "route/default/shop", fmt.Sprintf(`{"paths": ["/*"], "methods": ["GET"], "service": "up", "use": [
		{"oidc": {"issuer": %q, "client_id": %q, "secret": "login", "headers": {"X-User": "sub"}, "logged_out": "/bye"}}]}`, id.URL,
		openid.ClientID))
	return c.Site
}

// want compares the text of a page.
func want(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("the page lacks %s:\n%s", text, page)
		}
	}
}

const (
	loginPage = "I am ada"
	isAda     = `"X-User": "ada"`
)

func TestOIDC(t *testing.T) {
	t.Parallel()
	first := newBrowser(t)
	id := openid.New(t)
	id.Ask = true
	shop := newShop(t, id)

	// Two tabs, the first of which is done last.
	second := first.anotherTab()
	want(t, first.open(shop+"/1?a=b"), loginPage)
	want(t, second.open(shop+"/2"), loginPage)
	want(t, second.click("#ada"), isAda, `"path": "/2"`)
	want(t, first.click("#ada"), isAda, `"path": "/1"`, `"query": "a=b"`)
	want(t, first.fetch("/3", "{}"), "200 ", isAda)

	want(t, first.open(shop+"/oauth2/logout"), `"path": "/bye"`)
	want(t, second.fetch("/2", "{}"), "401 ")
	want(t, second.open(shop+"/2"), loginPage)
}

// Access tokens have expired when they come, so each request has to renew the session, with a token that works
// once. The provider would ask who somebody is who has none.
func TestOIDCRenewal(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	first := newBrowser(t)
	id := openid.New(t)
	id.Ask, id.Expired = true, true
	shop := newShop(t, id)
	want(t, first.open(shop+"/1"), loginPage)
	want(t, first.click("#ada"), isAda)
	if id.Renewed() == 0 {
		t.Error("the session was not renewed")
	}

	second := first.anotherTab()
	var both sync.WaitGroup
	for name, b := range map[string]tab{"first tab": first, "second tab": second} {
		both.Go(func() {
			t.Run(name, func(t *testing.T) {
				b.t = t // a step that fails ends its test, which only that test's goroutine can do
				want(t, b.open(shop+"/2"), isAda)
				want(
					t,
					b.run(`Promise.all(Array.from({length: 8}, () => fetch("/3").then(r => r.status))).then(String)`),
					"200,200,200,200,200,200,200,200",
				)
			})
		})
	}

	both.Wait()
}
