package auth

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// balancer sends what is for one node to another.
type balancer struct{ from, to string }

// RoundTrip implements [http.RoundTripper].
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == b.from {
		r = r.Clone(r.Context())
		r.Host, r.URL.Host = b.from, b.to
	}
	return http.DefaultTransport.RoundTrip(r)
}

// A login begins at one node and ends at another, and all nodes know the session, the same as its end.
func TestOIDCSessionWorksOnEveryNode(t *testing.T) {
	id := openid.New(t)
	one, two := newShop(t, id.URL, ""), newShop(t, id.URL, "")
	hosts := strings.NewReplacer("http://", "").Replace
	b := newBrowser(t)
	nodes := &balancer{from: hosts(one.URL), to: hosts(one.URL)}
	b.Transport = nodes
	first, second := b.loginCallbackURL(one.URL+"/1"), b.loginCallbackURL(one.URL+"/2") // in two tabs
	nodes.to = hosts(two.URL)
	b.want(html, first, 303, one.URL+"/1")

	nodes.to = hosts(one.URL)
	b.want(html, second, 303, one.URL+"/2")
	for _, node := range []*shop{two, one} {
		nodes.to = hosts(node.URL)
		b.want(data, one.URL, 200, "ada")
	}

	b.want(html, one.URL+"/oauth2/logout", 303, id.URL+"/end?a=b&client_id=shop&id_token_hint=")
	nodes.to = hosts(two.URL)
	b.want(data, one.URL, 401, "the request has no valid session")
}

// Routes with other options have the same sessions. The token that renews one works once.
func TestOIDCRoutesShareSessions(t *testing.T) {
	id, p := openid.New(t), testEnv()
	one, two := newRoute(t, p, id.URL, ""), newRoute(t, p, id.URL, `, "claims": {"email": "ada@a.test"}`)
	b := newBrowser(t)
	b.want(html, b.loginCallbackURL(one.URL), 303, one.URL)
	var old session
	one.editSession(b, func(s *session) {
		s.Renew, s.End = time.Time{}, time.Time{}
		old = *s
	})

	b.want(data, one.URL, 200, "ada")
	one.editSession(b, func(s *session) { *s = old }) // as in a request of the same moment
	b.want(data, two.URL, 200, "ada")
}
