package request

import (
	"context"
	"fmt"
	"sync/atomic"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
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

// ErrAccessEnded is the cause with which a guard cancels a request whose credentials are no longer valid. To handlers
// that do not know it, it is an ordinary cancellation.
var ErrAccessEnded = fmt.Errorf("%w", context.Canceled)

// LiveConsumer is a consumer as key-auth has last looked it up.
type LiveConsumer = atomic.Pointer[identity.Consumer]

// TrackConsumer returns the place where the guard that has just set the consumer keeps it up to date.
func (s *State) TrackConsumer() *LiveConsumer {
	live := new(LiveConsumer)
	live.Store(s.Script.Identity.Consumer)
	s.ensureOptional().liveConsumer = live
	return live
}

// LiveConsumer returns the last result of [State.TrackConsumer], or nil.
func (s *State) LiveConsumer() *LiveConsumer {
	if s.optional == nil {
		return nil
	}
	return s.optional.liveConsumer
}

// HookDeadlineFlag returns the flag that a WebSocket's session sets when a hook calls closeAt. That replaces the
// default deadlines of the guards.
func (s *State) HookDeadlineFlag() *atomic.Bool {
	optional := s.ensureOptional()
	if optional.hasHookDeadline == nil {
		optional.hasHookDeadline = new(atomic.Bool)
	}
	return optional.hasHookDeadline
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
