package auth

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// newNodes returns two nodes of a shop that have one leader. A browser sends its cookies to both.
func newNodes(t *testing.T, issuer, options string) (nodes [2]*shop) {
	table := lease.NewTable()
	leader := lease.Client(func(ctx context.Context, request, response any) error {
		message, _ := json.Marshal(request)
		result, _ := table.Serve(ctx, message)
		message, _ = json.Marshal(result)
		return json.Unmarshal(message, response)
	})

	for i := range nodes {
		env := testEnv()
		env.Values.Store(lease.ClientKey{}, leader)
		nodes[i] = newRoute(t, env, issuer, options)
	}
	return nodes
}

// copyOf returns another browser with the cookies that b has now.
func (s *shop) copyOf(b browser) browser {
	at, _ := url.Parse(s.URL)
	other := newBrowser(b.t)
	other.Jar.SetCookies(at, b.Jar.Cookies(at))
	return other
}

// loggedIn returns a browser with a new session.
func (s *shop) loggedIn(t *testing.T) browser {
	t.Helper()
	b := newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	return b
}

// asOlderRelease drops the fields that 0.8.0 does not know.
func asOlderRelease(s *session) {
	*s = session{IDToken: s.IDToken, Refresh: s.Refresh, Renew: s.Renew, End: s.End}
}

func TestNodesRenewOnce(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*session){"new": func(*session) {}, "0.8.0": asOlderRelease} {
		id := openid.New(t)
		nodes := newNodes(t, id.URL, "")
		b := nodes[0].loggedIn(t)
		nodes[0].editSession(b, edit)
		nodes[0].editSession(b, expireSession)

		var requests sync.WaitGroup
		for i := range 6 {
			requests.Go(func() { nodes[0].copyOf(b).want(data, nodes[i%2].URL, 200, "ada") })
		}
		requests.Wait()

		if got := id.Renewed(); got != 1 {
			t.Errorf("%s session: six requests made %d renewals, want 1", name, got)
		}
	}
}

func TestValidSessionAsksNoOtherNode(t *testing.T) {
	t.Parallel()
	s := newShop(t, openid.New(t).URL, `, "token_headers": {"Authorization": "access", "X-ID": "id"}`)
	s.policy.leases = func() lease.Client {
		t.Error("a new session has asked for a lease, want no call")
		return nil
	}
	s.loggedIn(t).want(data, s.URL, 200, "ada")
}

func TestExpiredCopyEndsWithRevocationOnAnyNode(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]int{"": 401, `, "skip_revocation": true`: 200} {
		id := openid.New(t)
		id.Revocation = http.StatusOK
		nodes := newNodes(t, id.URL, options)
		b := nodes[0].loggedIn(t)
		nodes[0].editSession(b, expireSession)
		expired := nodes[0].copyOf(b)

		b.want(data, nodes[0].URL, 200, "ada")
		b.want(html, nodes[1].URL+defaultLogout, 303, id.URL)
		for _, node := range nodes {
			node.copyOf(expired).want(data, node.URL, want, "")
		}
	}
}

func TestLateResponseDoesNotUndoLogout(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		older     bool
		meanwhile []string
	}{
		"logout":              {meanwhile: []string{"logout"}},
		"session of 0.8.0":    {meanwhile: []string{"logout"}, older: true},
		"repeated logout":     {meanwhile: []string{"logout", "logout"}},
		"next user":           {meanwhile: []string{"logout", "login"}},
		"next user logs out":  {meanwhile: []string{"logout", "login", "logout"}},
		"second login before": {meanwhile: []string{"login", "logout"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, openid.New(t).URL, "")
			b := newBrowser(t)
			secondLogin := b.loginCallbackURL(s.URL)
			b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
			if tt.older {
				s.editSession(b, asOlderRelease)
			}
			s.editSession(b, expireSession)

			late, err := s.copyOf(b).Get(s.URL)
			if err != nil {
				t.Fatal(err)
			}
			late.Body.Close()

			urls := map[string]string{"logout": s.URL + defaultLogout, "login": secondLogin}
			for _, action := range tt.meanwhile {
				b.want(html, urls[action], 303, "")
			}
			b.Jar.SetCookies(late.Request.URL, late.Cookies())
			b.want(data, s.URL, 401, "")

			// The next login is valid, also after an older node has renewed it.
			b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
			b.want(data, s.URL, 200, "ada")
			s.editSession(b, asOlderRelease)
			s.editSession(b, expireSession)
			for range 2 {
				b.want(data, s.URL, 200, "ada")
			}
		})
	}
}
