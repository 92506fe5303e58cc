package request

import (
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// WaitingLimit is a limit on users that a request has passed before its login, and that has yet to count the request.
type WaitingLimit struct {
	// Chain and Index name the step of the limit. A hook may have moved the request to another chain since.
	Chain *Chain
	Index int
	Limit UserLimit
	// HasPassedLogin is set once the request has got past the login.
	HasPassedLogin bool
}

// UserLimit is the handler of a limit that may depend on the user.
type UserLimit interface {
	// KnowsUser reports whether a request has as much of an identity as the limit needs.
	KnowsUser(r *http.Request) bool
	ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error
}

// ConsumerLimit is a [UserLimit] that may prefer the consumer of a request to its user.
type ConsumerLimit interface {
	UserLimit
	// CountsConsumers reports whether it does.
	CountsConsumers() bool
}

// LacksConsumer reports whether a limit counts consumers, and no API key of the request has been verified.
func LacksConsumer(limit UserLimit, r *http.Request) bool {
	quota, ok := limit.(ConsumerLimit)
	return ok && StateOf(r).Script.Identity.Consumer == nil && quota.CountsConsumers()
}

// WaitingLimits returns the limits that wait for a login, in the order of their steps. The caller must not modify the
// list.
func (s *State) WaitingLimits() []*WaitingLimit {
	if s.optional == nil {
		return nil
	}
	return s.optional.waitingLimits
}

// SetWaitingLimits replaces the list of [State.WaitingLimits].
func (s *State) SetWaitingLimits(limits []*WaitingLimit) { s.ensureOptional().waitingLimits = limits }
