package requests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// queryTokenSite has dgate_jwt beside the gateway. Its argument is the public key.
const queryTokenSite = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	debug
	dgate {
		storage memory
	}
}

http://:{$SITE_PORT} {
	log
	handle /site {
		dgate_jwt {
			key "%s"
			key_query site_pass
		}
		reverse_proxy {$UP}
	}
	handle {
		dgate
	}
}
`

// TestTokenInQuery: jwt takes its token from key_query, and neither upstreams nor logs get it, valid or not.
func TestTokenInQuery(t *testing.T) {
	t.Parallel()
	const (
		valid   = fixture.AcrossJWT
		invalid = "eyJhbGciOiJFUzI1NiJ9.e30.invalid-signature"
		bearer  = "Bearer " + valid
	)
	publicKey := strings.ReplaceAll(fixture.JWTKey, `\n`, "\n")
	g := fixture.StartWithKey(t, fmt.Sprintf(queryTokenSite, publicKey))

	copies := make(chan string, 1)
	shadow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		copies <- r.URL.RawQuery
	}))
	defer shadow.Close()

	jwt := fixture.With("jwt", fields{"key": publicKey, "key_query": "pass", "cookie": "session"})
	keyAuth := fixture.With("key-auth", fields{})
	g.On("/jwt", fixture.Use(jwt))
	g.On("/twice", fixture.Use(jwt, keyAuth, jwt, keyAuth))
	g.On("/any", fixture.Use(fixture.With("auth", fields{"any": []fields{keyAuth, jwt}, "optional": true})))
	g.On("/mirror", fixture.Use(jwt, fixture.With("mirror", fields{"to": shadow.URL})))
	g.On("/moved", fixture.Use(jwt, fixture.With("caddy", "redir * /new?{query}")))
	g.Service("dead", nil, harness.NewUpstream(t, "dead", harness.Dead).URL)
	g.On("/dead", fields{"service": "dead", "use": []fields{jwt}})

	withKey := http.Header{"X-Api-Key": {fixture.AdaKey}}
	for _, tt := range []struct {
		target string
		header http.Header
		status int
	}{
		{"/jwt?pass=" + valid, nil, 200},
		{"/jwt?p%61ss=" + valid, nil, 200},
		{"/jwt?pass=" + invalid, nil, 401},
		{"/jwt?pass=", nil, 401},
		{"/jwt?pass=" + invalid + "&pass=" + valid, nil, 401},
		{"/jwt?pass=" + invalid, http.Header{"Authorization": {bearer}}, 200},
		{"/jwt?pass=" + valid, http.Header{"Authorization": {"Bearer " + invalid}}, 401},
		{"/jwt?pass=" + valid, http.Header{"Cookie": {"session=" + invalid}}, 200},
		{"/twice?pass=" + valid, withKey, 200},
		{"/any?pass=" + valid, nil, 200},
		{"/any?pass=" + invalid, nil, 401},
		{"/any?pass=" + invalid, withKey, 200},
		{"/any?pass=" + invalid, http.Header{"Authorization": {"Basic YTpi"}}, 401},
		{"/mirror?pass=" + valid, nil, 200},
		{"/dead?pass=" + valid, nil, 502},
		{"/site?site_pass=" + valid, nil, 200},
		{"/site?site_pass=" + invalid, nil, 401},
	} {
		got := g.Do(harness.Request{URL: g.Site + tt.target + "&a=%2f", Header: tt.header})
		if got.Status != tt.status {
			t.Errorf("%s with %v: got %s, want %d", tt.target, tt.header, got, tt.status)
			continue
		}
		if got.Status != http.StatusOK {
			continue
		}

		var echo harness.Echo
		if err := json.Unmarshal([]byte(got.Body), &echo); err != nil {
			t.Fatal(err)
		}
		if echo.Query != "a=%2f" || strings.Contains(got.Body, invalid) {
			t.Errorf("%s with %v: the upstream got %s, want the query a=%%2f and no token", tt.target, tt.header, got)
		}
	}

	if got := <-copies; got != "a=%2f" {
		t.Errorf("the mirror got the query %q, want a=%%2f", got)
	}
	if got := g.Send("GET /moved?last&pass=" + valid).Header.Get("Location"); got != "/new?last" {
		t.Errorf("the redirect leads to %q, want /new?last", got)
	}

	if err := g.AwaitLog(`"logger":"http.log.access.*/moved\?last&pass=REDACTED`); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(g.Log() + g.CLI("stats", "failures", "-o", "json")) {
		if strings.Contains(line, valid) || strings.Contains(line, invalid) {
			t.Errorf("got a token in the log or the statistics: %s", line)
		}
	}
}
