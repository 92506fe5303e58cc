package peer

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
)

// client sends RPCs to the cluster ports of other nodes. It keeps one connection per address.
type client struct {
	port *Port
	http *http.Transport // used only to create connections, which are pooled in conns

	mu    sync.Mutex
	conns map[string]*pooledConn // by address
}

// pooledConn is a connection to one address. The dial may still be in progress.
type pooledConn struct {
	ready chan struct{} // closed when conn and err are set
	conn  *http.ClientConn
	err   error
}

// closed reports whether the dial has failed, or the connection has been closed since.
func (pc *pooledConn) closed() bool {
	select {
	case <-pc.ready:
		return pc.err != nil || pc.conn.Err() != nil
	default:
		return false
	}
}

func newClient(p *Port) *client {
	c := &client{port: p, conns: map[string]*pooledConn{}}
	c.http = &http.Transport{
		Protocols:       onlyHTTP2(),
		HTTP2:           http2Config(p.options.StallTimeout),
		IdleConnTimeout: clientIdleTimeout,
		// Bodies are small or already compressed.
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeader,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.dial(ctx, address, RPCProtocol, nil) // nil: it belongs to no raft layer
		},
	}
	return c
}

// RoundTrip implements http.RoundTripper.
func (c *client) RoundTrip(r *http.Request) (*http.Response, error) {
	pooled, err := c.reserveStream(r.Context(), r.URL.Host)
	if err != nil {
		if r.Body != nil {
			r.Body.Close() //nolint:errcheck // best effort
		}
		return nil, err
	}

	var wroteHeaders atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaders: func() { wroteHeaders.Store(true) }}
	res, err := pooled.conn.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	// If no headers were written, the request was not sent, so return an *Error for [NotSent] to recognize. Exclude
	// canceled requests: for those, RoundTrip can return while another goroutine is still writing the headers.
	if err != nil && !wroteHeaders.Load() && r.Context().Err() == nil {
		c.removeFromPool(r.URL.Host, pooled)
		err = &Error{Address: r.URL.Host, Err: err}
	}
	return res, err
}

// initialMaxStreams is the number of concurrent requests that any connection allows, even before the peer's SETTINGS
// arrive.
const initialMaxStreams = 100

// reserveStream returns the connection to address, dialing if necessary, and reserves an HTTP/2 stream on it. If all
// streams are in use, it returns the connection without a reservation, and the request waits for a stream. Errors have
// the type *Error.
func (c *client) reserveStream(ctx context.Context, address string) (*pooledConn, error) {
	for {
		pooled := c.connTo(address)
		select {
		case <-pooled.ready:
		case <-ctx.Done():
			return nil, &Error{Address: address, Err: context.Cause(ctx)}
		}

		if pooled.err != nil {
			return nil, pooled.err
		}
		// Reserve fails both if the connection is merely busy and if it is going away. Only a busy one is still usable.
		isReserved := pooled.conn.Reserve() == nil
		if isReserved || (pooled.conn.Err() == nil && pooled.conn.InFlight() >= initialMaxStreams) {
			return pooled, nil
		}
		c.removeFromPool(address, pooled) // the connection is closed, or will close after its last request
	}
}

// connTo returns the pooled connection to address. If there is none, it adds one and dials in the background.
func (c *client) connTo(address string) *pooledConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if pooled := c.conns[address]; pooled != nil {
		return pooled
	}

	// Drop the closed connections to other addresses here. No request would ever notice that the connection to a
	// departed node has closed, and its buffers are large.
	maps.DeleteFunc(c.conns, func(_ string, other *pooledConn) bool { return other.closed() })

	pooled := &pooledConn{ready: make(chan struct{})}
	if !c.port.startGoroutine(func() { c.open(address, pooled) }) {
		pooled.err = &Error{Address: address, Err: net.ErrClosed}
		close(pooled.ready)
		return pooled
	}
	c.conns[address] = pooled
	return pooled
}

// open dials address, stores the result in pooled, and wakes the requests that are waiting for it.
func (c *client) open(address string, pooled *pooledConn) {
	pooled.conn, pooled.err = c.http.NewClientConn(c.port.ctx, "http", address)
	if pooled.err != nil {
		if _, ok := errors.AsType[*Error](pooled.err); !ok {
			pooled.err = &Error{Address: address, Err: pooled.err}
		}
		c.removeFromPool(address, pooled)
	}
	close(pooled.ready)
}

// removeFromPool removes pooled from the pool, unless a newer connection has replaced it. It does not close the
// connection.
func (c *client) removeFromPool(address string, pooled *pooledConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conns[address] == pooled {
		delete(c.conns, address)
	}
}

// resetPool empties the connection pool, so that later requests dial again with the current credentials. Each old
// connection closes once its requests have finished.
func (c *client) resetPool() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for address, pooled := range c.conns {
		delete(c.conns, address)
		select {
		case <-pooled.ready:
			if pooled.conn != nil {
				pooled.conn.SetStateHook(closeIfIdle)
				closeIfIdle(pooled.conn)
			}
		default: // the dial is still in progress; the idle timeout closes this connection later
		}
	}
}

func closeIfIdle(conn *http.ClientConn) {
	if conn.InFlight() == 0 {
		conn.Close() //nolint:errcheck // best effort
	}
}

// close closes all connections. The port must already be marked closed.
func (c *client) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, pooled := range c.conns {
		select {
		case <-pooled.ready:
			if pooled.conn != nil {
				pooled.conn.Close() //nolint:errcheck // best effort
			}
		default: // the dial is still in progress; Port.Close aborts it by canceling the port's context
		}
	}
	clear(c.conns)
}

// startGoroutine runs a goroutine that Close waits for. It returns false if the port is closed.
func (p *Port) startGoroutine(run func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.wg.Go(run)
	return true
}
