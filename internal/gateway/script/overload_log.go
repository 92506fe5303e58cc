package script

import (
	"sync"
	"time"

	"go.uber.org/zap"
)

// overloadLogInterval is the least time between two entries of an overloadLog.
const overloadLogInterval = time.Second

// overloadLog logs a warning that thousands of connections may cause at once.
type overloadLog struct {
	mu      sync.Mutex
	last    time.Time
	omitted int // since last
}

// warn writes an entry for a route, unless it has just written one.
func (l *overloadLog) warn(b *Bundle, message, route string, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last) < overloadLogInterval {
		l.omitted++
		return
	}

	b.runtime.logger(b.name()).
		Warn(message, zap.String("route", route), zap.Error(cause), zap.Int("omitted", l.omitted))
	l.last = time.Now()
	l.omitted = 0
}

// LogOverload logs why a connection of the step gets the close code 1013.
func (s *Step) LogOverload(cause error) {
	s.Bundle.closedSockets.warn(s.Bundle, "closed a WebSocket with 1013", s.Names.Route, cause)
}

// logBackgroundDelay is the [js.Pool.OnBackgroundDelay] of the bundle.
func (b *Bundle) logBackgroundDelay(route string, cause error) {
	b.delayedMessages.warn(b, "WebSocket messages are waiting for a VM", route, cause)
}

// logEndedWatch is the [js.Pool.OnEviction] of the bundle.
func (b *Bundle) logEndedWatch(route string, cause error) {
	const message = "a response continues, but its request.signal will not abort if the client leaves"
	b.endedWatches.warn(b, message, route, cause)
}
