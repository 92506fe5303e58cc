package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"
)

// Options configure a port. All fields have defaults.
type Options struct {
	// Advertise is the address that other nodes dial, as host:port; raft sends it to them. Default: where the port
	// listens.
	Advertise string
	// Handler serves RPCs, and can call [From] to identify the sending node. Closing the port cancels the contexts of
	// running requests. Default: respond 404.
	Handler http.Handler
	// Logger returns the logger; it is called for every message. Default: no logging.
	Logger func() *zap.Logger
	// MaxRaft limits inbound raft connections. Default: 64.
	MaxRaft int
	// MaxRPC limits inbound RPC connections, each of which multiplexes many requests. Default: 512.
	MaxRPC int
	// MaxPerIP is how many connections one address may have, unfinished handshakes included.
	// Loopback addresses are exempt. Default: 32.
	MaxPerIP int
	// HandshakeTimeout is how long a handshake may take, on either side. Default: 5 s.
	HandshakeTimeout time.Duration
	// StallTimeout is how long a raft connection may stall in the middle of a message, or an RPC connection on a write.
	// Default: 30 s.
	StallTimeout time.Duration

	maxHandshakes  int  // concurrent inbound handshakes. Default: 256
	countsLoopback bool // makes MaxPerIP hold for loopback addresses, in tests
}

func (o Options) withDefaults() Options {
	if o.Handler == nil {
		o.Handler = http.NotFoundHandler()
	}
	if o.Logger == nil {
		nop := zap.NewNop()
		o.Logger = func() *zap.Logger { return nop }
	}

	o.MaxRaft = positiveOr(o.MaxRaft, 64)
	o.MaxRPC = positiveOr(o.MaxRPC, 512)
	o.MaxPerIP = positiveOr(o.MaxPerIP, 32)
	o.maxHandshakes = positiveOr(o.maxHandshakes, 256)
	o.HandshakeTimeout = positiveOr(o.HandshakeTimeout, 5*time.Second)
	o.StallTimeout = positiveOr(o.StallTimeout, 30*time.Second)
	return o
}

func positiveOr[T int | time.Duration](value, fallback T) T {
	if value > 0 {
		return value
	}
	return fallback
}

const (
	// keepAlive is the TCP keepalive idle time and probe interval.
	keepAlive = 10 * time.Second
	// closeWait is how long Close waits for handlers that ignore their context.
	closeWait = 10 * time.Second
	// acceptPause is the delay after a failed Accept, such as when file descriptors run out.
	acceptPause = 100 * time.Millisecond
)

// Port is a node's cluster port.
type Port struct {
	credentials  *Credentials
	options      Options
	listener     net.Listener
	server       *server
	client       *client
	rejectionLog rejectionLog

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu         sync.Mutex
	closed     bool
	conns      map[*conn]struct{} // all inbound and outbound connections
	perIP      map[netip.Addr]int
	handshakes int
	accepted   map[string]int // number of inbound connections, by protocol
	raftLayer  *streamLayer   // nil while raft is not running
}

// Listen opens the port. The credentials may change while it is open.
func Listen(address string, cred *Credentials, o Options) (*Port, error) {
	if err := cred.checkClusterNameAndServerID(); err != nil {
		return nil, fmt.Errorf("cluster port: %w", err)
	}

	config := net.ListenConfig{KeepAliveConfig: keepAliveConfig()}
	ctx, cancel := context.WithCancel(context.Background())
	listener, err := config.Listen(ctx, "tcp", address)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("option listen: %w", err)
	}

	p := &Port{
		credentials: cred,
		options:     o.withDefaults(),
		listener:    listener,
		ctx:         ctx,
		cancel:      cancel,
		conns:       map[*conn]struct{}{},
		perIP:       map[netip.Addr]int{},
		accepted:    map[string]int{},
	}
	p.server = newServer(p)
	p.client = newClient(p)
	p.wg.Go(p.acceptLoop)
	cred.setPortInUse(p, true) // so that p is notified when the credentials change
	return p, nil
}

func keepAliveConfig() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: keepAlive, Interval: keepAlive, Count: 3}
}

// Addr is where the port listens.
func (p *Port) Addr() net.Addr { return p.listener.Addr() }

