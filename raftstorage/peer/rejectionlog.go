package peer

import (
	"errors"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"
)

// rejectionLogInterval is the minimum interval between log messages with the same reason.
const rejectionLogInterval = 10 * time.Second

// rejectionLog rate-limits logs about rejected connections.
type rejectionLog struct {
	mu       sync.Mutex
	byReason map[string]*loggedRejection
}

// loggedRejection records when a reason was last logged, and how often it was suppressed since.
type loggedRejection struct {
	at      time.Time
	skipped int
}

// allow reports whether to log now, and how often reason was suppressed since it was last logged.
func (l *rejectionLog) allow(reason string, now time.Time) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byReason == nil {
		l.byReason = map[string]*loggedRejection{}
	}

	last := l.byReason[reason]
	if last != nil && now.Sub(last.at) < rejectionLogInterval {
		last.skipped++
		return 0, false
	}
	if last != nil {
		skipped = last.skipped
	}
	l.byReason[reason] = &loggedRejection{at: now}
	return skipped, true
}

// logRejection logs a rejected connection, or an error of the port if from is nil.
func (p *Port) logRejection(from net.Conn, err error) {
	reason := reasonOther
	refused, isRefusal := errors.AsType[*refusal](err)
	if isRefusal {
		reason = refused.reason
	}
	skipped, ok := p.rejectionLog.allow(reason, time.Now())
	if !ok {
		return
	}

	fields := []zap.Field{zap.String("reason", reason), zap.Error(err)}
	if from != nil {
		fields = append(fields, zap.Stringer("peer", from.RemoteAddr()))
	}
	// Add the underlying error, unless it only repeats the refusal's message.
	if isRefusal && refused.err != nil && refused.err.Error() != refused.text {
		fields = append(fields, zap.NamedError("cause", refused.err))
	}
	if skipped > 0 {
		fields = append(fields, zap.Int("not_logged", skipped))
	}

	if from == nil {
		p.options.Logger().Warn("error on the cluster port", fields...)
		return
	}
	p.options.Logger().Warn("rejected a connection to the cluster port", fields...)
}
