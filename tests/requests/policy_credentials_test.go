package requests

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// keyLogs has an access log on an HTTPS site, and thus also on the server that redirects to it.
const keyLogs = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	http_port {$HTTP_PORT}
	https_port {$HTTPS_PORT}
	skip_install_trust
	%s
	dgate {
		storage memory
	}
}

localhost {
	log
	respond "unused"
}

http://:{$SITE_PORT} {
	log
	handle /site {
		dgate_auth {
			key_auth {
				key_header X-Site-Key
				key_query site_key
			}
		}
		error 500
	}
	handle {
		dgate
	}
	%s
}
`

func TestKeysInLogs(t *testing.T) {
	t.Parallel()
	up, dead := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "dead", harness.Dead)
	for name, tt := range map[string]struct {
		global, site string
		logged       string // a message that only this configuration logs
		clear        bool
	}{
		"default": {logged: `"logger":"http.log.error.*"uri":"/dead\?key=REDACTED`},
		"debug":   {global: "debug", logged: `"upstream roundtrip".*"X-Token":\["REDACTED"\]`},
		"handle_errors": {
			site:   "handle_errors {\nrespond failed {err.status_code}\n}",
			logged: `"a request failed".*"X-Token":\["REDACTED"\]`,
		},
		"log_credentials": {
			global: "servers {\nlog_credentials\n}", logged: `"X-Token":\["the-secret-key-of-ada"\]`, clear: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := fixture.Start(t, fmt.Sprintf(keyLogs, tt.global, tt.site))
			key := g.Consumer("ada")
			use := []fields{
				{
					"key-auth": fields{
						"key_header": "x-token", "key_query": "key", "key_cookie": "session", "forward": true,
					},
				},
			}

			for name, url := range map[string]string{"up": up.URL, "dead": dead.URL} {
				g.Service(name, nil, url)
				g.Route(name, name, "", fields{"use": use})
			}
			header := http.Header{
				"X-Token": {key}, "X-Api-Key": {key}, "X-Site-Key": {key}, "Cookie": {"session=" + key},
				"Referer": {"http://a.test/?k%65y=" + key},
			}

			for _, req := range []struct {
				url    string
				status int
			}{
				{g.Site + "/up?key=" + key + "&page=1", 200},
				{g.Site + "/dead?key=" + key + "&page=2", 502},
				{g.Site + "/nowhere?key=" + key + "&page=3", 404},
				{g.Site + "/site?site_key=" + key + "&page=4", 500},
				{"http://127.0.0.1:" + g.Env()["HTTP_PORT"] + "/up?key=" + key + "&page=5", 308},
			} {
				header := header.Clone()
				header.Set("Host", "localhost")
				if got := g.Do(harness.Request{URL: req.url, Header: header}); got.Status != req.status {
					t.Fatalf("%s: got %s", req.url, got)
				}
				if err := g.AwaitLog(fmt.Sprintf(
					`"logger":"http.log.access.*page=%s".*"status":%d`, req.url[len(req.url)-1:], req.status,
				)); err != nil {
					t.Fatal(err)
				}
			}

			// The proxy logs its own warning for a truncated response. The client gets an error.
			_, _ = harness.Do(t.Context(), harness.Request{URL: g.Site + "/up?abort&key=" + key, Header: header})
			err := errors.Join(g.AwaitLog(`aborting with incomplete response.*abort&key=`), g.AwaitLog(tt.logged))
			if err != nil {
				t.Fatal(err)
			}

			for line := range strings.Lines(g.Log()) {
				if !tt.clear && strings.Contains(line, key) {
					t.Errorf("the log has the key: %s", line)
				}
			}
		})
	}
}

// Open requests end when their key is no longer accepted, and those with other keys go on.
func TestRevokedKeysEndRequests(t *testing.T) {
	t.Parallel()
	g, up := fixture.Start(
		t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 5m"),
	), harness.NewUpstream(t, "up", harness.HTTP)

	g.Service("fast", nil, up.URL)
	g.Service("caddy", fields{"proxy": fields{"flush_interval": -1}}, up.URL)
	gold := fields{"key-auth": fields{"plans": "gold"}}
	g.Route("fast", "fast", "", fields{"use": []fields{gold}})
	g.Route("caddy", "caddy", "", fields{"use": []fields{{"auth": fields{"any": []fields{gold}}}}})
	g.Route("cached", "fast", "", fields{"use": []fields{gold, {"cache": fields{}}}})
	g.Route(
		"hook", "fast", `export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Seen", "1") }`,
		fields{"use": []fields{gold}},
	)

	routes := []string{"/fast", "/caddy", "/cached", "/hook"}

	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	dial := func(path, key string) *websocket.Conn {
		conn, _, err := websocket.Dial(ctx, g.Site+path, &websocket.DialOptions{
			HTTPHeader: http.Header{"X-Api-Key": {key}},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.CloseNow() })
		return conn
	}

	get := func(path, key string) (*http.Response, error) {
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, g.Site+path, nil)
		r.Header.Set("X-Api-Key", key)
		return harness.Client.Do(r)
	}

	kept := dial("/fast", g.Consumer("kept"))

	statuses := map[string]int{"deleted": 401, "expired": 401, "downgraded": 403}
	var ended []func() error // each waits for the end of one request
	for name, status := range statuses {
		key := g.Consumer(name)
		for _, route := range routes {
			conn := dial(route, key)
			stream, err := get(route+"?events=2", key)
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Body.Close()

			events := bufio.NewReader(stream.Body)
			if line, err := events.ReadString('\n'); line != "id: 1\n" {
				t.Fatalf("%s: got %q, %v", route, line, err)
			}
			polled := make(chan error, 1)

			go func() {
				res, err := get(route+"?delay=1h", key)
				if err == nil &&
					(res.StatusCode != status || (status == 401 && res.Header.Get("WWW-Authenticate") != "Bearer")) {
					err = fmt.Errorf("got %s with %v, want %d", res.Status, res.Header, status)
				}
				polled <- err
			}()

			ended = append(ended, func() error {
				_, _, _ = conn.Read(ctx)
				_, _ = io.Copy(io.Discard, events)
				if err := errors.Join(<-polled, ctx.Err()); err != nil {
					return fmt.Errorf("%s, %s key: %w", route, name, err)
				}
				return nil
			})
		}
	}

	if err := harness.Await(func() error {
		if want := 1 + 3*len(ended); up.Requests() != want {
			return fmt.Errorf("the upstream has %d of %d requests", up.Requests(), want)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/api/v1/key/default/deleted"})
	g.Put("key", "expired", fields{
		"consumer": "expired", "value": "the-secret-key-of-expired", "expiresAt": "2020-01-01T00:00:00Z",
	})

	g.Put("consumer", "downgraded", fields{"plan": "free"})
	for _, wait := range ended {
		if err := wait(); err != nil {
			t.Error(err)
		}
	}

	if err := kept.Write(ctx, websocket.MessageText, []byte("still open")); err != nil {
		t.Fatal(err)
	}
	if _, reply, err := kept.Read(ctx); string(reply) != "still open" {
		t.Errorf("with a valid key: got %q, %v", reply, err)
	}
}

func TestAuthOnSite(t *testing.T) {
	t.Parallel()
	staff, partners, others := openid.New(t), openid.New(t), openid.New(t)
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}", fmt.Sprintf(`
	dgate_auth {
		key_auth {
			header X-Consumer id
		}
		jwt {
			issuer %s
			audience shop
			header X-Staff sub
		}
		jwt {
			issuer %s
			audience shop
			header X-Partner sub
		}
		optional
	}
	respond "{header.X-Consumer}|{header.X-Staff}|{header.X-Partner}"
}`, staff.URL, partners.URL)))

	for token, want := range map[string]string{
		g.Consumer("bob"): "200 bob||", staff.Token(""): "200 |ada|", partners.Token(""): "200 ||ada", "": "200 ||",
		others.Token(""): "401 ", "an-unknown-key": "401 ",
	} {
		header := http.Header{"X-Consumer": {"eve"}, "X-Staff": {"eve"}, "X-Partner": {"eve"}}
		if token != "" {
			header.Set("Authorization", "Bearer "+token)
		}
		if res := g.Do(harness.Request{URL: "/", Header: header}); fmt.Sprint(res.Status, " ", res.Body) != want {
			t.Errorf("%q: got %s, want %s", token, res, want)
		}
	}
}

// A secret that a method of auth names is checked and protected like that of a step.
func TestAuthSecrets(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for _, tt := range []struct{ method, path, body, want string }{
		{
			"PUT", "namespace/default",
			`{"use": [{"auth": {"any": [{"key-auth": {}}, {"jwt": {"secret": "tokens"}}]}}]}`,
			"use[0].auth.any[1].jwt.secret: secret tokens does not exist",
		},
		{
			"PUT",
			"secret/default/tokens",
			`{"data": "short"}`,
			"use[0].auth.any[1].jwt.secret: the secret tokens must have 32 bytes or more",
		},
		{"DELETE", "secret/default/tokens", "", "cannot delete secret: tokens: a policy of namespace default needs it"},
	} {
		res := g.Do(harness.Request{
			Method: tt.method, URL: g.Admin + "/dgate/api/v1/" + tt.path, Body: strings.NewReader(tt.body),
		})
		if !strings.Contains(res.Body, tt.want) {
			t.Errorf("%s %s: got %s, want %s", tt.method, tt.path, res, tt.want)
		}
	}
}

// Users of the same name from different issuers, and a consumer of that name, have their own rate limits.
func TestRateLimitAfterAuth(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	methods, credentials := []fields{{"key-auth": fields{}}}, []string{g.Consumer("ada")}

	for _, provider := range []*openid.Provider{openid.New(t), openid.New(t)} {
		methods, credentials = append(
			methods, fields{"jwt": fields{"issuer": provider.URL, "audience": openid.ClientID}},
		), append(credentials, provider.Token(""))
	}

	g.Route(
		"a",
		"up",
		"",
		fixture.Use(
			fixture.With("auth", fields{"any": methods}),
			fixture.With("rate-limit", fields{"limit": 1, "window": "1h"}),
		),
	)

	for _, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
		for i, credential := range credentials {
			if got := g.Do(harness.Request{
				URL: "/a", Header: http.Header{"Authorization": {"Bearer " + credential}},
			}); got.Status != want {
				t.Errorf("method %d: got status %d, want %d", i, got.Status, want)
			}
		}
	}
}
