package websocket

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// filteredConn is a hijacked connection as the relay sees it. Embedding the interface hides ReadFrom and WriteTo, which
// would pass the filter by.
type filteredConn struct {
	net.Conn
	filter *wsfilter.Conn
}

// Read implements [net.Conn].
func (c *filteredConn) Read(p []byte) (int, error) { return c.filter.Read(p) }

// Write implements [net.Conn].
func (c *filteredConn) Write(p []byte) (int, error) { return c.filter.Write(p) }

// Close implements [net.Conn].
func (c *filteredConn) Close() error { return c.filter.Close() }

// CloseWrite passes the upstream's half-close on. After an error, relays close the connection.
func (c *filteredConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// GoAway sends the close frame of a shutdown, which Write might take for a part of the upstream's current frame.
func (c *filteredConn) GoAway() {
	if earlierStep, ok := c.Conn.(*filteredConn); ok { // its Write would wait for a running hook
		earlierStep.GoAway()
		return
	}
	c.filter.BeginClose(wsfilter.Close{Code: ws.StatusGoingAway})
}

// filteredBody is the body of an extended CONNECT as the relay sees it.
type filteredBody struct{ session *session }

// Read implements [io.Reader].
func (b filteredBody) Read(p []byte) (int, error) {
	if filter := b.session.filter.Load(); filter != nil {
		return filter.Read(p)
	}
	return 0, errNotOpen
}

// Close implements [io.Closer].
func (b filteredBody) Close() error {
	if filter := b.session.filter.Load(); filter != nil {
		return filter.Close()
	}
	return nil
}

// lastWriteTime is how long closing a stream waits for a write in progress.
const lastWriteTime = time.Second

// stream is the client's end of an extended CONNECT. Once it is closed, it does not touch the response writer, which is
// invalid after the handler has returned.
type stream struct {
	body io.ReadCloser
	w    http.ResponseWriter

	closeOnce sync.Once
	mu        sync.Mutex // held while writing
	closed    bool
}

// Read implements [io.Reader].
func (s *stream) Read(p []byte) (int, error) { return s.body.Read(p) }

// Write implements [io.Writer].
func (s *stream) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, net.ErrClosed
	}

	n, err := s.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(s.w).Flush()
}

// Close implements [io.Closer].
func (s *stream) Close() (err error) {
	s.closeOnce.Do(func() {
		err = s.body.Close()

		isIdle := s.mu.TryLock()
		if !isIdle {
			err = errors.Join(err, httpwriter.ServerController(s.w).SetWriteDeadline(time.Now().Add(lastWriteTime)))
			s.mu.Lock()
		}
		defer s.mu.Unlock()
		s.closed = true
	})
	return err
}
