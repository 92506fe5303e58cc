package upstream

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

// halfClosedTimeout is how long a WebSocket may be idle once its client has stopped sending. A client that has left
// looks the same as one that still waits for data, and an upstream that does not read never notices either. Other
// protocols have no limit, because they may half-close and then wait for a result.
const halfClosedTimeout = 30 * time.Second

// idleTimer ends a half-closed WebSocket. It does nothing until it is started, and is safe for concurrent use.
type idleTimer struct{ timer atomic.Pointer[time.Timer] }

func (t *idleTimer) start(end func()) { t.timer.Store(time.AfterFunc(halfClosedTimeout, end)) }

func (t *idleTimer) noteActivity() {
	if timer := t.timer.Load(); timer != nil {
		timer.Reset(halfClosedTimeout)
	}
}

func (t *idleTimer) stop() {
	if timer := t.timer.Swap(nil); timer != nil {
		timer.Stop()
	}
}

// activityWriter reports each write to an idleTimer.
type activityWriter struct {
	to   io.Writer
	idle *idleTimer
}

// Write implements [io.Writer].
func (w *activityWriter) Write(p []byte) (int, error) {
	w.idle.noteActivity()
	return w.to.Write(p)
}

// limitHalfClosedWebSocket applies halfClosedTimeout to a WebSocket that Caddy's proxy relays in place of a [tunnel].
// It leaves other responses alone.
func limitHalfClosedWebSocket(res *http.Response) {
	if res.StatusCode != http.StatusSwitchingProtocols || !strings.EqualFold(res.Header.Get("Upgrade"), "websocket") {
		return
	}
	if conn, ok := res.Body.(halfCloser); ok {
		res.Body = &proxiedWebSocket{halfCloser: conn}
	}
}

type halfCloser interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// proxiedWebSocket is a connection to an upstream that closes itself when it is half-closed and idle.
type proxiedWebSocket struct {
	halfCloser
	idle idleTimer
}

// Read implements [io.Reader].
func (c *proxiedWebSocket) Read(p []byte) (int, error) {
	n, err := c.halfCloser.Read(p)
	c.idle.noteActivity()
	return n, err
}

// CloseWrite is what the proxy calls when the client has stopped sending.
func (c *proxiedWebSocket) CloseWrite() error {
	c.idle.start(func() { _ = c.Close() }) // the proxy's pending read then fails, and it closes the client's side
	return c.halfCloser.CloseWrite()
}

// Close implements [io.Closer].
func (c *proxiedWebSocket) Close() error {
	c.idle.stop()
	return c.halfCloser.Close()
}
