package requests

import (
	"context"
	"io"
	"net/http"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A guard that judges a request of another route, or of the site's own proxy, ends its stream as on its own route.
func TestGuardsOfOtherRoutesEndStreams(t *testing.T) {
	t.Parallel()
	sites := map[string]string{
		"all":     "dgate",
		"own":     "dgate",
		"matcher": "dgate /api/*; reverse_proxy APP",
		"rest":    "route { dgate { fallthrough }; reverse_proxy APP }",
	}
	g := startOpenSites(t, "", sites, `
services: [{name: app, urls: ["APP"]}]
routes:
  - {name: open, paths: [/api/*], service: app}
  - {name: taker, hosts: [own], paths: [/api/*], service: app}
  - {name: key, paths: [/api/key/*], service: app, use: [key-auth: {}]}
  - {name: any, paths: [/api/any/*], service: app, use: [auth: {any: [key-auth: {}]}]}
`)
	hash := hashOfPassword(t)
	g.Put("secret", "staff", fields{"data": "ada:" + hash + "\nbob:" + hash})
	// Streams end an hour after their token, so bob's have four seconds.
	g.Module("login", `export const authenticate = (ctx) => {
		const sub = ctx.request().headers.get("User");
		return { sub, exp: Date.now() / 1000 - (sub === "bob" ? 3596 : 0) };
	}`)
	for name, step := range map[string]any{
		"password": fixture.With("basic-auth", fields{"secret": "staff"}),
		"token":    fixture.With("authenticate", fields{"module": "login"}),
	} {
		g.Put("route", name, fields{"paths": []string{"/api/" + name + "/*"}, "service": "app", "use": []any{step}})
	}

	ways := []struct{ host, prefix string }{
		{"all", "/api//"},        // another reading of an open route's path
		{"own", "/api/"},         // an open route that wins by its hosts
		{"matcher", "/api;v=1/"}, // past the site's matcher
		{"rest", "/api;v=1/"},    // no route, and so to the rest of the site
	}
	open := func(user string) (streams []*guardedStream) {
		key := http.Header{"X-Api-Key": {g.Consumer(user)}}
		headers := map[string]http.Header{
			"key":      key,
			"any":      key,
			"password": {"Authorization": {fixture.BasicLogin(user + ":sesame")}},
		}
		for _, way := range ways {
			for guard, header := range headers {
				streams = append(streams, g.openStream(way.host, way.prefix+guard+"/x", header))
			}
		}
		// A module cannot judge an ambiguous path.
		return append(streams, g.openStream("own", "/api/token/x", http.Header{"User": {user}}))
	}
	kept, revoked := open("ada"), open("bob")

	g.Do(harness.Request{Method: http.MethodDelete, URL: g.Admin + "/dgate/api/v1/key/default/bob"})
	g.Put("secret", "staff", fields{"data": "ada:" + hash})

	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	for _, s := range revoked {
		if !s.endsBefore(ctx) {
			t.Errorf("%s: it is still open after the revocation, want it to end", s.name)
		}
	}
	for _, s := range kept {
		if got, err := s.echo(t.Context(), "still open"); got != "still open" {
			t.Errorf("%s with valid credentials: got %q and the error %v, want the echo", s.name, got, err)
		}
	}
}

// guardedStream is a WebSocket and an event stream with the same path and credentials.
type guardedStream struct {
	name        string
	socket      *websocket.Conn
	eventsEnded chan struct{}
}

func (g *openSites) openStream(host, path string, header http.Header) *guardedStream {
	g.T.Helper()
	s := &guardedStream{name: host + " " + path, eventsEnded: make(chan struct{})}

	var err error
	options := &websocket.DialOptions{HTTPHeader: header, Host: host}
	s.socket, _, err = websocket.Dial(g.T.Context(), g.Site+path, options) //nolint:bodyclose // it has none
	if err != nil {
		g.T.Fatalf("%s: %v", s.name, err)
	}
	g.T.Cleanup(func() { _ = s.socket.CloseNow() }) // it may be closed already

	// The upstream sends no second event, because the first is never acknowledged.
	r, _ := http.NewRequestWithContext(g.T.Context(), http.MethodGet, g.Site+path+"?events=2", nil)
	r.Host = host
	r.Header = header.Clone()
	res, err := http.DefaultClient.Do(r) //nolint:bodyclose // the reader below does
	if err != nil || res.StatusCode != http.StatusOK {
		g.T.Fatalf("%s: got %v and the error %v, want 200", s.name, res, err)
	}
	go func() {
		defer close(s.eventsEnded)
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, res.Body) // an aborted stream ends with an error
	}()
	return s
}

// endsBefore reports whether both the WebSocket and the event stream end before ctx does.
func (s *guardedStream) endsBefore(ctx context.Context) bool {
	_, _, _ = s.socket.Read(ctx) // the upstream sends nothing by itself, so this waits for the end
	select {
	case <-s.eventsEnded:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (s *guardedStream) echo(ctx context.Context, text string) (string, error) {
	if err := s.socket.Write(ctx, websocket.MessageText, []byte(text)); err != nil {
		return "", err
	}
	_, reply, err := s.socket.Read(ctx)
	return string(reply), err
}
