package auth

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

const withRenewAfter = `, "renew_after": "5m"`

// makeOverdue lets the time of withRenewAfter pass, while the access token stays valid.
func makeOverdue(s *session) { s.Confirmed = s.Confirmed.Add(-5 * time.Minute) }

// interceptTokens returns a function that replaces the provider's token endpoint. nil restores it.
func interceptTokens(id *openid.Provider) func(http.HandlerFunc) {
	var replacement atomic.Value
	next := id.Config.Handler
	id.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if handler, _ := replacement.Load().(http.HandlerFunc); handler != nil && r.URL.Path == "/token" {
			handler(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
	return func(handler http.HandlerFunc) { replacement.Store(handler) }
}

func respondWithError(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": %q, "error_description": "private"}`, code)
	}
}

// allowRetry lets the pause between token requests pass.
func (s *shop) allowRetry() {
	for _, r := range s.policy.provider.renewals.Values() {
		r.mu.Lock()
		r.lastAttempt = time.Time{}
		r.mu.Unlock()
	}
}

// newWatchedShop returns a shop, and a function that describes its failing tasks.
func newWatchedShop(t *testing.T, issuer, options string) (_ *shop, failing func() string) {
	env, log := testEnv(), new(event.Log)
	env.Values.Store(event.ValueKey{}, log)
	return newRoute(t, env, issuer, options), func() (text string) {
		for _, e := range log.Failing() {
			text += e.Task + ": " + e.Message
		}
		return text
	}
}

func TestInvalidSessionOptionsAreRejected(t *testing.T) {
	for options, want := range map[string]string{
		`"cookie_secret": "a"`:           "cookie_secret is the client secret",
		`"cookie_secret": "c2Vj/mV0Cg="`: "must be the name of a DGate secret",
		`"renew_after": "5ms"`:           "renew_after must be a second or more",
		`"max_session": "8ms"`:           "max_session must be a second or more",
		`"send_issuer_host": true`:       "needs internal_url",
	} {
		text := `{"issuer": "https://a.test", "client_id": "a", "secret": "a", ` + options + "}"
		handler, _, err := OIDCSpec().Decode(testEnv(), []byte(text))
		if err != nil {
			t.Fatal(err)
		}

		err = handler.(*OIDC).Provision(caddy.Context{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want an error with %q", options, err, want)
		}
	}
}

func TestCookieSecretAloneMakesSessions(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	s := newShop(t, id.URL, `, "cookie_secret": "cookies"`)
	other := newShop(t, id.URL, "")
	other.loggedIn(t).want(data, s.URL, 401, "")

	b := s.loggedIn(t)
	s.expire(b)
	b.want(data, s.URL, 200, "ada")
	b.want(data, other.URL, 401, "")

	s.policy.env.Secrets = testSecrets{"login": "new", "cookies": testCookieSecret}
	b.want(data, s.URL, 200, "ada")
	s.policy.env.Secrets = testSecrets{"login": openid.ClientSecret, "cookies": "another secret of the gateway"}
	b.want(data, s.URL, 401, "")
	s.policy.env.Secrets = testSecrets{"login": openid.ClientSecret, "cookies": "short"}
	b.want(data, s.URL, 503, "secret cookies: cookie_secret must have 16 characters")
	s.policy.env.Secrets = testSecrets{"login": openid.ClientSecret}
	b.want(data, s.URL, 503, "there is no secret cookies")
}

// A later step gets the session from the earlier one, which has removed the cookie.
func TestLaterStepAppliesItsOwnOptions(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]int{
		`, "max_session": "2h"`:        200,
		`, "max_session": "1h"`:        401,
		`, "renew_after": "2h"`:        200,
		`, "renew_after": "1h"`:        401,
		`, "cookie_secret": "cookies"`: 401,
	} {
		id, env := openid.New(t), testEnv()
		first, later := newRoute(t, env, id.URL, ""), newRoute(t, env, id.URL, options)
		b := first.loggedIn(t)
		first.editSession(b, func(s *session) {
			s.LoggedIn = s.LoggedIn.Add(-time.Hour)
			s.Confirmed = s.LoggedIn
			s.Refresh = "refused"
		})

		both := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			page := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil })
			next := func(w http.ResponseWriter, r *http.Request) error { return later.policy.ServeHTTP(w, r, page) }
			r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, nil)
			if err := first.policy.ServeHTTP(w, r, caddyhttp.HandlerFunc(next)); err != nil {
				w.WriteHeader(request.StatusOf(err))
			}
		}))
		t.Cleanup(both.Close)

		if got, _ := b.get(data, both.URL); got != want {
			t.Errorf("a later step with %s: got %d, want %d", options, got, want)
		}
	}
}

