package requests

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// holdStream opens a stream that lasts until end is called.
func holdStream(t *testing.T, url, key string) (end func()) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"?events=2", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("X-Api-Key", key)

	res, err := harness.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}

	end = func() { _ = res.Body.Close() }
	t.Cleanup(end)

	if res.StatusCode != http.StatusOK {
		t.Fatalf("a stream got %d", res.StatusCode)
	}
	return end
}

func holdWebSocket(t *testing.T, url, key string) (end func()) {
	t.Helper()
	conn, _, err := websocket.Dial(t.Context(), url, &websocket.DialOptions{ //nolint:bodyclose // conn owns the body
		HTTPClient: harness.Client, HTTPHeader: http.Header{"X-Api-Key": {key}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return func() { _ = conn.CloseNow() }
}

// holdRequest sends a request to which up never responds.
func holdRequest(t *testing.T, g *fixture.Gateway, up *harness.Upstream, url, key string) (end func()) {
	t.Helper()
	before := up.Requests()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = harness.Do(ctx, harness.Request{URL: url + "?delay=1h", Header: http.Header{"X-Api-Key": {key}}})
	}()

	g.Eventually(func() error {
		if up.Requests() == before {
			return fmt.Errorf("no request for %s has arrived", url)
		}
		return nil
	})

	return cancel
}

func statusWithKey(g *fixture.Gateway, url, key string) int {
	g.T.Helper()
	return g.Do(harness.Request{URL: url, Header: http.Header{"X-Api-Key": {key}}}).Status
}

// awaitSlot waits until a request of a client is admitted, and has freed its own slot.
func awaitSlot(g *fixture.Gateway, url, key string) {
	g.T.Helper()
	g.Eventually(func() error { return getUntilClosed(url, key) })
}

// getUntilClosed expects 200, and reads until the gateway closes the connection. A flushed response can be complete
// before its handler has returned.
func getUntilClosed(url, key string) error {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Api-Key", key)
	req.Close = true

	conn, err := net.Dial("tcp", req.URL.Host)
	if err != nil {
		return err
	}
	defer conn.Close()

	if err := req.Write(conn); err != nil {
		return err
	}
	response, err := io.ReadAll(conn)
	if !bytes.HasPrefix(response, []byte("HTTP/1.1 200 ")) {
		return fmt.Errorf("%s responds with %.40q, want 200", url, response)
	}
	return err
}

// A slot is freed however the request ends, on both proxy paths, behind a module and in a directive.
func TestConcurrencyFreesSlots(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	site := "\troute /site {\n\t\tdgate_concurrency {\n\t\t\tlimit 1\n\t\t}\n\t\treverse_proxy " + up.URL + "\n\t}\n"
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}", site+"\tdgate\n}"))
	g.Service("fast", nil, up.URL)
	g.Service("caddy", fields{"proxy": fields{"flush_interval": -1}}, up.URL)

	one := func() fields { return fields{"use": []fields{fixture.With("concurrency", fields{"limit": 1})}} }
	g.Route("fast", "fast", "", one())
	g.Route("caddy", "caddy", "", one())
	g.Route("hooked", "fast", `export const responseModifier = () => {}`, one())

	for _, path := range []string{"/fast", "/caddy", "/hooked", "/site"} {
		url := g.Site + path
		for name, hold := range map[string]func() func(){
			"stream":    func() func() { return holdStream(t, url, "") },
			"WebSocket": func() func() { return holdWebSocket(t, url, "") },
			"abort":     func() func() { return holdRequest(t, g, up, url, "") },
		} {
			end := hold()
			if status := statusWithKey(g, url, ""); status != http.StatusTooManyRequests {
				t.Errorf("%s beside a %s: %d, want 429", path, name, status)
			}
			end()
			awaitSlot(g, url, "")
		}

		if _, err := harness.Get(url + "?abort"); err == nil {
			t.Errorf("%s: the response did not break off", path)
		}
		awaitSlot(g, url, "")
	}
}

func TestConcurrencyAcrossChanges(t *testing.T) {
	t.Parallel()
	mark.Racing(t)
	g := fixture.StartWithKey(t, harness.Replace(fixture.Caddyfile, "grace_period 5s", "grace_period 10m"))
	gold := g.Consumer("bob")
	url := g.Site + "/api"

	route := func(limit int) {
		g.Route("api", "up", "", fields{"use": []fields{
			fixture.With("key-auth", fields{}),
			fixture.With("concurrency", fields{"limit": limit, "plans": fields{"gold": 3}}),
		}})
	}

	wantFull := func(when, key string) {
		t.Helper()
		if status := statusWithKey(g, url, key); status != http.StatusTooManyRequests {
			t.Errorf("%s: %d, want 429", when, status)
		}
	}

	g.Put("consumer", "ada", fields{"plan": "free"})

	route(1)
	end := holdStream(t, url, fixture.AdaKey)
	wantFull("at the limit", fixture.AdaKey)
	for range 3 {
		holdStream(t, url, gold)
	}

	wantFull("at the limit of a plan", gold)

	// A path that an upstream may take for that of the route does not get around the limit.
	g.Put("route", "rest", fields{"paths": []string{"/*"}, "service": "up"})
	if status := statusWithKey(g, g.Site+"//api", fixture.AdaKey); status != http.StatusBadRequest {
		t.Errorf("another spelling of the path: %d, want 400", status)
	}

	route(2)
	holdStream(t, url, fixture.AdaKey)
	wantFull("after a change", fixture.AdaKey)

	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}
	wantFull("after a reload", fixture.AdaKey)

	end()
	awaitSlot(g, url, fixture.AdaKey)
}

func TestConcurrencyOptions(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for want, options := range map[string]fields{
		"limit is required":             {},
		"plans.gold must be at least 1": {"limit": 1, "plans": fields{"gold": 0}},
		"by: ":                          {"limit": 1, "by": "{env.HOME}"},
	} {
		err := g.TryPut(
			"route",
			"r",
			fields{"paths": []string{"/"}, "use": []fields{fixture.With("concurrency", options)}},
		)
		g.WantText("the error", fmt.Sprint(err), want)
	}
}
