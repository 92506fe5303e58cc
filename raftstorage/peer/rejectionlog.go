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
	mu sync.Mutex
	by map[string]*complaint
}

type complaint struct {
	at      time.Time
	skipped int
}

// due reports whether to log now, and how often reason was suppressed since it was last logged.
func (c *rejectionLog) due(reason string, now time.Time) (skipped int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[string]*complaint{}
	}
	before := c.by[reason]
	if before != nil && now.Sub(before.at) < rejectionLogInterval {
		before.skipped++
		return 0, false
	}
	if before != nil {
		skipped = before.skipped
	}
	c.by[reason] = &complaint{at: now}
	return skipped, true
}

// logRejection logs a rejected connection, or an error of the port if from is nil.
func (p *Port) logRejection(from net.Conn, err error) {
	reason := reasonOther
	r, known := errors.AsType[*refusal](err)
	if known {
		reason = r.reason
	}
	skipped, ok := p.rejectionLog.due(reason, time.Now())
	if !ok {
		return
	}
	fields := []zap.Field{zap.String("reason", reason), zap.Error(err)}
	if from != nil {
		fields = append(fields, zap.Stringer("peer", from.RemoteAddr()))
	}
	if known && r.err != nil && r.err.Error() != r.text {
		fields = append(fields, zap.NamedError("cause", r.err))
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
