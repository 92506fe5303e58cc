package peer

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// streamLayer implements raft.StreamLayer on a Port.
type streamLayer struct {
	*chanListener
	port   *Port
	ctx    context.Context // canceled by Close, to abort dials in progress
	cancel context.CancelFunc
}

// advertisedAddr is the address that peers dial.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }

// Raft opens the stream layer for a raft.NetworkTransport. While no layer is open, the port rejects raft connections.
// Each call opens a new layer and closes the previous layer. Closing a layer closes all its inbound and outbound
// connections, because raft's transport does not.
func (p *Port) Raft() raft.StreamLayer {
	var addr net.Addr = advertisedAddr(p.options.Advertise)
	if p.options.Advertise == "" {
		addr = p.Addr()
	}

	ctx, cancel := context.WithCancel(p.ctx)
	layer := &streamLayer{chanListener: newChanListener(addr), port: p, ctx: ctx, cancel: cancel}

	p.mu.Lock()
	previous := p.raftLayer
	closed := p.closed
	if !closed {
		p.raftLayer = layer
	}
	p.mu.Unlock()

	if previous != nil {
		previous.Close() //nolint:errcheck // never fails
	}
	if closed {
		layer.Close() //nolint:errcheck // never fails
	}
	return layer
}

// Dial implements raft.StreamLayer.
func (l *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 {
		timeout = l.port.options.HandshakeTimeout
	}

	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	c, err := l.port.dial(ctx, string(address), RaftProtocol, l)
	if err != nil {
		return nil, err
	}
	const inbound = false
	return newStallConn(c, l.port.options.StallTimeout, inbound), nil
}

// Close implements net.Listener.
func (l *streamLayer) Close() error {
	l.cancel()
	l.chanListener.Close() //nolint:errcheck // never fails

	l.port.mu.Lock()
	if l.port.raftLayer == l {
		l.port.raftLayer = nil
	}
	l.port.mu.Unlock()
	l.port.closeConns(func(c *conn) bool { return c.raftLayer == l })
	return nil
}
