package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// Result notes how the attempt ended: with an answer, or with an error. refused tells that the error
// is one of connecting, whatever happened before it. An answer is handed to the route's
// responseModifier. If there is an error in the end, Result tells whether there is to be another attempt.
func (x *Exchange) Result(req *http.Request, res *http.Response, err error, refused bool) (again bool, _ error) {
	listed := err == nil && x.retriesOn(res)
	moveOn := listed && x.mayMoveOn(req)
	if moveOn {
		prefetch(res) // within the timeouts
	}
	if x.expired() {
		if res != nil {
			res.Body.Close() //nolint:errcheck // nobody reads it
		}
		err = x.timeout
	}
	x.ended(req.Context(), res, err)
	switch {
	case err != nil:
		return x.attemptFailed(req, err, refused || !x.connected)
	case !listed:
		x.judge(succeeded, nil)
		return false, x.received(res)
	}
	err = fmt.Errorf("%s responded with %d", x.now.Dial, res.StatusCode)
	x.judge(faulty, err)
	if !moveOn {
		return false, x.received(res)
	}
	x.err = err
	x.hold(res)
	return true, err
}

// attemptFailed is Result for an attempt without a response. connecting tells that the upstream has not seen it.
func (x *Exchange) attemptFailed(req *http.Request, err error, connecting bool) (again bool, _ error) {
	if x.trace.Answered != nil {
		x.trace.Answered(nil, err)
	}
	if !strings.Contains(err.Error(), x.now.Dial) { // as in "EOF"
		err = fmt.Errorf("%s: %w", x.now.Dial, err)
	}
	x.err, x.tried = err, append(x.tried, x.now)
	x.judge(x.blame(req, err, connecting), err)
	x.endAttempt()
	if x.retry != nil && !connecting && !idempotent(req.Method) {
		x.retry.uncertain = true
	}
	if req.Context().Err() != nil || x.Final() { // the client has left, or the time is up
		return false, err
	}
	if x.over.Retries {
		return connecting, err
	}
	if connecting {
		x.dead = append(x.dead, x.now.Dial)
		if x.hasNext() || !errors.Is(err, errTimeout) {
			return x.hasNext(), err
		}
		x.dead = x.dead[:len(x.dead)-1] // there is no other, and it may only be slow
	}
	if x.resent >= x.plan.service.res.Retries || !idempotent(req.Method) || hasContent(req, x.content) {
		return false, err
	}
	x.resent++
	return x.hasNext(), err
}

// received prepares the answer of the upstream for the client.
func (x *Exchange) received(res *http.Response) error {
	x.retry.drop()
	if x.trace.Answered != nil {
		x.trace.Answered(res, nil)
	}
	if x.tunnel != nil {
		x.tunnel.answered(res)
	}
	for _, name := range x.preset { // what a script has set wins
		delete(res.Header, name)
	}
	if x.modify == nil {
		return nil
	}
	x.hookErr = x.modify(res)
	if x.get && x.hookErr == nil && res.StatusCode != http.StatusSwitchingProtocols {
		res.Body.Close() //nolint:errcheck // nobody reads it
		res.Body = http.NoBody
	}
	for _, name := range x.preset { // and of two scripts, the later
		if _, again := res.Header[name]; again {
			delete(x.answer, name)
		}
	}
	return x.hookErr
}
