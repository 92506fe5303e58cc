package peer

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"
)

// conn is a connection tracked by its Port. It embeds net.Conn rather than *tls.Conn, so that net/http does not
// recognize it as TLS. Otherwise net/http would use HTTP/2 only with the ALPN protocol "h2", and not with
// [RPCProtocol].
type conn struct {
	net.Conn // the TLS connection once the handshake is done

	port        *Port
	raw         net.Conn
	peer        verified
	protocol    string
	layer       *layer // nil for RPC connections
	from        netip.Addr
	handshaking bool // counted in port.handshakes; guarded by port.mu
	counted     bool // counted in port.accepted; guarded by port.mu
	settled     bool // the handshake is done, so peer is set; guarded by port.mu
	once        sync.Once
}

// Close closes the TCP connection directly. Closing the TLS connection would send close_notify, which blocks for
// seconds if the peer is not reading.
func (c *conn) Close() error {
	var err error
	c.once.Do(func() {
		c.port.forget(c)
		err = c.raw.Close()
	})
	return err
}

// steady is a raft connection that times out if it stalls in the middle of a message. Raft's own deadlines are not
// enough: it sets them only on the sending side, and for a snapshot the deadline is practically infinite.
type steady struct {
	*conn
	stall time.Duration
	serve bool // true for an inbound connection, on which this node receives raft requests

	mu      sync.Mutex
	write   time.Time // the write deadline set by raft
	partial bool      // a request is partly read; used only by the serving goroutine
}

func newSteady(c *conn, stall time.Duration, serve bool) *steady {
	return &steady{conn: c, stall: stall, serve: serve}
}

// Read implements net.Conn. On an inbound connection, it waits indefinitely for a request to begin, but at most s.stall
// for each further read. Raft handles one request at a time, so the next Write marks the end of the request. On an
// outbound connection, only raft's own deadline applies.
func (s *steady) Read(b []byte) (int, error) {
	if s.serve {
		s.mu.Lock()
		partial := s.partial
		s.partial = true
		s.mu.Unlock()
		var deadline time.Time
		if partial {
			deadline = time.Now().Add(s.stall)
		}
		if err := s.conn.SetReadDeadline(deadline); err != nil {
			return 0, ended(err)
		}
	}
	n, err := s.conn.Read(b)
	return n, ended(err)
}

// Write implements net.Conn. It times out after s.stall, or at the deadline that raft has set if that is sooner.
func (s *steady) Write(b []byte) (int, error) {
	s.mu.Lock()
	s.partial = false
	deadline := time.Now().Add(s.stall)
	if !s.write.IsZero() && s.write.Before(deadline) {
		deadline = s.write
	}
	s.mu.Unlock()
	if err := s.conn.SetWriteDeadline(deadline); err != nil {
		return 0, err
	}
	return s.conn.Write(b)
}

// SetDeadline implements net.Conn.
func (s *steady) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

// SetWriteDeadline implements net.Conn.
func (s *steady) SetWriteDeadline(t time.Time) error {
	s.mu.Lock()
	s.write = t
	s.mu.Unlock()
	return s.conn.SetWriteDeadline(t)
}

// ended maps net.ErrClosed, which raft would log, to io.EOF.
func ended(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return io.EOF
	}
	return err
}

// feed is a net.Listener that accepts the connections passed to its deliver method.
type feed struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newFeed(addr net.Addr) *feed {
	return &feed{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// deliver passes c to Accept. It returns false if the feed is closed.
func (f *feed) deliver(c net.Conn) bool {
	select {
	case f.conns <- c:
		return true
	case <-f.done:
		return false
	}
}

// Accept implements net.Listener.
func (f *feed) Accept() (net.Conn, error) {
	select {
	case c := <-f.conns:
		return c, nil
	case <-f.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (f *feed) Addr() net.Addr { return f.addr }

// Close implements net.Listener.
func (f *feed) Close() error {
	f.once.Do(func() { close(f.done) })
	return nil
}
