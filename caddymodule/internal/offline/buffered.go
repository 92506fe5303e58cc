package offline

import (
	"net"
	"sync"
	"time"
)

// bufferedConn wraps one end of a [net.Pipe] with a write buffer. A write to a plain pipe blocks until the other end
// reads it. With the buffer it returns at once, as on a socket, so the client's write does not depend on when the
// server reads the request and responds.
type bufferedConn struct {
	net.Conn

	mu      sync.Mutex
	changed *sync.Cond // signaled when data is added or the connection is closed
	pending []byte
	closed  bool
	err     error // the first error from writing to the pipe
}

func newBufferedConn(c net.Conn) *bufferedConn {
	b := &bufferedConn{Conn: c}
	b.changed = sync.NewCond(&b.mu)
	go b.send()
	return b
}

// Write implements [net.Conn].
func (b *bufferedConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return 0, net.ErrClosed
	case b.err != nil:
		return 0, b.err
	}

	b.pending = append(b.pending, p...)
	b.changed.Signal()
	return len(p), nil
}

// send copies buffered data to the pipe until the connection is closed and the buffer is drained.
func (b *bufferedConn) send() {
	defer b.Conn.Close() //nolint:errcheck // it cannot fail
	for {
		b.mu.Lock()
		for len(b.pending) == 0 && !b.closed {
			b.changed.Wait()
		}
		data := b.pending
		b.pending = nil
		b.mu.Unlock()

		if len(data) == 0 { // the connection is closed, and everything has been sent
			return
		}
		if _, err := b.Conn.Write(data); err != nil {
			b.mu.Lock()
			b.err = err
			b.mu.Unlock()
			return
		}
	}
}

// Close implements [net.Conn].
func (b *bufferedConn) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.changed.Signal()
	// A deadline in the past ends a blocked Read. The pipe itself is closed by send, once the buffer is drained.
	b.SetReadDeadline(time.Unix(1, 0)) //nolint:errcheck // it fails if the other end is closed
	return nil
}

// SetWriteDeadline implements [net.Conn]. Writes do not wait.
func (b *bufferedConn) SetWriteDeadline(time.Time) error { return nil }

// SetDeadline implements [net.Conn].
func (b *bufferedConn) SetDeadline(t time.Time) error { return b.SetReadDeadline(t) }