func TestRenewAfterRenewsClaims(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	id.Claims = map[string]any{"groups": "staff"}
	s := newShop(t, id.URL, withRenewAfter+`, "claims": {"groups": "staff"}`)
	b := s.loggedIn(t)

	// The second renewal comes sooner than a retry would.
	s.editSession(b, makeOverdue)
	b.want(data, s.URL, 200, "ada")
	id.Claims = nil
	b.want(data, s.URL, 200, "ada")

	s.editSession(b, makeOverdue)
	makeOverdue(s.policy.provider.renewals.Values()[0].session)
	b.want(data, s.URL, 403, "lacks groups")
}

func TestRefusedUserIsOutOnEveryNode(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	respond := interceptTokens(id)
	nodes := newNodes(t, id.URL, withRenewAfter)
	b := nodes[0].loggedIn(t)
	nodes[0].editSession(b, makeOverdue)

	respond(respondWithError(400, "invalid_request"))
	var requests sync.WaitGroup
	for i := range 8 {
		requests.Go(func() { b.want(data, nodes[i%2].URL, 401, "the provider refused its renewal") })
	}
	requests.Wait()

	respond(respondWithError(503, ""))
	nodes[0].allowRetry()
	b.want(data, nodes[0].URL, 401, "the provider refused its renewal")
}

func TestResponsesToRenewal(t *testing.T) {
	t.Parallel()
	const wrongSecret = "the client secret or client_id is wrong"
	for _, tt := range []struct {
		status      int
		code        string
		want        int
		wantFailure string
	}{
		{status: 400, code: "invalid_grant", want: 401},
		{status: 403, code: "invalid_grant", want: 401},
		{status: 400, code: "invalid_request", want: 401},
		{status: 400, want: 401},
		{status: 401, code: "token_inactive", want: 401},
		{status: 403, code: "unauthorized", want: 401},
		{status: 401, code: "access_denied", want: 200, wantFailure: wrongSecret},
		{status: 500, code: "invalid_request", want: 401, wantFailure: "500 invalid_request"},
		{status: 400, code: "invalid_client", want: 200, wantFailure: wrongSecret},
		{status: 401, code: "unauthorized_client", want: 200, wantFailure: wrongSecret},
		{status: 400, code: "unsupported_grant_type", want: 200, wantFailure: "400 unsupported_grant_type"},
		{status: 400, code: "temporarily_unavailable", want: 200, wantFailure: "400 temporarily_unavailable"},
		{status: 404, code: "private", want: 200, wantFailure: "404"},
		{status: 500, want: 200, wantFailure: "OIDC refresh: the token endpoint responded with 500"},
	} {
		t.Run(fmt.Sprint(tt.status, tt.code), func(t *testing.T) {
			id := openid.New(t)
			respond := interceptTokens(id)
			s, failing := newWatchedShop(t, id.URL, withRenewAfter)
			b := s.loggedIn(t)
			s.editSession(b, makeOverdue)

			respond(respondWithError(tt.status, tt.code))
			b.want(data, s.URL, tt.want, "")
			got := failing()
			if (got == "") != (tt.wantFailure == "") || !strings.Contains(got, tt.wantFailure) {
				t.Errorf("got the failure %q, want %q", got, tt.wantFailure)
			}
			if strings.Contains(got, "private") {
				t.Errorf("got the failure %q, want it without the provider's own words", got)
			}
			b.want(data, newShop(t, id.URL, "").URL, 200, "ada") // a step without the option

			respond(nil)
			s.allowRetry()
			b.want(data, s.URL, 200, "ada")
			if got := failing(); got != "" {
				t.Errorf("after a renewal, got the failure %q, want none", got)
			}
		})
	}
}

func TestRefusedUserDoesNotKeepProviderFailing(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	respond := interceptTokens(id)
	s, failing := newWatchedShop(t, id.URL, withRenewAfter)
	deleted, other := s.loggedIn(t), s.loggedIn(t)
	s.editSession(deleted, makeOverdue)
	s.editSession(other, makeOverdue)

	respond(respondWithError(500, "invalid_request"))
	deleted.want(data, s.URL, 401, "")
	respond(nil)
	other.want(data, s.URL, 200, "ada")

	respond(respondWithError(500, "invalid_request"))
	s.allowRetry()
	deleted.want(data, s.URL, 401, "")
	if got := failing(); got != "" {
		t.Errorf("after the same user is refused again, got the failure %q, want none", got)
	}
}

func TestLoginReportsOnlyFailuresOfTheProvider(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	respond := interceptTokens(id)
	s, failing := newWatchedShop(t, id.URL, "")
	b := newBrowser(t)

	b.want(html, strings.Replace(b.loginCallbackURL(s.URL), "code=", "code=x", 1), 502, "invalid_grant")
	if got := failing(); got != "" {
		t.Errorf("after a wrong code, got the failure %q, want none", got)
	}

	respond(respondWithError(401, "invalid_client"))
	b.want(html, b.loginCallbackURL(s.URL), 502, "the client secret or client_id is wrong")
	if got, want := failing(), "OIDC login: the token endpoint responded with 401"; !strings.HasPrefix(got, want) {
		t.Errorf("got the failure %q, want %q", got, want)
	}
}

