package hook

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// A request that a step has refused still passes the errorHandler and responseModifier of earlier modules. They may
// reword the refusal, but the client gets no content and causes no outgoing call:
//
//   - The response must remain an error, or be a redirect; see [admission.MayReword].
//   - fetch, service().fetch and WebSocket fail.
//   - Calls that are passed to ctx.waitUntil, such as an entry for an audit log, wait until the hook has ended. They
//     are sent unless it has tried to turn the refusal into a success.
//
// A step with servesRefused: true is exempt.

// ErrRefused is the error of a hook that has tried to serve a refused request.
var ErrRefused = errors.New("the request was refused")

var errRefusedCall = fmt.Errorf("%w, so this hook can send nothing outside ctx.waitUntil", ErrRefused)

// refusal restricts one hook. It is used on the goroutine of the hook's VM.
type refusal struct {
	status       int
	triedSuccess bool // the hook has tried to respond with a success
	ended        bool // only its background work remains

	heldCalls       []context.CancelCauseFunc // each releases or rejects a call that is waiting
	backgroundCalls int                       // how many of heldCalls were made before the last ctx.waitUntil
}

// RestrictAfterRefusal restricts the next hook that runs on vm, because the request has been refused with a status.
func (s *Scope) RestrictAfterRefusal(vm *js.VM, status int) {
	if !s.info.ServesRefused {
		s.frameOn(vm).refusal = &refusal{status: status}
	}
}

// checkStatus returns an error unless the hook may respond with a status. r may be nil.
func (r *refusal) checkStatus(status int) error {
	if r == nil || admission.MayReword(r.status, status) {
		return nil
	}
	r.triedSuccess = true
	return fmt.Errorf("%w with %d, so this hook cannot respond with %d", ErrRefused, r.status, status)
}

// defaultStatus returns the status of a response for which the script sets none.
func (f *frame) defaultStatus() int {
	if f.refusal != nil {
		return f.refusal.status
	}
	return http.StatusOK
}

// Permit implements the interface of [fetch.PermitOf], and is called for each outgoing call of a script. It returns nil
// unless the request has been refused. Otherwise it holds the call: the returned function waits until the call is
// released, and returns an error if it is rejected.
func (f *frame) Permit() func(context.Context) error {
	r := f.refusal
	if r == nil {
		return nil
	}

	// The context carries the decision: decide(nil) releases the call, and decide(errRefusedCall) rejects it.
	decided, decide := context.WithCancelCause(context.Background())
	r.heldCalls = append(r.heldCalls, decide)
	if r.ended { // the call comes from background work, so it is decided at once
		r.moveHeldCallsToBackground()
		r.settleHeldCalls(f.vm)
	} else {
		// A call is made before its promise reaches ctx.waitUntil, so the check is queued until the script yields. The
		// call is rejected if ctx.waitUntil has not been called by then.
		callNumber := len(r.heldCalls)
		js.Subscribe(f.vm)(func() {
			if callNumber > r.backgroundCalls {
				js.DiscardAfterUse(f.vm) // see settleHeldCalls for the reason
				decide(errRefusedCall)
			}
		})
	}

	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-decided.Done():
		}
		if err := context.Cause(decided); errors.Is(err, ErrRefused) {
			return err
		}
		return nil
	}
}

// Permit delegates to the frame of the running hook.
func (s sharedScope) Permit() func(context.Context) error { return s.f.Permit() }

// moveHeldCallsToBackground makes the calls that are waiting a part of the background work. r may be nil.
func (r *refusal) moveHeldCallsToBackground() {
	if r != nil {
		r.backgroundCalls = len(r.heldCalls)
	}
}

// settleHeldCalls releases or rejects the calls that are waiting, when the hook has ended. r may be nil. A VM in which
// a call is rejected is discarded, because a module variable may keep the rejected promise for requests that are
// admitted.
func (r *refusal) settleHeldCalls(vm *js.VM) {
	if r == nil {
		return
	}

	for i, decide := range r.heldCalls {
		if i < r.backgroundCalls && !r.triedSuccess {
			decide(nil)
		} else {
			js.DiscardAfterUse(vm)
			decide(errRefusedCall)
		}
	}

	r.ended = true
	r.heldCalls = nil
	r.backgroundCalls = 0
}
