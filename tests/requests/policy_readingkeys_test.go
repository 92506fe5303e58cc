package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A key that only another reading of the path needs stays in the gateway, as it would on that route.
func TestOtherReadingsKeepKeysFromUpstream(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/open/*", fields{})
	g.On("/partly/*", fixture.KeyAuthWhen("method('PUT')"))
	passing := fields{"forward": true, "key_header": "X-API-Key", "key_query": "key"}
	g.On("/passing/*", fixture.Use(fixture.With("key-auth", passing)))
	for _, prefix := range []string{"/open", "/partly", "/passing"} {
		g.On(prefix+"/header/*", fixture.Use(fixture.With("key-auth", fields{})))
		g.On(prefix+"/query/*", fixture.Use(fixture.With("key-auth", fields{"key_query": "key"})))
	}
	g.On("/open/cookie/*", fixture.Use(fixture.With("key-auth", fields{"key_cookie": "key"})))
	g.On("/open/forward/*", fixture.Use(fixture.With("key-auth", fields{"forward": true})))

	for request, isForwarded := range map[string]bool{
		"GET /open//header/x key":                          false,
		"GET /open//query/x?a=1&key=" + fixture.AdaKey:     false,
		"GET /open//cookie/x Cookie=key=" + fixture.AdaKey: false,
		"GET /open//forward/x key":                         true,
		"GET /partly//header/x key":                        false,
		"PUT /partly//header/x key":                        false,
		"GET /passing//header/x key":                       true,
		"GET /passing//query/x?key=" + fixture.AdaKey:      true,
	} {
		got := g.Send(request)
		if got.Status != http.StatusOK || strings.Contains(got.Body, fixture.AdaKey) != isForwarded {
			t.Errorf("%s: got %s, want 200, and the key forwarded: %t", request, got, isForwarded)
		}
	}
}

func TestOtherReadingsKeepKeysFromMirror(t *testing.T) {
	t.Parallel()
	keys := make(chan string, 1)
	mirror := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		keys <- r.Header.Get("X-Api-Key")
	}))
	defer mirror.Close()

	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.On("/office/*", fixture.Use(
		fixture.With("ip", fields{"allow": []string{"127.0.0.0/8"}}),
		fixture.With("mirror", fields{"to": mirror.URL}),
	))
	g.On("/office/drafts/*", fixture.Use(fixture.With("key-auth", fields{})))
	g.Expect("200 GET /office//drafts/x key")

	select {
	case got := <-keys:
		if got != "" {
			t.Errorf("the mirror got the key %q, want none", got)
		}
	case <-time.After(harness.Patience):
		t.Error("the mirror got no request")
	}
}

// The steps of another reading take nothing that the request's own route, or the rest of the site, needs.
func TestOtherReadingsLeavePasswordsAndHeaders(t *testing.T) {
	t.Parallel()
	hash := hashOfPassword(t)
	g := fixture.StartWithKey(t, siteWith(fmt.Sprintf(`route {
		request_header /shop/* X-Tenant acme
		dgate {
			fallthrough
		}
		basic_auth {
			ada %s
		}
		respond site
	}`, hash)))
	g.Put("secret", "staff", fields{"data": "ada:" + hash})
	g.Service(
		"search",
		fields{"identityHeaders": fields{"X-Tenant": "tenant"}},
		harness.NewUpstream(t, "search", harness.HTTP).URL,
	)

	login := fixture.With("basic-auth", fields{"secret": "staff"})
	limit := fixture.With("rate-limit", fields{"limit": 100, "window": "1h"})
	g.On("/admin/*", fixture.Use(login))
	g.On("/git/*", fixture.Use(fixture.With("basic-auth", fields{"secret": "staff", "forward": true})))
	g.On("/git/metrics/*", fields{"service": "search", "use": []any{login}})
	g.On("/shop/*", fields{})
	g.On("/shop/search/*", fields{"service": "search", "use": []any{limit}})
	g.On("/shop/staff/*", fields{"service": "search", "use": []any{login}})

	password := fixture.BasicLogin("ada:sesame")
	sent := "Authorization: " + password
	if got := g.Do(requestWith("/admin", sent)); got.Status != http.StatusOK || got.Body != "site" {
		t.Errorf("/admin: got %s, want the site's basic_auth to accept the password", got)
	}
	expectUpstreamHeader(g, "/git/metrics", "Authorization", password, sent)
	expectUpstreamHeader(g, "/shop/staff", "Authorization", "", sent)
	expectUpstreamHeader(g, "/shop/search", "X-Tenant", "acme")
}

func TestOtherReadingsLeaveKeysToLaterDirectives(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, siteWith(`route {
		dgate {
			fallthrough
		}
		dgate_key_auth
		respond site
	}`))
	g.On("/admin/*", fixture.Use(fixture.With("key-auth", fields{})))
	g.Expect(`
		401 GET /elsewhere
		200 GET /elsewhere key
		200 GET /Admin/x key`)
}