func TestSessionsAtTheirLimits(t *testing.T) {
	t.Parallel()
	const withMaxSession = `, "max_session": "1h"`
	overdueWithoutToken := func(s *session) {
		s.Refresh = ""
		makeOverdue(s)
	}

	for name, tt := range map[string]struct {
		options  string
		edit     func(*session)
		want     int
		wantText string
	}{
		"no refresh token":         {withRenewAfter, func(s *session) { s.Refresh = "" }, 200, "ada"},
		"no refresh token, due":    {withRenewAfter, overdueWithoutToken, 401, "renew_after"},
		"older release":            {"", asOlderRelease, 200, "ada"},
		"older release, renewed":   {withRenewAfter, asOlderRelease, 200, "ada"},
		"older release, its limit": {withMaxSession, asOlderRelease, 401, "max_session"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, openid.New(t).URL, tt.options)
			b := s.loggedIn(t)
			s.editSession(b, tt.edit)
			b.want(data, s.URL, tt.want, tt.wantText)
		})
	}
}

func TestRenewalDoesNotProlongMaxSession(t *testing.T) {
	t.Parallel()
	s := newShop(t, openid.New(t).URL, `, "max_session": "1h"`)
	b := s.loggedIn(t)
	for _, want := range []int{200, 401} {
		s.editSession(b, func(s *session) { s.LoggedIn = s.LoggedIn.Add(-30 * time.Minute) })
		s.expire(b)
		b.want(data, s.URL, want, "")
	}

	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
	b.want(data, s.URL, 200, "ada")
}

func TestStreamsEndAtTheFirstLimit(t *testing.T) {
	now := time.Now()
	s := &session{LoggedIn: now.Add(-time.Hour), Confirmed: now.Add(-10 * time.Minute), End: now.Add(time.Hour)}
	for name, tt := range map[string]struct{ renewAfter, maxSession, want time.Duration }{
		"no limits":        {want: time.Hour},
		"long limits":      {renewAfter: 3 * time.Hour, maxSession: 3 * time.Hour, want: time.Hour},
		"max_session":      {maxSession: 90 * time.Minute, want: 30 * time.Minute},
		"renew_after":      {renewAfter: 30 * time.Minute, want: 20 * time.Minute},
		"provider is down": {renewAfter: 5 * time.Minute, want: 5 * time.Minute},
	} {
		o := OIDC{RenewAfter: caddy.Duration(tt.renewAfter), MaxSession: caddy.Duration(tt.maxSession)}
		if got := o.endOfStreams(s).Sub(now).Round(time.Minute); got != tt.want {
			t.Errorf("%s: streams last %s, want %s", name, got, tt.want)
		}
	}
}

func TestSlowRenewalOutlastsItsRequest(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for maxRenewalWait")
	}
	t.Parallel()
	id := openid.New(t)
	provider := id.Config.Handler
	respond := interceptTokens(id)
	s := newShop(t, id.URL, withRenewAfter)
	b := s.loggedIn(t)
	s.editSession(b, makeOverdue)

	// The provider spends the token at once, but responds only after the requests have ended.
	release := make(chan struct{})
	respond(func(w http.ResponseWriter, r *http.Request) {
		recorded := httptest.NewRecorder()
		provider.ServeHTTP(recorded, r)
		<-release
		w.Header().Set("Content-Type", "application/json")
		io.Copy(w, recorded.Body)
	})
	b.want(data, s.URL, 200, "ada")
	b.want(data, s.URL, 200, "ada")
	close(release)

	s.editSession(b, expireSession)
	b.want(data, s.URL, 200, "ada")
	if got := id.Renewed(); got != 1 {
		t.Errorf("got %d renewals, want 1", got)
	}
}

func TestIssuerHostIsSentOnDemand(t *testing.T) {
	t.Parallel()
	for _, send := range []bool{false, true} {
		id := openid.New(t)
		internal := id.URL
		id.URL = "https://id.test"
		editResponses(id, "/.well-known/openid-configuration", id.URL+"/token", internal+"/token")

		want := [3]string{id.Listener.Addr().String()}
		if send {
			want = [3]string{"id.test", "id.test", "https"}
		}
		next := id.Config.Handler
		id.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			got := [3]string{r.Host, r.Header.Get("X-Forwarded-Host"), r.Header.Get("X-Forwarded-Proto")}
			if r.URL.Path != "/login" && got != want {
				t.Errorf("send_issuer_host %t, %s: got %q, want %q", send, r.URL.Path, got, want)
			}
			next.ServeHTTP(w, r)
		})

		s := newShop(t, id.URL, fmt.Sprintf(`, "internal_url": %q, "send_issuer_host": %t`, internal, send))
		b := newBrowser(t)
		_, login := b.get(html, s.URL)
		_, callback := b.get(html, strings.Replace(login, id.URL, internal, 1))
		b.want(html, callback, 303, s.URL)
		b.want(data, s.URL, 200, "ada")
	}
}
