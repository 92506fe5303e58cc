package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// loginSite is a site with two hosts on two nodes, whose users log in at the npm package oidc-provider.
type loginSite struct {
	app, api      string // the origins of the hosts
	issuer, inner string // the provider's URLs for browsers and for the gateway
	nodes         []*harness.Caddy

	// The upstream reports a request for /slow on held, and responds when release is closed.
	held, release chan struct{}
}

// startLoginSite starts a site whose access tokens last some seconds. options are more members of its oidc step.
func startLoginSite(t *testing.T, seconds int, options string) *loginSite {
	s := &loginSite{nodes: startTwoNodes(t), held: make(chan struct{}, 1), release: make(chan struct{})}

	var turn atomic.Int64
	balancer := httptest.NewServer(proxyTo(func() string { return s.nodes[turn.Add(1)%2].Site }))
	t.Cleanup(balancer.Close)
	s.app = harness.Replace(balancer.URL, "127.0.0.1", "app.shop.test")
	s.api = harness.Replace(balancer.URL, "127.0.0.1", "api.shop.test")

	public := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.UserAgent(), "Chrome") {
			t.Errorf("the gateway has requested %s at the public URL, want the internal one", r.URL.Path)
		}
		proxyTo(func() string { return s.inner }).ServeHTTP(w, r)
	}))
	t.Cleanup(public.Close)
	s.issuer = public.URL
	s.inner = "http://" + fixture.StartCounterpart(
		t, "oidc-provider/server.js", s.issuer, openid.ClientSecret, s.app, strconv.Itoa(seconds),
	)

	s.configure(t, options)
	return s
}

func startTwoNodes(t *testing.T) []*harness.Caddy {
	const cluster = "dgate {\ncluster {\nsecret \"the secret of these tests\"\nlisten {$RAFT_ADDR}\n%s\n}\n"
	text := harness.Replace(harness.DefaultCaddyfile, "\tdgate\n", "\tlog\n\tdgate\n")
	first := harness.Start(t, harness.Replace(text, "dgate {\n", fmt.Sprintf(cluster, "")))
	second := harness.Start(t, harness.Replace(text, "dgate {\n", fmt.Sprintf(cluster, "join "+first.Raft)))
	return []*harness.Caddy{first, second}
}

// proxyTo returns a proxy that keeps the header Host.
func proxyTo(target func() string) http.Handler {
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(target(), "://")
	}}
}

// configure stores a route on which a jwt step verifies the access token that oidc forwards.
func (s *loginSite) configure(t *testing.T, options string) {
	upstream := httptest.NewServer(http.HandlerFunc(s.serveUpstream))
	t.Cleanup(upstream.Close)
	service := fmt.Sprintf(`{"urls": [%q], "identityHeaders": {"X-User": "sub"}}`, upstream.URL)
	route := fmt.Sprintf(`{"paths": ["/*"], "service": "up", "use": [
		{"cors": {"origins": [%[3]q], "credentials": true}},
		{"oidc": {
			"issuer": %[1]q, "internal_url": %[2]q, "client_id": "shop", "secret": "login",
			"scopes": ["orders"], "params": {"resource": "urn:orders"},
			"token_headers": {"Authorization": "access", "X-ID-Token": "id"},
			"cookie_domain": "shop.test", "close_on_expiry": true%[4]s}},
		{"jwt": {"issuer": %[1]q, "jwks": "%[2]s/jwks", "audience": "urn:orders", "claims": {"scope": "orders"}}}
	]}`, s.issuer, s.inner, s.app, options)

	put(t, s.nodes[0], "service/default/up", service)
	put(t, s.nodes[0], "secret/default/login", fmt.Sprintf(`{"data": %q}`, openid.ClientSecret))
	put(t, s.nodes[0], "secret/default/cookies", `{"data": "a secret of the gateway"}`)
	put(t, s.nodes[0], "route/default/shop", route)

	follower := fixture.Gateway{Caddy: s.nodes[1], T: t}
	follower.AwaitStatus(follower.Site, http.StatusUnauthorized)
}

func (s *loginSite) serveUpstream(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/events":
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case "/slow":
		s.held <- struct{}{}
		select {
		case <-s.release:
		case <-r.Context().Done():
		}
	default:
		fmt.Fprintf(w, "user=%s bearer=%.10s id=%.3s",
			r.Header.Get("X-User"), r.Header.Get("Authorization"), r.Header.Get("X-ID-Token"))
	}
}

// logIn opens the site, logs in at the provider, and returns the text of the site's page.
func (s *loginSite) logIn(b tab, user string) string {
	b.t.Helper()
	b.open(s.app)
	want(b.t, b.run("location.origin"), s.issuer)
	return b.passLoginPages(user)
}

// passLoginPages passes the login and consent pages of oidc-provider, and returns the text of the page after them.
func (b tab) passLoginPages(user string) string {
	b.t.Helper()
	b.run(fmt.Sprintf("document.forms[0].login.value = document.forms[0].password.value = %q", user))
	b.click("button[type=submit]")
	return b.click("button[type=submit]")
}

// tokenRequests returns how many token requests the provider has granted and refused.
func (s *loginSite) tokenRequests(t *testing.T) (counts struct{ Granted, Refused int }) {
	t.Helper()
	got, err := harness.Get(s.inner + "/counts")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(got.Body), &counts); err != nil {
		t.Fatal(err)
	}
	return counts
}

