package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"
)

// dial connects to another node's cluster port. raftLayer is the raft stream layer that owns the connection, or nil for
// RPC. Errors have the type *Error.
func (p *Port) dial(ctx context.Context, address, protocol string, raftLayer *streamLayer) (*conn, error) {
	c, err := p.connect(ctx, address, protocol, raftLayer)
	if err != nil {
		return nil, &Error{Address: address, Err: err}
	}
	return c, nil
}

// connect does the work of [Port.dial]: it opens a TCP connection, and authenticates the peer in a TLS handshake.
func (p *Port) connect(ctx context.Context, address, protocol string, raftLayer *streamLayer) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.options.HandshakeTimeout)
	defer cancel()

	c := &conn{port: p, protocol: protocol, raftLayer: raftLayer}
	// The peer's certificate must be valid for a server. The handshake stores the peer's identity in c.peer.
	config, err := p.credentials.tlsConfig(usageServerAuth, []string{protocol}, &c.peer)
	if err != nil {
		return nil, err
	}

	dialer := net.Dialer{KeepAliveConfig: keepAliveConfig()}
	if c.raw, err = dialer.DialContext(ctx, "tcp", address); err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err // the wrapper only repeats the address
		}
		return nil, err
	}

	tlsConn := tls.Client(c.raw, config)
	c.Conn = tlsConn
	if !p.trackDialed(c) {
		c.raw.Close() //nolint:errcheck // best effort
		return nil, net.ErrClosed
	}

	if err := c.clientHandshake(ctx, tlsConn); err != nil {
		c.Close() //nolint:errcheck // already failing
		return nil, explainOutboundError(err)
	}

	// The credentials may have changed during the handshake, so check the peer again.
	p.mu.Lock()
	c.established = true
	p.mu.Unlock()
	if !p.credentials.stillTrusts(c.peer) {
		c.Close() //nolint:errcheck // already failing
		return nil, untrustedError()
	}
	return c, nil
}

// clientHandshake performs the client's side of the TLS handshake, then reads the status byte with which the server
// accepts or rejects the connection.
func (c *conn) clientHandshake(ctx context.Context, tlsConn *tls.Conn) error {
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return err
	}

	stopAfterFunc := context.AfterFunc(ctx, func() {
		c.raw.SetDeadline(time.Now()) //nolint:errcheck // fails only if closed
	})
	defer stopAfterFunc()
	var status [1]byte
	if _, err := c.Read(status[:]); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		return err
	}

	if err := handshakeStatus(status[0]).asError(c.protocol); err != nil {
		return err
	}
	if !stopAfterFunc() { // ctx has ended, and has set a deadline that makes c unusable
		return context.Cause(ctx)
	}
	return nil
}

// asError returns why the server has refused a connection for protocol, or nil if it has accepted it.
func (s handshakeStatus) asError(protocol string) error {
	switch s {
	case statusAccepted:
		return nil
	case statusFull:
		return &refusal{reason: reasonLimit, text: "it has too many connections for " + protocol}
	case statusNotServed:
		return &refusal{reason: reasonOther, text: "it accepts no connections for " + protocol + " at the moment"}
	default:
		text := fmt.Sprintf("it responded to the handshake with %q, so it runs another version of DGate", byte(s))
		return &refusal{reason: reasonProtocol, text: text}
	}
}

// trackDialed registers a dialed connection. It returns false if its port or raft layer is closed.
func (p *Port) trackDialed(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || (c.raftLayer != nil && c.raftLayer != p.raftLayer) {
		return false
	}
	p.conns[c] = struct{}{}
	return true
}
