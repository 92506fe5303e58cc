// Package stall shows the node's memory signal which clients hold memory because their data does not move, and lets it
// end them. The kernel tells that for a connection (connection.go). What waits in the process, as for a stream of
// HTTP/2, shows only in the reads and writes of a request (request.go).
package stall

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/tcpbuf"
)

// connection is the [memory.Client] for a client's TCP connection. It also covers tunnels, and the end of a response
// that is still in the socket after its request.
type connection struct {
	socket   *net.TCPConn
	raw      syscall.RawConn
	cancel   context.CancelFunc
	wasEnded atomic.Bool
}

type connectionKey struct{}

// WatchConnection lets a signal end a connection. It returns the context for the connection's requests, and may
// first wait; see [memory.Signal.PaceConnection].
func WatchConnection(ctx context.Context, signal *memory.Signal, socket *net.TCPConn) context.Context {
	raw, err := socket.SyscallConn()
	if err != nil {
		return ctx
	}

	c := &connection{socket: socket, raw: raw}
	ctx, c.cancel = context.WithCancel(ctx)
	signal.AddClient(c)
	signal.PaceConnection()
	return context.WithValue(ctx, connectionKey{}, c)
}

// connectionOf returns the connection of a request, or nil if that does not use TCP.
func connectionOf(r *http.Request) *connection {
	c, _ := r.Context().Value(connectionKey{}).(*connection)
	return c
}

// EndConnection ends the TCP connection of a request, if it has one, with all its other requests.
func EndConnection(r *http.Request) {
	if c := connectionOf(r); c != nil {
		c.End()
	}
}

// WasEnded reports whether the signal has ended a request or its connection. To the request, that looks as if its
// client had left.
func WasEnded(r *http.Request) bool {
	if c := connectionOf(r); c != nil && c.wasEnded.Load() {
		return true
	}
	client, isWatched := r.Context().Value(requestKey{}).(*requestClient)
	return isWatched && client.wasEnded.Load()
}

// DropUnsent is for a response that is given up. Closing its connection then discards what the client has not accepted,
// which the kernel would otherwise keep for minutes, where nothing counts it.
func DropUnsent(r *http.Request) {
	if c := connectionOf(r); c != nil && r.ProtoMajor == 1 {
		_ = c.socket.SetLinger(0) // it fails only if the socket is closed
	}
}

// Stall implements [memory.Client].
func (c *connection) Stall() time.Duration { return tcpbuf.Stall(c.raw) }

// End implements [memory.Client]. It resets the connection, because the kernel would otherwise keep what is unsent.
func (c *connection) End() {
	c.wasEnded.Store(true)
	_ = c.socket.SetLinger(0) // both fail only if the socket is closed
	_ = c.socket.Close()
	c.cancel()
}

// HasEnded implements [memory.Client].
func (c *connection) HasEnded() bool { return c.raw.Control(func(uintptr) {}) != nil }
