package requests

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// loginUser is a client that follows redirects and keeps cookies.
type loginUser struct{ http.Client }

// send requests a page with a forged X-Pass, and returns the body of the response, which must have the status 200.
func (u *loginUser) send(t *testing.T, method, url, body string) string {
	t.Helper()
	r, _ := http.NewRequest(method, url, strings.NewReader(body))
	r.Header = http.Header{"Accept": {"text/html"}, "Content-Type": {"application/json"}, "X-Pass": {"forged"}}
	res, err := u.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	text, _ := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: got %s %s, want 200", method, url, res.Status, text)
	}
	return string(text)
}

func TestLoginTokens(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(harness.DefaultCaddyfile, "\tdgate\n", "\tlog\n\tdgate\n"))
	id := openid.New(t)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("up", nil, up.URL)
	g.Put("secret", "login", fields{"data": openid.ClientSecret})

	login := fixture.With("oidc", fields{"issuer": id.URL, "client_id": "shop", "secret": "login"})
	forward := fixture.With("oidc", fields{
		"issuer": id.URL, "client_id": "shop", "secret": "login", "token_headers": fields{"X-Pass": "access"},
	})
	g.Route("oauth2", "up", "", fixture.Use(login))
	jar, _ := cookiejar.New(nil)
	user := &loginUser{http.Client{Jar: jar, Timeout: harness.Patience}}

	t.Run("reach the upstream from a later step", func(t *testing.T) {
		g.Route("api", "up", "", fixture.Use(login, forward))
		g.WantText("the upstream's request", user.send(t, "GET", g.Site+"/api", ""), `"X-Pass": "x"`)
	})

	t.Run("are cached like Authorization", func(t *testing.T) {
		g.Route("cached", "up", "", fixture.Use(forward, fixture.With("cache", fields{})))
		for control, want := range map[string]int{"max-age=600": 2, "public,max-age=600": 1} {
			before := up.Requests()
			for range 2 {
				user.send(t, "GET", g.Site+"/cached?header=Cache-Control:"+control, "")
			}
			if got := up.Requests() - before; got != want {
				t.Errorf("%s: the upstream got %d of two requests, want %d", control, got, want)
			}
		}
	})

	t.Run("reach no third party", func(t *testing.T) {
		received := make(chan string, 1)
		third := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			received <- r.Header.Get("X-Pass")
		}))
		defer third.Close()
		g.Service("third", nil, third.URL)
		g.Route("url", "up", "", fixture.Use(forward, fixture.With("mirror", fields{"to": third.URL})))
		g.Route("service", "up", "", fixture.Use(forward, fixture.With("mirror", fields{"service": "third"})))
		g.Route("llm", "third", "", fixture.Use(forward, fixture.With("llm", fields{})))

		user.send(t, "GET", g.Site+"/oauth2/page", "") // a POST cannot begin a login
		for _, route := range []string{"url", "service", "llm"} {
			user.send(t, "POST", g.Site+"/"+route+fixture.ChatPath, `{"model": "m", "messages": []}`)
			if got := <-received; got != "" {
				t.Errorf("route %s: the third party got the token %q, want none", route, got)
			}
		}
	})

	t.Run("are not logged at logout", func(t *testing.T) {
		user.send(t, "GET", g.Site+"/oauth2/page", "")
		user.send(t, "GET", g.Site+"/oauth2/logout", "")
		if err := g.AwaitLog("id_token_hint=REDACTED"); err != nil {
			t.Error(err)
		}
	})

	t.Run("end streams when they expire", func(t *testing.T) {
		g.Module("brief", `export const authenticate = () => ({ sub: "ada", exp: Date.now() / 1000 + 0.1 })`)
		token := fixture.With("jwt", fields{
			"issuer": id.URL, "audience": openid.ClientID, "leeway": "1s", "close_on_expiry": true,
		})
		for name, step := range map[string]fields{
			"jwt":  token,
			"auth": fixture.With("auth", fields{"any": []any{token}}),
			"hook": fixture.With("authenticate", fields{"module": "brief", "close_on_expiry": true}),
		} {
			g.Route(name, "up", "", fixture.Use(step))
			id.Claims = map[string]any{"exp": time.Now().Unix() + 1}
			ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
			defer cancel()

			// The upstream waits for the client to acknowledge the first event, which it never does.
			got, err := harness.Do(ctx, harness.Request{
				URL:    g.Site + "/" + name + "?events=2",
				Header: http.Header{"Authorization": {"Bearer " + id.Token("")}},
			})
			if ctx.Err() != nil {
				t.Errorf("%s: the stream is still open, want it to end", name)
			}
			// On a slow machine, the token may have expired before the request.
			if err == nil && got.Status != http.StatusUnauthorized {
				t.Errorf("%s: got %s, want an aborted stream", name, got)
			}
		}
	})
}
