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

	port              *Port
	raw               net.Conn
	peer              verifiedPeer
	protocol          string
	raftLayer         *streamLayer // nil for RPC connections
	ipCountedForLimit netip.Addr   // the address that counts toward MaxPerIP, or zero
	handshaking       bool         // counted in port.handshakes; guarded by port.mu
	countedAsAccepted bool         // counted in port.accepted; guarded by port.mu
	established       bool         // the handshake is done, so peer is set; guarded by port.mu
	once              sync.Once
}

// Close closes the TCP connection directly. Closing the TLS connection would send close_notify, which blocks for
// seconds if the peer is not reading.
func (c *conn) Close() error {
	var err error
	c.once.Do(func() {
		c.port.untrack(c)
		err = c.raw.Close()
	})
	return err
}

// stallConn is a raft connection that times out if it stalls in the middle of a message. Raft's own deadlines are not
// enough: it sets them only on the sending side, and for a snapshot the deadline is practically infinite.
type stallConn struct {
	*conn
	stall   time.Duration
	inbound bool // true for an inbound connection, on which this node receives raft requests

	mu            sync.Mutex
	writeDeadline time.Time // the write deadline set by raft
	midRequest    bool      // a request is partly read; used only by the serving goroutine
}

func newStallConn(c *conn, stall time.Duration, inbound bool) *stallConn {
	return &stallConn{conn: c, stall: stall, inbound: inbound}
}

// Read implements net.Conn. On an inbound connection, it waits indefinitely for a request to begin, but at most s.stall
// for each further read. Raft handles one request at a time, so the next Write marks the end of the request. On an
// outbound connection, only raft's own deadline applies.
func (s *stallConn) Read(b []byte) (int, error) {
	if s.inbound {
		s.mu.Lock()
		midRequest := s.midRequest
		s.midRequest = true
		s.mu.Unlock()

		var deadline time.Time
		if midRequest {
			deadline = time.Now().Add(s.stall)
		}
		if err := s.conn.SetReadDeadline(deadline); err != nil {
			return 0, closedAsEOF(err)
		}
	}

	n, err := s.conn.Read(b)
	return n, closedAsEOF(err)
}

// Write implements net.Conn. It times out after s.stall, or at the deadline that raft has set if that is sooner.
func (s *stallConn) Write(b []byte) (int, error) {
	s.mu.Lock()
	s.midRequest = false
	deadline := time.Now().Add(s.stall)
	if !s.writeDeadline.IsZero() && s.writeDeadline.Before(deadline) {
		deadline = s.writeDeadline
	}
	s.mu.Unlock()

	if err := s.conn.SetWriteDeadline(deadline); err != nil {
		return 0, err
	}
	return s.conn.Write(b)
}

// SetDeadline implements net.Conn.
func (s *stallConn) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

// SetWriteDeadline implements net.Conn.
func (s *stallConn) SetWriteDeadline(t time.Time) error {
	s.mu.Lock()
	s.writeDeadline = t
	s.mu.Unlock()
	return s.conn.SetWriteDeadline(t)
}

// closedAsEOF maps net.ErrClosed, which raft would log, to io.EOF.
func closedAsEOF(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return io.EOF
	}
	return err
}

// chanListener is a net.Listener that accepts the connections passed to its deliver method.
type chanListener struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newChanListener(addr net.Addr) *chanListener {
	return &chanListener{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// deliver passes c to Accept. It returns false if the listener is closed.
func (l *chanListener) deliver(c net.Conn) bool {
	select {
	case l.conns <- c:
		return true
	case <-l.done:
		return false
	}
}

// Accept implements net.Listener.
func (l *chanListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (l *chanListener) Addr() net.Addr { return l.addr }

// Close implements net.Listener.
func (l *chanListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}
