package upstream

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/localaddr"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/tcpbuf"
)

// tunnel is an upgraded connection, such as a WebSocket. It is the response writer of the [Forwarder], which returns
// after the handshake. The tunnel then copies in both directions, with little memory while the connection is idle.
type tunnel struct {
	http.ResponseWriter
	x *Exchange

	client    net.Conn
	buffers   *bufio.ReadWriter // of client, for the handshake
	upstream  io.ReadWriteCloser
	begun     atomic.Bool // the handshake is over, and the tunnel owns both connections
	websocket bool
	idle      idleTimer // runs once the client of a WebSocket has stopped sending
}

// errTunnel makes the forwarder return.
var errTunnel = errors.New("connection hijacked by the gateway")

// mayUpgrade reports whether a request may become a tunnel. A service's own proxy handles its upgrades itself.
func (x *Exchange) mayUpgrade(r *http.Request) bool {
	return r.ProtoMajor == 1 && r.Header["Upgrade"] != nil && x.ProxiedService() == nil
}

// tunnelForwarder is the [Forwarder] of an exchange that may upgrade.
type tunnelForwarder struct {
	Forwarder
	x *Exchange
}

// Forward implements [Forwarder]. It returns when the tunnel has ended, if there is one.
func (f tunnelForwarder) Forward(w http.ResponseWriter, r *http.Request) error {
	t := &tunnel{ResponseWriter: w, x: f.x, websocket: strings.EqualFold(r.Header.Get("Upgrade"), "websocket")}
	f.x.tunnel = t
	err := runOnOtherStack(func() error { return f.Forwarder.Forward(t, r) })

	if t.begun.Load() {
		t.relay(r.Context())
	}
	return err
}

// runOnOtherStack runs f on another goroutine and waits for it, so that the caller's stack, which lives as long as the
// tunnel, does not grow with it. A panic of f is passed on.
func runOnOtherStack(f func() error) (err error) {
	var panicked any
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { panicked = recover() }()
		err = f()
	}()

	<-done
	if panicked != nil {
		panic(panicked)
	}
	return err
}

// Unwrap is for [http.ResponseController].
func (t *tunnel) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// Hijack implements [http.Hijacker].
func (t *tunnel) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(t.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	t.client = conn
	t.buffers = buffered
	return &clientEnd{conn, t}, buffered, nil
}

// takeUpgradedConn keeps the connection to the upstream from a 101 response, and gives the forwarder an upstreamEnd in
// its place.
func (t *tunnel) takeUpgradedConn(res *http.Response) {
	if body, ok := res.Body.(io.ReadWriteCloser); ok && res.StatusCode == http.StatusSwitchingProtocols {
		t.upstream = body
		res.Body = &upstreamEnd{body, t}
	}
}

// relay copies in both directions, until both have ended or one has failed.
func (t *tunnel) relay(ctx context.Context) {
	defer t.close()
	defer t.idle.stop()
	open, remove := t.x.pools.tunnels.add(t)
	defer remove()
	defer context.AfterFunc(ctx, t.close)()

	// The buffers are emptied to free their memory, because net/http keeps them until the tunnel ends.
	*t.buffers.Reader = bufio.Reader{}
	*t.buffers.Writer = bufio.Writer{}

	if open > tcpbuf.MaxUnlimited {
		t.limitSocketBuffers()
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		err := copyUntilEOF(t.upstream, t.client)
		if t.websocket {
			t.idle.start(t.close)
		}
		t.endDirection(t.upstream, err)
	}()
	t.endDirection(t.client, t.copyToClient())
	<-done
}

// limitSocketBuffers bounds what the kernel holds on the upstream's side if either peer stops reading.
func (t *tunnel) limitSocketBuffers() {
	socket := localaddr.Socket(t.x.Conn)
	if window := memory.Process.Window(); socket != nil && window < memory.MaxWindow {
		tcpbuf.LimitBoth(socket, window)
	}
}

// copyToClient copies from the upstream to the client. If the upstream's connection is plain TCP, it switches to
// reading that directly, which needs no buffer while the connection is idle.
func (t *tunnel) copyToClient() error {
	client := &activityWriter{to: t.client, idle: &t.idle}
	conn, ok := t.x.Conn.(*net.TCPConn)
	if !ok {
		return copyWithSmallBuffer(client, t.upstream)
	}

	// First drain the bytes that the transport has buffered with the response headers. A deadline in the past stops the
	// copy as soon as it reaches the connection itself.
	if err := conn.SetReadDeadline(time.Unix(1, 0)); err != nil {
		return err
	}
	if err := copyWithSmallBuffer(client, t.upstream); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}

	if err := conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	return copyUntilEOF(client, conn)
}

// endDirection half-closes one side after the other has finished sending. It closes both sides if copying has failed
// with copyErr, or if the side cannot be half-closed.
func (t *tunnel) endDirection(side any, copyErr error) {
	half, canHalfClose := side.(interface{ CloseWrite() error })
	if copyErr != nil || !canHalfClose || half.CloseWrite() != nil {
		t.close()
	}
}

func (t *tunnel) close() {
	t.client.Close()   //nolint:errcheck // the tunnel has ended
	t.upstream.Close() //nolint:errcheck // as above
}

// clientEnd and upstreamEnd wrap the connections for the forwarder. When it starts to copy between them, it gets
// errTunnel, and can no longer close them.
type (
	clientEnd struct {
		net.Conn
		t *tunnel
	}
	upstreamEnd struct {
		io.ReadWriteCloser
		t *tunnel
	}
)

// WriteTo implements [io.WriterTo].
func (c *clientEnd) WriteTo(io.Writer) (int64, error) { return 0, c.t.begin() }

// ReadFrom implements [io.ReaderFrom].
func (c *clientEnd) ReadFrom(io.Reader) (int64, error) { return 0, c.t.begin() }

// begin takes the connections over from the forwarder, and returns the error that makes it stop copying.
func (t *tunnel) begin() error {
	t.begun.Store(true)
	return errTunnel
}

// Close implements [net.Conn].
func (c *clientEnd) Close() error { return c.t.closeUnlessBegun(c.Conn) }

// Close implements [io.Closer].
func (u *upstreamEnd) Close() error { return u.t.closeUnlessBegun(u.ReadWriteCloser) }

func (t *tunnel) closeUnlessBegun(c io.Closer) error {
	if t.begun.Load() {
		return nil
	}
	return c.Close()
}

var (
	_ http.Hijacker = (*tunnel)(nil)
	_ io.WriterTo   = (*clientEnd)(nil)
	_ io.ReaderFrom = (*clientEnd)(nil)
)
