package browser

import (
	"net/url"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestBrowserLogsInWithPassword(t *testing.T) {
	t.Parallel()
	const user, password = "zoë", "öffne: dich"
	b, g := newBrowser(t), fixture.Start(t, fixture.Caddyfile)
	g.Put("secret", "staff", fixture.Fields{"data": fixture.Htpasswd(t, user, password, "-B")})
	g.Service("up", fixture.Fields{"identityHeaders": fixture.Fields{"X-User": "sub"}},
		harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.On("/staff/*", fixture.Use(fixture.With("basic-auth", fixture.Fields{"secret": "staff"})))

	// Chromium uses the credentials of a URL only in response to a challenge, and remembers them for the next page.
	withLogin := strings.Replace(g.Site, "//", "//"+url.UserPassword(user, password).String()+"@", 1)
	for _, address := range []string{withLogin + "/staff/first", g.Site + "/staff/next"} {
		page := b.open(address)
		if !strings.Contains(page, `"X-User": "`+user+`"`) || strings.Contains(page, "Authorization") {
			t.Errorf("%s shows %s, want the user %s and no Authorization", address, page, user)
		}
	}
}
