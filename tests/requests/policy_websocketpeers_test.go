package requests

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// socketGateway is a gateway whose WebSockets a test plays from both ends, frame by frame.
type socketGateway struct {
	*fixture.Gateway
	accepted chan net.Conn
}

// startSocketGateway starts a gateway with the services up and proxied. The latter has its own reverse proxy.
// limits are further lines of that option.
func startSocketGateway(t *testing.T, limits ...string) *socketGateway {
	g := &socketGateway{accepted: make(chan net.Conn, 1)}
	up := httptest.NewServer(http.HandlerFunc(g.serveUpstream))
	t.Cleanup(up.Close)

	text := harness.Replace(fixture.Caddyfile, "grace_period 5s", "grace_period 5s\nservers {\nprotocols h1 h2 h2c\n}")
	text = harness.Replace(text, "timeout 2s", "timeout 1m\n"+strings.Join(limits, "\n"))
	c := harness.New(t, harness.Replace(text, "\tdgate\n}", "\tlog\n\tdgate\n}"))
	c.Setenv("GODEBUG", "http2xconnect=1")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g.Gateway = &fixture.Gateway{Caddy: c, T: t}
	g.Service("up", nil, up.URL)
	g.Service("proxied", fields{"proxy": fields{"flush_interval": -1}}, up.URL)
	return g
}

// serveUpstream accepts a handshake, with any extension that it offers. The query can ask for other behavior.
func (g *socketGateway) serveUpstream(w http.ResponseWriter, r *http.Request) {
	if r.URL.RawQuery == "plain" {
		fmt.Fprint(w, "unfiltered")
		return
	}

	upgrader := ws.HTTPUpgrader{Header: http.Header{}}
	compresses := r.URL.RawQuery == "compress" || r.Header.Get("Sec-WebSocket-Extensions") != ""
	if compresses {
		upgrader.Header.Set("Sec-WebSocket-Extensions", "permessage-deflate")
	}

	conn, _, _, err := upgrader.Upgrade(r, w)
	if err != nil || compresses {
		conn.Close()
		return
	}
	g.accepted <- conn
}

func handshakeHeader() http.Header {
	return http.Header{
		"Connection":               {"Upgrade"},
		"Upgrade":                  {"websocket"},
		"Sec-Websocket-Version":    {"13"},
		"Sec-Websocket-Key":        {"MDEyMzQ1Njc4OWFiY2RlZg=="},
		"Sec-Websocket-Extensions": {"permessage-deflate"},
	}
}

// open opens a WebSocket over HTTP/1.1. The early frames are in the same write as the handshake.
func (g *socketGateway) open(t *testing.T, path string, early ...ws.Frame) (client, upstream *socketPeer) {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(g.Site, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(harness.Patience))

	out := bufio.NewWriter(conn)
	req, _ := http.NewRequest(http.MethodGet, g.Site+path, nil)
	req.Header = handshakeHeader()
	req.Write(out)
	for _, frame := range early {
		ws.WriteFrame(out, ws.MaskFrame(frame))
	}
	out.Flush()

	in := bufio.NewReader(conn)
	if res, err := http.ReadResponse(in, req); err != nil || res.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("handshake for %s: got %v, %v, want 101", path, res, err)
	}
	return &socketPeer{t: t, name: "client", in: in, out: conn, Closer: conn}, g.upstreamPeer(t)
}

// openHTTP2 is like open, with an extended CONNECT.
func (g *socketGateway) openHTTP2(t *testing.T, path string, early ...ws.Frame) (client, upstream *socketPeer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	t.Cleanup(cancel)

	var first strings.Builder
	for _, frame := range early {
		ws.WriteFrame(&first, ws.MaskFrame(frame))
	}
	later, out := io.Pipe()
	t.Cleanup(func() { out.Close() })
	body := struct {
		io.Reader
		io.Closer
	}{io.MultiReader(strings.NewReader(first.String()), later), later}

	req, _ := http.NewRequestWithContext(ctx, http.MethodConnect, g.Site+path, body)
	req.Header.Set("Sec-Websocket-Version", "13")

	// http.Transport sends the pseudo-header :protocol, but only if it is added after the headers were validated.
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { req.Header.Set(":protocol", "websocket") }}
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)

	res, err := transport.RoundTrip(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("CONNECT for %s: got %v, %v, want 200", path, res, err)
	}
	t.Cleanup(func() { res.Body.Close() })
	return &socketPeer{t: t, name: "client", in: res.Body, out: out, Closer: res.Body}, g.upstreamPeer(t)
}

func (g *socketGateway) upstreamPeer(t *testing.T) *socketPeer {
	conn := <-g.accepted
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(harness.Patience))
	return &socketPeer{t: t, name: "upstream", in: conn, out: conn, Closer: conn}
}

// socketPeer is one end of a WebSocket.
type socketPeer struct {
	io.Closer
	t    *testing.T
	name string
	in   io.Reader
	out  io.Writer
}

func (p *socketPeer) write(frames ...ws.Frame) {
	for _, frame := range frames {
		if p.name == "client" {
			frame = ws.MaskFrame(frame)
		}
		p.out.Write(ws.MustCompileFrame(frame)) // after an error, the other end misses the frame
	}
}

func (p *socketPeer) send(texts ...string) {
	for _, text := range texts {
		p.write(ws.NewTextFrame([]byte(text)))
	}
}

// receive reads a frame, which it describes by its text, as "ping TEXT" or as "close CODE". It answers a close frame.
func (p *socketPeer) receive() string {
	frame, err := ws.ReadFrame(p.in) //nolint:staticcheck // the test chooses the sizes
	frame = ws.UnmaskFrameInPlace(frame)

	switch {
	case err != nil:
		return err.Error()
	case frame.Header.OpCode == ws.OpPing:
		return "ping " + string(frame.Payload)
	case frame.Header.OpCode == ws.OpClose:
		code, _ := ws.ParseCloseFrameData(frame.Payload)
		p.write(frame)
		return fmt.Sprint("close ", code)
	}
	return string(frame.Payload)
}

// expect receives frames with the wanted descriptions.
func (p *socketPeer) expect(wanted ...string) {
	p.t.Helper()
	for _, want := range wanted {
		if got := p.receive(); got != want {
			p.t.Fatalf("the %s got %.80q, want %.80q", p.name, got, want)
		}
	}
}
