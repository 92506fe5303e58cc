package upstream

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// deafConn is a connection to an upstream that does not notice a half-close.
type deafConn struct{ net.Conn }

func (deafConn) CloseWrite() error { return nil }

// silentClient is the connection of a client that half-closes after a delay, and takes whatever it is sent.
type silentClient struct {
	net.Conn
	halfClosesAfter time.Duration
}

func (c silentClient) Read([]byte) (int, error) {
	time.Sleep(c.halfClosesAfter)
	return 0, io.EOF
}

func (silentClient) Write(p []byte) (int, error) { return len(p), nil }
func (silentClient) Close() error                { return nil }

func relayInTunnel(protocol string, client net.Conn, upstream halfCloser) {
	t := &tunnel{
		client:    client,
		upstream:  upstream,
		websocket: protocol == "websocket",
		buffers:   bufio.NewReadWriter(bufio.NewReader(client), bufio.NewWriter(client)),
		x:         &Exchange{pools: new(Pools)},
	}
	t.relay(context.Background())
}

func relayLikeCaddy(protocol string, client net.Conn, upstream halfCloser) {
	res := &http.Response{
		StatusCode: http.StatusSwitchingProtocols,
		Header:     http.Header{"Upgrade": {protocol}},
		Body:       upstream,
	}
	x := &Exchange{Attempts: new(Attempts)}
	x.runResponseHooks(res)

	upstream = res.Body.(halfCloser)
	defer upstream.Close()
	go func() {
		io.Copy(upstream, client)
		upstream.CloseWrite()
	}()
	io.Copy(client, upstream)
}

func TestOnlyHalfClosedWebSocketEndsWhenIdle(t *testing.T) {
	const (
		halfClose    = 5 * time.Minute
		lastPush     = halfClose + 20*time.Second
		upstreamEnds = time.Hour
	)
	relays := map[string]func(string, net.Conn, halfCloser){"tunnel": relayInTunnel, "proxy": relayLikeCaddy}
	lifetimes := map[string]time.Duration{"websocket": lastPush + 30*time.Second, "tcp": upstreamEnds}

	for name, relay := range relays {
		for protocol, want := range lifetimes {
			synctest.Test(t, func(t *testing.T) {
				upstream, conn := net.Pipe()
				time.AfterFunc(lastPush, func() { upstream.Write([]byte("news")) })
				time.AfterFunc(upstreamEnds, func() { upstream.Close() })

				began := time.Now()
				relay(protocol, silentClient{halfClosesAfter: halfClose}, deafConn{conn})
				if got := time.Since(began); got != want {
					t.Errorf("%s through the %s ended after %s, want %s", protocol, name, got, want)
				}
			})
		}
	}
}
