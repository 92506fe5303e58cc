package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/crypto/bcrypt"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// newFeed returns an upstream whose responses begin, and then stay quiet until finish is called. The query parameter
// type is their Content-Type.
func newFeed(t *testing.T) (url string, finish func()) {
	finished, finish := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			if conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true}); err == nil {
				<-finished.Done()
				_ = conn.Write(t.Context(), websocket.MessageText, []byte(lastWords)) // the client may be gone
				_ = conn.Close(websocket.StatusNormalClosure, "")
			}
			return
		}

		w.Header().Set("Content-Type", r.FormValue("type"))
		fmt.Fprint(w, "data: first\n\n")
		_ = http.NewResponseController(w).Flush() // the client may be gone
		select {
		case <-finished.Done():
			fmt.Fprint(w, lastWords)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, finish
}

// lastWords end each response of [newFeed] that nothing has interrupted.
const lastWords = "data: last\n\n"

// openResponses holds, by name, a channel that gets what a client has read once its response has ended.
type openResponses map[string]chan string

// streamClient opens responses that stay open.
type streamClient struct {
	*tlsClient
	name   string
	header http.Header
}

func (c streamClient) get(into openResponses, target string, header ...string) {
	c.t.Helper()
	r, _ := http.NewRequestWithContext(c.t.Context(), http.MethodGet, c.url+target, nil)
	r.Host = partnerHost
	r.Header = c.header.Clone()
	if header != nil {
		r.Header.Set(header[0], header[1])
	}

	res, err := c.Do(r) //nolint:bodyclose // the reader below does
	if err != nil || res.StatusCode != http.StatusOK {
		c.t.Fatalf("%s, GET %s: got %v and the error %v, want 200", c.name, target, res, err)
	}

	read := make(chan string, 1)
	into[fmt.Sprint(c.name, " ", target, header)] = read
	go func() {
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		read <- string(body)
	}()
}

func (c streamClient) dial(into openResponses, path string, messages ...string) {
	c.t.Helper()
	options := &websocket.DialOptions{HTTPClient: &c.Client, HTTPHeader: c.header, Host: partnerHost}
	conn, _, err := websocket.Dial(c.t.Context(), c.url+path, options) //nolint:bodyclose // it has none
	if err != nil {
		c.t.Fatalf("%s, WebSocket %s: %v", c.name, path, err)
	}
	for _, message := range messages {
		if err := conn.Write(c.t.Context(), websocket.MessageText, []byte(message)); err != nil {
			c.t.Fatal(err)
		}
	}

	read := make(chan string, 1)
	into[fmt.Sprint(c.name, " WebSocket ", path, messages)] = read
	go func() {
		defer conn.CloseNow() //nolint:errcheck // it may be closed already
		_, message, _ := conn.Read(c.t.Context())
		read <- string(message)
	}()
}

// want waits until all responses have ended, and checks whether they are complete.
func (all openResponses) want(t *testing.T, isComplete bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()

	for name, read := range all {
		select {
		case got := <-read:
			if strings.HasSuffix(got, lastWords) != isComplete {
				t.Errorf("%s: got %q, want the whole response: %t", name, got, isComplete)
			}
		case <-ctx.Done():
			t.Errorf("%s: it is still open, want it to end", name)
		}
	}
}

// streamGateway serves a feed in several ways, with client certificates.
type streamGateway struct {
	*partnerGateway
	feed   string
	finish func()
}

func startStreamGateway(t *testing.T) *streamGateway {
	g := &streamGateway{partnerGateway: startPartnerGateway(t, httpsOptions+clientCertificateSites, opensslFiles)}
	g.feed, g.finish = newFeed(t)
	g.Service("feed", nil, g.feed)
	return g
}

// putRoutes puts the routes that [streamGateway.openAll] uses.
func (g *streamGateway) putRoutes(guards ...any) {
	g.Route("proxy", "feed", "", fixture.Use(guards...))
	relay := fmt.Sprintf(`export const requestHandler = () => fetch(%q)`, g.feed+"?type=text/event-stream")
	g.Route("module", "", relay, fixture.Use(guards...))
	g.Route("filtered", "feed", "", fixture.Use(append(guards, fixture.With("websocket", fields{}))...))
}

// openAll opens each kind of stream over each protocol, and downloads.
func (g *streamGateway) openAll(t *testing.T, name, certificate string, header http.Header) (_, _ openResponses) {
	streams, downloads := openResponses{}, openResponses{}
	for _, protocol := range []string{"tls1.2", "h2", "h3"} {
		c := streamClient{g.clientOf(t, certificate, protocol, partnerHost), name + " " + protocol, header}
		c.get(downloads, "/proxy?type=application/zip")
		c.get(streams, "/proxy?type=text/event-stream", "Accept", "text/event-stream")
		c.get(streams, "/proxy?type=application/grpc", "Content-Type", "application/grpc")
		if protocol != "h3" { // there, they would end only with their next event
			c.get(streams, "/proxy?type=text/event-stream")
			c.get(streams, "/module")
		}
		if protocol == "tls1.2" {
			c.dial(streams, "/proxy")
			c.dial(streams, "/filtered")
		}
	}
	return streams, downloads
}

