package request

import (
	"context"
	"net/http"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// SocketObserver is a canary's interest in a connection of the policy websocket, which may outlast the canary.
type SocketObserver interface {
	SocketOpened(*State)
	SocketHookFailed()
	SocketClosedByStep()
}

type socketObserverKey struct{}

// WithSocketObserver returns a context for a handshake that has an observer.
func WithSocketObserver(ctx context.Context, observer SocketObserver) context.Context {
	return context.WithValue(ctx, socketObserverKey{}, observer)
}

// SocketObserverOf returns the observer of a handshake, or nil.
func SocketObserverOf(ctx context.Context) SocketObserver {
	observer, _ := ctx.Value(socketObserverKey{}).(SocketObserver)
	return observer
}

// IsCanceledOutsideSteps reports whether the request that the dgate handler has received is canceled, as opposed to one
// that a step has derived from it. w is or wraps that handler's [Writer].
func IsCanceledOutsideSteps(w http.ResponseWriter) bool {
	switch w := w.(type) {
	case *Writer:
		return w.Request.Context().Err() != nil
	case interface{ Unwrap() http.ResponseWriter }:
		return IsCanceledOutsideSteps(w.Unwrap())
	}
	return false
}

// webSocket returns e.WebSocket, or nil if e is nil.
func (e *Extra) webSocket() *tail.WebSocket {
	if e == nil {
		return nil
	}
	return e.WebSocket
}

// logWebSocket adds the summary of a connection to the access log. e may be nil.
func (e *Extra) logWebSocket(enc zapcore.ObjectEncoder) {
	if socket := e.webSocket(); socket != nil {
		enc.AddInt64("client_messages", socket.ClientMessages)
		enc.AddInt64("upstream_messages", socket.UpstreamMessages)
		enc.AddInt64("dropped_messages", socket.Dropped)
		enc.AddInt("close_code", socket.CloseCode)
	}
}
