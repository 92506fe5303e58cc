package js

import (
	"errors"
	"fmt"
)

// ErrGaveWay is the cause when a call is canceled because it has waited longer than Limits.Timeout for its own client
// or service, and another call needs what it holds.
var ErrGaveWay = errors.New("waited longer than its timeout for its client or service")

func gaveWayError(s shortage) error {
	message := fmt.Sprintf("%s, and another request needs %s (limit %s)", ErrGaveWay, s.needed, s.limit)
	return &LimitError{Kind: Busy, Message: message, cause: ErrGaveWay}
}

// overdueCall is the [holder] for a call that would have timed out if its clock had not paused.
type overdueCall struct{ clock *callClock }

func (o overdueCall) rank() rank {
	if o.clock.isPaused.Load() && o.clock.call.Err() == nil {
		return rankOverdue
	}
	return rankNone
}

func (o overdueCall) heldBodies() *Bodies { return o.clock.bodies.Load() }

func (o overdueCall) giveWay(s shortage) {
	go o.clock.endCall(gaveWayError(s)) // it may have to break off a write, which can block
}
