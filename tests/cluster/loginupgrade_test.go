//go:build cluster

package cluster

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// shopHost is the name of a site whose requests a [roundRobin] spreads over the nodes.
const shopHost = "shop.test"

// roundRobin is a load balancer without sticky sessions. It counts the logins at the provider.
type roundRobin struct {
	nodes        []*node
	sent, logins int
}

// RoundTrip implements [http.RoundTripper].
func (b *roundRobin) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host != shopHost {
		b.logins++
		return http.DefaultTransport.RoundTrip(r)
	}

	site, err := url.Parse(b.nodes[b.sent%len(b.nodes)].Site)
	if err != nil {
		return nil, err
	}
	b.sent++

	r = r.Clone(r.Context())
	r.Host = shopHost
	r.URL.Host = site.Host
	r.Close = true // the node may be restarted
	return http.DefaultTransport.RoundTrip(r)
}

// visitEach opens a page at each node, and logs in where that is needed. It returns the number of logins.
func (b *roundRobin) visitEach(t *testing.T, jar http.CookieJar) int {
	t.Helper()
	b.logins = 0
	browser := http.Client{Transport: b, Jar: jar, Timeout: harness.Patience}
	for range b.nodes {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+shopHost, nil)
		r.Header.Set("Accept", "text/html")
		res, err := browser.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()

		if res.StatusCode != http.StatusOK {
			t.Fatalf("after %d logins, the page has the status %s, want 200", b.logins, res.Status)
		}
	}
	return b.logins
}

// TestMixedVersionsShareSessions upgrades a cluster whose oidc step has no cookie_secret. Every node reads the cookies
// of the others throughout, so no user logs in again.
func TestMixedVersionsShareSessions(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}
	c.start()
	c.joinTo(c.nodes, func(n *node) {
		n.Role = "edge"
		n.Program = old
	})

	type fields = map[string]any
	login := fields{"issuer": openid.New(t).URL, "client_id": openid.ClientID, "secret": "login"}
	c.put("secret/default/login", fields{"data": openid.ClientSecret})
	c.put("route/default/app", fields{
		"paths": []string{"/*"}, "methods": []string{"*"}, "use": []fields{{"oidc": login}, {"caddy": "respond ok"}},
	})

	balancer := &roundRobin{nodes: c.nodes}
	user, _ := cookiejar.New(nil)
	wantLogins := func(when string, want int) {
		t.Helper()
		c.awaitSameState()
		for _, n := range c.nodes {
			c.must(await(harness.Patience, n.ready))
		}

		if got := balancer.visitEach(t, user); got != want {
			t.Errorf("%s, a user logs in %d times, want %d", when, got, want)
		}
		for first := range c.nodes {
			balancer.sent = first
			newcomer, _ := cookiejar.New(nil)
			if got := balancer.visitEach(t, newcomer); got != 1 {
				t.Errorf("%s, a new user logs in %d times, want once", when, got)
			}
		}
	}

	wantLogins("before the upgrade", 1)
	for _, n := range c.nodes {
		c.must(n.Stop())
		n.Program = currentProgram
		c.must(n.start())
		wantLogins(fmt.Sprintf("after the upgrade of %s", n.name), 0)
	}

	c.awaitRaisedLevel()
	wantLogins("at the new feature level", 0)
}