// awaitExpiry returns when the access token has expired, which ends an event stream.
func awaitExpiry(b tab) {
	b.t.Helper()
	b.run(`fetch("/events").then(r => r.text()).catch(String)`)
}

const withCookies = `{credentials: "include"}`

func newLoginBrowser(t *testing.T) tab {
	return newBrowser(t,
		chromedp.Flag("host-resolver-rules", "MAP *.shop.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
}

func TestLoginsWithRealProvider(t *testing.T) {
	if os.Getenv("DGATE_LOGINS") == "" {
		t.Skip("needs the npm package oidc-provider: bash .ci/run logins")
	}
	t.Parallel()
	t.Run("short tokens", testLoginsWithShortTokens)
	t.Run("session limits", testLoginsWithSessionLimits)
	t.Run("console", testLoginsToConsole)
}

// The tokens outlast the test, so only the options renew and end sessions.
func testLoginsWithSessionLimits(t *testing.T) {
	const options = `, "cookie_secret": "cookies", "send_issuer_host": true, "renew_after": "2s"`
	s := startLoginSite(t, 3600, options)
	b := newLoginBrowser(t)
	const parallelRequests = `Promise.all([1, 2, 3, 4].map(i => fetch("/" + i).then(r => r.status))).then(String)`
	isRefused := func() error {
		if got := b.run(parallelRequests); got != "401,401,401,401" {
			return fmt.Errorf("got %s, want only 401", got)
		}
		return nil
	}
	want(t, s.logIn(b, "ada"), "user=ada")

	// A wrong client secret is reported, but ends no session.
	put(t, s.nodes[0], "secret/default/login", `{"data": "wrong"}`)
	leader := fixture.Gateway{Caddy: s.nodes[0], T: t}
	leader.Eventually(func() error {
		want(t, b.run(parallelRequests), "200,200,200,200")
		if events := leader.CLI("stats", "events"); !strings.Contains(events, "the client secret or client_id") {
			return fmt.Errorf("got the events %s, want one about the client secret", events)
		}
		return nil
	})

	put(t, s.nodes[0], "secret/default/login", fmt.Sprintf(`{"data": %q}`, openid.ClientSecret))
	s.awaitRenewal(t, b)

	// A disabled user is out after renew_after.
	if _, err := harness.Get(s.inner + "/disable?user=ada"); err != nil {
		t.Fatal(err)
	}
	leader.Eventually(isRefused)

	// Renewals do not prolong a session beyond max_session.
	b = newLoginBrowser(t)
	want(t, s.logIn(b, "grace"), "user=grace")
	s.awaitRenewal(t, b)
	s.configure(t, options+`, "max_session": "8s"`)
	leader.Eventually(isRefused)
	want(t, leader.CLI("stats", "failures"), "reached max_session")
}

// awaitRenewal sends requests, which must succeed, until one has renewed the session.
func (s *loginSite) awaitRenewal(t *testing.T, b tab) {
	t.Helper()
	before := s.tokenRequests(t)
	leader := fixture.Gateway{Caddy: s.nodes[0], T: t}
	leader.Eventually(func() error {
		want(t, b.fetch(s.app, withCookies), "200 user=")
		if got := s.tokenRequests(t); got.Granted == before.Granted {
			return fmt.Errorf("got the token requests %+v, want a renewal", got)
		}
		return nil
	})
}

func testLoginsWithShortTokens(t *testing.T) {
	s := startLoginSite(t, 3, "")
	b := newLoginBrowser(t)

	// The upstream gets both tokens, on both hosts.
	want(t, s.logIn(b, "ada"), "user=ada bearer=Bearer eyJ id=eyJ")
	want(t, b.fetch(s.api, withCookies), "200 user=ada")

	// Parallel requests to both nodes spend each refresh token once.
	for round := range 3 {
		awaitExpiry(b)
		before := s.tokenRequests(t)
		statuses := b.run(`Promise.all([1, 2, 3, 4, 5, 6].map(i => fetch("/" + i).then(r => r.status))).then(String)`)
		want(t, statuses, "200,200,200,200,200,200")

		if after := s.tokenRequests(t); after.Granted == before.Granted || after.Refused > 0 {
			t.Fatalf(
				"round %d: token requests went from %+v to %+v, want a renewal and no refusal",
				round,
				before,
				after,
			)
		}
	}

	// A response with a renewed session arrives after a logout on the other host.
	awaitExpiry(b)
	b.run(`window.slow = fetch("/slow").then(r => String(r.status)); ""`)
	<-s.held
	other := b.anotherTab()
	other.open(s.api + "/oauth2/logout")
	want(t, other.run("location.href"), s.issuer, "id_token_hint=eyJ")
	other.click("button[name=logout]")

	close(s.release)
	want(t, b.run("window.slow"), "200")
	want(t, b.fetch(s.app, withCookies), "401 ")
	want(t, b.fetch(s.api, withCookies), "401 ")
	want(t, s.logIn(other, "grace"), "user=grace")

	for i, node := range s.nodes {
		for _, unwanted := range []string{"eyJhbGci", "UserInfo"} {
			if strings.Contains(node.Log(), unwanted) {
				t.Errorf("the log of node %d has %q, want no tokens and no failure of UserInfo", i, unwanted)
			}
		}
	}
}