func TestStreamsEndWithTheirCertificate(t *testing.T) {
	t.Parallel()
	g := startStreamGateway(t)
	g.putRoutes()
	g.runScript(`
		openssl req -x509 -newkey ed25519 -nodes -keyout old.key -out old.pem -subj /CN=old
		cat ca.pem old.pem >both.pem`)
	g.set("clientCA@=both.pem")

	lost, downloads := g.openAll(t, "lost", "lost", http.Header{})
	ofOldCA, _ := g.openAll(t, "old", "old", http.Header{})
	kept, _ := g.openAll(t, "kept", "kept", http.Header{})

	g.CLI("domain", "create", "second", "patterns=second.test", "clientCA@=ca.pem", "clientCRL@=after.crl")
	lost.want(t, false)
	g.set("clientCA@=ca.pem")
	ofOldCA.want(t, false)

	g.finish()
	kept.want(t, true)
	downloads.want(t, true)
}

func TestStreamsEndWithTheirPassword(t *testing.T) {
	t.Parallel()
	g := startStreamGateway(t)
	line := func(user, password string) string {
		hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		return user + ":" + string(hash) + "\n"
	}
	open := func(user string) (streams, downloads openResponses) {
		r := &http.Request{Header: http.Header{}}
		r.SetBasicAuth(user, "sesame")
		return g.openAll(t, user, "kept", r.Header)
	}

	ada := line("ada", "sesame")
	g.Put("secret", "staff", fields{"data": ada + line("bob", "sesame") + line("cy", "sesame") + line("di", "sesame")})
	g.putRoutes(fixture.With("basic-auth", fields{"secret": "staff"}))
	untouched, _ := open("ada")
	removed, downloads := open("bob")
	changed, _ := open("cy")
	rehashed, _ := open("di")

	g.Put("secret", "staff", fields{"data": line("di", "sesame") + line("cy", "other") + ada + line("eve", "new")})
	removed.want(t, false)
	changed.want(t, false)

	g.finish()
	untouched.want(t, true)
	rehashed.want(t, true)
	downloads.want(t, true)
}

func TestWebSocketsEndWithTheirCredentialsAfterReload(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := startStreamGateway(t)
	hash, err := bcrypt.GenerateFromPassword([]byte("sesame"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	g.Put("secret", "staff", fields{"data": fmt.Sprintf("ada:%s\nbob:%[1]s", hash)})
	g.putRoutes(fixture.With("basic-auth", fields{"secret": "staff"}))

	dial := func(into openResponses, user, certificate string) {
		r := &http.Request{Header: http.Header{}}
		r.SetBasicAuth(user, "sesame")
		client := g.clientOf(t, certificate, "tls1.2", partnerHost)
		streamClient{client, user + " " + certificate, r.Header}.dial(into, "/proxy")
	}
	revoked, kept := openResponses{}, openResponses{}
	dial(revoked, "bob", "kept")
	dial(revoked, "ada", "lost")
	dial(kept, "ada", "kept")

	if err := g.ForceReload(); err != nil {
		t.Fatal(err)
	}
	g.Put("secret", "staff", fields{"data": "ada:" + string(hash)})
	g.set("clientCRL@=after.crl")
	revoked.want(t, false)

	g.finish()
	kept.want(t, true)
}

func TestStreamsEndAnHourAfterTheirToken(t *testing.T) {
	t.Parallel()
	g := startStreamGateway(t)
	g.Module("login", `export const authenticate = (ctx) =>
		({ sub: "ada", exp: Date.now() / 1000 - Number(ctx.request().headers.get("Expired-For")) })`)
	g.Module("extend", `export const clientMessage = (ctx, msg) => {
		ctx.socket().closeAt(new Date(Date.now() + 3600_000));
		msg.drop();
	}`)
	login := fixture.With("authenticate", fields{"module": "login"})
	g.putRoutes(login)
	g.Route("extended", "feed", "", fixture.Use(login, fixture.With("websocket", fields{"module": "extend"})))
	never := fixture.With("authenticate", fields{"module": "login", "close_on_expiry": false})
	g.Route("never", "feed", "", fixture.Use(never))

	almostAnHour := http.Header{"Expired-For": {"3596"}}
	spared, _ := g.openAll(t, "recent", "kept", http.Header{"Expired-For": {"3000"}})
	c := streamClient{g.clientOf(t, "kept", "tls1.2", partnerHost), "old", almostAnHour}
	c.dial(spared, "/extended", "a new token")
	c.dial(spared, "/never")

	expired, downloads := g.openAll(t, "old", "kept", almostAnHour)
	c.dial(expired, "/extended")
	expired.want(t, false)

	g.finish()
	spared.want(t, true)
	downloads.want(t, true)
}

func TestStreamsEndBehindDirective(t *testing.T) {
	t.Parallel()
	id := openid.New(t)
	feed, finish := newFeed(t)
	site := fmt.Sprintf(`
https://%s {
	tls internal
	route {
		dgate_jwt {
			issuer %s
			audience shop
			leeway 3605s
		}
		reverse_proxy %s {
			flush_interval -1
		}
	}
}`, partnerHost, id.URL, feed)
	h := startHTTPS(t, httpsOptions+clientCertificateSites+site)
	if err := harness.Await(func() error { _, err := h.handshake(partnerHost); return err }); err != nil {
		t.Fatal(err)
	}

	streams, downloads := openResponses{}, openResponses{}
	for _, protocol := range []string{"tls1.2", "h2"} {
		id.Claims = map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}
		header := http.Header{"Authorization": {"Bearer " + id.Token("")}}
		c := streamClient{newTLSClient(t, h, protocol, partnerHost, new(tls.Certificate)), protocol, header}
		c.get(downloads, "/?type=application/zip")
		c.get(streams, "/?type=text/event-stream")
		if protocol == "tls1.2" {
			c.dial(streams, "/")
		}
	}

	streams.want(t, false)
	finish()
	downloads.want(t, true)
}
