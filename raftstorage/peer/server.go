package peer

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Per-connection HTTP/2 limits. Pings detect a dead peer within five seconds. streamWindow is smaller than connWindow,
// so that a stalled snapshot stream cannot use up the connection's flow-control window and block the other streams.
const (
	maxStreams        = 1000
	maxHeader         = 64 << 10
	maxFrame          = 256 << 10
	streamWindow      = 1 << 20
	connWindow        = 4<<20 - 1 // the maximum that net/http accepts
	pingAfter         = 3 * time.Second
	pingTimeout       = 2 * time.Second
	serverIdleTimeout = 5 * time.Minute
	// clientIdleTimeout is below serverIdleTimeout, so that the server never closes a connection as a request starts.
	clientIdleTimeout = 2 * time.Minute
)

func http2Config(stall time.Duration) *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              maxFrame,
		MaxReceiveBufferPerConnection: connWindow,
		MaxReceiveBufferPerStream:     streamWindow,
		SendPingTimeout:               pingAfter,
		PingTimeout:                   pingTimeout,
		WriteByteTimeout:              stall,
	}
}

// onlyHTTP2 selects unencrypted HTTP/2 with prior knowledge (h2c). The traffic is still encrypted: this package
// performs the TLS handshake itself, to negotiate its own ALPN protocols, and passes net/http the decrypted stream.
func onlyHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p
}

// server serves the RPCs of a port.
type server struct {
	port     *Port
	listener *chanListener
	http     *http.Server

	mu      sync.Mutex
	closed  bool
	serving sync.WaitGroup // counts open connections and running requests
}

// newServer starts the HTTP/2 server that serves p's RPC connections.
func newServer(p *Port) *server {
	s := &server{port: p, listener: newChanListener(p.Addr())}
	s.http = &http.Server{
		Handler:           s,
		ReadHeaderTimeout: p.options.HandshakeTimeout, // limits the wait for a connection's first bytes
		IdleTimeout:       serverIdleTimeout,
		MaxHeaderBytes:    maxHeader,
		Protocols:         onlyHTTP2(),
		HTTP2:             http2Config(p.options.StallTimeout),
		ErrorLog:          log.New((*serverLog)(p), "", 0), // serverLog writes to the port's logger
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, identityKey{}, c.(*conn).peer.Identity)
		},
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				s.serving.Add(1)
			case http.StateClosed:
				s.serving.Done()
			}
		},
	}

	p.wg.Go(func() {
		err := s.http.Serve(s.listener)
		if p.ctx.Err() == nil && !errors.Is(err, http.ErrServerClosed) {
			p.logRejection(nil, err) // nil: it concerns no single connection
		}
		s.serving.Wait()
	})
	return s
}

// ServeHTTP tracks running requests, and takes the caller's server ID from a header if its certificate has none.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	s.serving.Add(1)
	s.mu.Unlock()
	defer s.serving.Done()

	if id := From(r.Context()); id.ServerID == "" { // the certificate names no server
		id.ServerID = r.Header.Get(ServerIDHeader)
		r = r.WithContext(context.WithValue(r.Context(), identityKey{}, id))
	}
	s.port.options.Handler.ServeHTTP(w, r)
}

func (s *server) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.http.Close() //nolint:errcheck // best effort; closing the listener never fails
}

// serverLog is the error log of net/http, which reports handler panics, for example.
type serverLog Port

// pingTimeoutMessage is what net/http logs when a peer becomes unreachable. serverLog drops this message, because the
// cluster logs a clearer one.
const pingTimeoutMessage = "timeout waiting for PING response"

func (l *serverLog) Write(b []byte) (int, error) {
	if text := strings.TrimSpace(string(b)); text != pingTimeoutMessage {
		(*Port)(l).logRejection(nil, errors.New(text))
	}
	return len(b), nil
}
