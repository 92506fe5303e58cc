package offline

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// Network is an in-memory network in which every address leads to one HTTP server.
type Network struct {
	server http.Server
	conns  chan net.Conn
	closed chan struct{} // closed by Close
	once   sync.Once
}

// Conn is the server side of a connection.
type Conn struct {
	net.Conn
	// Address is the address that was dialed.
	Address string
	// Secure is true if the client asked for TLS. The connection is never encrypted.
	Secure bool
}

// noNetwork fails every connection.
type noNetwork struct{}

// Dial implements [fetch.Network].
func (noNetwork) Dial(_ context.Context, address string, _ bool) (net.Conn, error) {
	return nil, errors.New("no network access: " + address)
}

type connKey struct{}

// ConnOf returns the connection that a request arrived on.
//
//nolint:forcetypeassert // ConnContext sets it
func ConnOf(r *http.Request) *Conn { return r.Context().Value(connKey{}).(*Conn) }

// NewNetwork returns a network served by handler. The caller must call End.
func NewNetwork(handler http.Handler) *Network {
	n := &Network{conns: make(chan net.Conn), closed: make(chan struct{})}
	n.server.Handler = handler
	n.server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}

	n.server.Protocols = new(http.Protocols)
	n.server.Protocols.SetHTTP1(true)
	n.server.Protocols.SetUnencryptedHTTP2(true)
	go n.server.Serve(n) //nolint:errcheck // it ends when the network is closed
	return n
}

// Dial implements [fetch.Network].
func (n *Network) Dial(ctx context.Context, address string, secure bool) (net.Conn, error) {
	clientPipe, serverPipe := net.Pipe()
	client := newBufferedConn(clientPipe)
	server := newBufferedConn(serverPipe)

	var err error
	select {
	case n.conns <- &Conn{Conn: server, Address: address, Secure: secure}:
		return client, nil
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-n.closed:
		err = net.ErrClosed
	}
	return nil, errors.Join(err, client.Close(), server.Close())
}

// Accept implements [net.Listener].
func (n *Network) Accept() (net.Conn, error) {
	select {
	case c := <-n.conns:
		return c, nil
	case <-n.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (n *Network) Close() error {
	n.once.Do(func() { close(n.closed) })
	return nil
}

// End closes the listener and all connections.
func (n *Network) End() {
	n.Close()        //nolint:errcheck // nothing can fail in memory
	n.server.Close() //nolint:errcheck // nothing can fail in memory
}

// Addr implements [net.Listener].
func (n *Network) Addr() net.Addr { return &net.UnixAddr{Name: "memory", Net: "memory"} }

var (
	_ net.Listener  = (*Network)(nil)
	_ fetch.Network = (*Network)(nil)
)