// Client returns an HTTP client for requests to other nodes, with URLs of the form https://host:port/path. It
// multiplexes requests over one connection per peer, detects a dead peer within about five seconds, and follows no
// redirects. A request is limited only by its context. See also [NotSent].
func (p *Port) Client() *http.Client {
	return &http.Client{
		Transport:     p.client,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Close closes the port and all its connections. It waits up to ten seconds for handlers and returns an error if any
// are still running. It must not be called from a handler. Further calls do nothing.
func (p *Port) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	raftLayer := p.raftLayer
	p.mu.Unlock()

	p.credentials.setPortInUse(p, false)
	p.cancel()
	err := p.listener.Close()
	if raftLayer != nil {
		raftLayer.Close() //nolint:errcheck // never fails
	}
	p.client.close()
	p.server.close()
	all := func(*conn) bool { return true }
	p.closeConns(all)

	if !p.awaitHandlers() {
		return errors.Join(
			err,
			fmt.Errorf("cluster port: handlers are still running %v after it was closed", closeWait),
		)
	}
	return err
}

// awaitHandlers waits up to closeWait for the port's goroutines, and reports whether they have all ended.
func (p *Port) awaitHandlers() bool {
	done := make(chan struct{})
	go func() { // exits when the last handler returns
		p.wg.Wait()
		close(done)
	}()

	timer := time.NewTimer(closeWait)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// dropUntrustedConns closes the connections of peers that t no longer trusts. It also makes future RPCs dial new
// connections: the existing ones were authenticated with this node's previous certificate, and peers will close them
// once that certificate is no longer trusted.
func (p *Port) dropUntrustedConns(t *trust) {
	p.client.resetPool()
	p.closeConns(func(c *conn) bool {
		// Skip outbound RPC connections. p.client.resetPool has arranged to close them once their requests finish.
		outboundRPC := !c.countedAsAccepted && c.raftLayer == nil
		return c.established && !outboundRPC && !t.stillTrusts(c.peer)
	})
}

// closeConns closes the connections for which selected, which is called with p.mu held, returns true.
func (p *Port) closeConns(selected func(*conn) bool) {
	p.mu.Lock()
	var conns []*conn
	for c := range p.conns {
		if selected(c) {
			conns = append(conns, c)
		}
	}
	p.mu.Unlock()

	for _, c := range conns {
		c.Close() //nolint:errcheck // best effort
	}
}

// acceptLoop accepts connections until the port is closed, and runs each handshake in its own goroutine.
func (p *Port) acceptLoop() {
	for {
		raw, err := p.listener.Accept()
		if err != nil {
			if p.ctx.Err() != nil {
				return
			}
			// No particular connection is at fault, hence nil.
			p.logRejection(nil, &refusal{reason: reasonOther, text: "failed to accept a connection", err: err})
			select {
			case <-time.After(acceptPause):
			case <-p.ctx.Done():
				return
			}
			continue
		}

		c, err := p.admitForHandshake(raw)
		if err != nil {
			raw.Close() //nolint:errcheck // best effort
			p.logRejection(raw, err)
			continue
		}
		p.wg.Go(func() { p.handleInbound(c) })
	}
}

// admitForHandshake registers a new inbound connection before its handshake. It fails if the port is closed, too many
// handshakes are in progress, or the remote IP address has too many connections.
func (p *Port) admitForHandshake(raw net.Conn) (*conn, error) {
	c := &conn{port: p, raw: raw, Conn: raw}
	if from, err := netip.ParseAddrPort(raw.RemoteAddr().String()); err == nil {
		if ip := from.Addr().Unmap(); !ip.IsLoopback() || p.options.countsLoopback {
			c.ipCountedForLimit = ip
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return nil, net.ErrClosed
	case p.handshakes >= p.options.maxHandshakes:
		return nil, &refusal{
			reason: reasonLimit, text: fmt.Sprintf("%d other handshakes are in progress", p.handshakes),
		}
	case c.ipCountedForLimit.IsValid() && p.perIP[c.ipCountedForLimit] >= p.options.MaxPerIP:
		return nil, &refusal{
			reason: reasonLimit, text: fmt.Sprintf("it has %d connections already", p.options.MaxPerIP),
		}
	}

	p.handshakes++
	if c.ipCountedForLimit.IsValid() {
		p.perIP[c.ipCountedForLimit]++
	}
	c.handshaking = true
	p.conns[c] = struct{}{}
	return c, nil
}

// handleInbound performs the handshake and hands the connection to raft or the RPC server.
func (p *Port) handleInbound(c *conn) {
	err := p.serverHandshake(c)
	if err == nil {
		return
	}
	c.Close() //nolint:errcheck // best effort
	if p.ctx.Err() == nil {
		p.logRejection(c.raw, err)
	}
}

// serverHandshake performs the TLS handshake of an inbound connection, sends the status byte, and delivers the
// connection to raft or the RPC server.
func (p *Port) serverHandshake(c *conn) error {
	// The peer's certificate must allow client authentication. The handshake stores the peer's identity in c.peer.
	config, err := p.credentials.tlsConfig(usageClientAuth, []string{RaftProtocol, RPCProtocol}, &c.peer)
	if err != nil {
		return &refusal{reason: reasonOther, text: "this node is not in a cluster yet: " + err.Error(), err: err}
	}

	ctx, cancel := context.WithTimeout(p.ctx, p.options.HandshakeTimeout)
	defer cancel()
	tlsConn := tls.Server(c.raw, config)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return explainInboundError(err)
	}

	c.Conn = tlsConn
	c.protocol = tlsConn.ConnectionState().NegotiatedProtocol
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return explainInboundError(err)
	}

	// The status byte is sent after a rejection too, so that the client learns the reason.
	status, deliver, err := p.registerAccepted(c)
	if _, writeErr := c.Write([]byte{byte(status)}); writeErr != nil && err == nil {
		return explainInboundError(writeErr)
	}
	if err != nil {
		return err
	}

	// The credentials may have changed during the handshake, so check the peer again.
	if !p.credentials.stillTrusts(c.peer) {
		return untrustedError()
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return explainInboundError(err)
	}

	if !deliver(c) {
		return net.ErrClosed
	}
	return nil
}

// handshakeStatus is the status byte that the server sends after the handshake. In TLS 1.3, the client finishes its
// handshake before the server verifies the client's certificate, so the client waits for this byte to learn that it was
// accepted.
type handshakeStatus byte

const (
	statusAccepted  handshakeStatus = 'W' // accepted
	statusFull      handshakeStatus = 'F' // there are too many connections for this protocol
	statusNotServed handshakeStatus = 'A' // this protocol is not being served
)

// registerAccepted registers an inbound connection whose handshake has succeeded, unless that would exceed MaxRaft or
// MaxRPC. It returns the status byte to send to the client, and a function that hands the connection to raft or the RPC
// server.
func (p *Port) registerAccepted(c *conn) (handshakeStatus, func(net.Conn) bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return statusNotServed, nil, net.ErrClosed
	}

	limit := p.options.MaxRPC
	deliver := p.server.listener.deliver
	if c.protocol == RaftProtocol {
		if p.raftLayer == nil {
			return statusNotServed, nil, &refusal{reason: reasonOther, text: "raft is not running on this node"}
		}
		c.raftLayer = p.raftLayer
		limit = p.options.MaxRaft
		deliver = func(c net.Conn) bool { return p.deliverRaft(c.(*conn)) }
	}

	if p.accepted[c.protocol] >= limit {
		return statusFull, nil, &refusal{
			reason: reasonLimit, text: fmt.Sprintf("there are %d connections for %s already", limit, c.protocol),
		}
	}

	p.endHandshake(c)
	p.accepted[c.protocol]++
	c.countedAsAccepted = true
	c.established = true
	return statusAccepted, deliver, nil
}

func (p *Port) deliverRaft(c *conn) bool {
	const inbound = true
	return c.raftLayer.chanListener.deliver(newStallConn(c, p.options.StallTimeout, inbound))
}

// endHandshake removes c from the count of handshakes in progress. The caller holds p.mu.
func (p *Port) endHandshake(c *conn) {
	if c.handshaking {
		c.handshaking = false
		p.handshakes--
	}
}

// untrack stops tracking c and removes it from all connection counts.
func (p *Port) untrack(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.conns[c]; !ok {
		return
	}

	delete(p.conns, c)
	p.endHandshake(c)
	if c.countedAsAccepted {
		p.accepted[c.protocol]--
	}
	if c.ipCountedForLimit.IsValid() {
		p.perIP[c.ipCountedForLimit]--
		if p.perIP[c.ipCountedForLimit] == 0 {
			delete(p.perIP, c.ipCountedForLimit)
		}
	}
}
