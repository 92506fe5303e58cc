package upstream

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// EndAttempt records the response or the error of an attempt. refused marks an error as a failure to connect. A final
// response goes to Hooks. With an error, again reports whether another attempt is to follow.
func (x *Exchange) EndAttempt(req *http.Request, res *http.Response, err error, refused bool) (again bool, _ error) {
	listed := err == nil && x.retriesOn(res)
	moveOn := listed && x.mayMoveOn(req)
	if moveOn {
		prefetch(res) // within the timeouts
	}
	if x.expired() {
		if res != nil {
			res.Body.Close() //nolint:errcheck // the response is discarded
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
	err = fmt.Errorf("%s responded with %d", x.target.Dial, res.StatusCode)
	x.judge(faulty, err)
	if !moveOn {
		return false, x.received(res)
	}
	x.err = err
	x.hold(res)
	return true, err
}

// attemptFailed is EndAttempt without a response. connecting reports that the upstream has not seen the request.
func (x *Exchange) attemptFailed(req *http.Request, err error, connecting bool) (again bool, _ error) {
	if x.Attempts.OnResult != nil {
		x.Attempts.OnResult(nil, err)
	}
	if !strings.Contains(err.Error(), x.target.Dial) { // as in "EOF"
		err = fmt.Errorf("%s: %w", x.target.Dial, err)
	}
	x.err, x.tried = err, append(x.tried, x.target)
	x.judge(x.blame(req, err, connecting), err)
	x.release()
	if x.retry != nil && !connecting && !idempotent(req.Method) {
		x.retry.uncertain = true
	}
	if req.Context().Err() != nil || x.Final() { // the client has left, or the time is up
		return false, err
	}
	if x.overrides.Retries {
		return connecting, err
	}
	if connecting {
		x.dead = append(x.dead, x.target.Dial)
		if x.hasNext() || !errors.Is(err, errTimeout) {
			return x.hasNext(), err
		}
		x.dead = x.dead[:len(x.dead)-1] // there is no other, and it may only be slow
	}
	if x.resent >= x.Service.Resource.Retries || !idempotent(req.Method) || hasContent(req, x.content) {
		return false, err
	}
	x.resent++
	return x.hasNext(), err
}

// received prepares the final response for the client.
func (x *Exchange) received(res *http.Response) error {
	x.retry.drop()
	if x.Attempts.OnResult != nil {
		x.Attempts.OnResult(res, nil)
	}
	if x.tunnel != nil {
		x.tunnel.intercept(res)
	}
	if x.Hooks == nil {
		return nil
	}
	x.hookErr = x.Hooks.ModifyResponse(res)
	if x.Get && x.hookErr == nil && res.StatusCode != http.StatusSwitchingProtocols {
		res.Body.Close() //nolint:errcheck // the response is discarded
		res.Body = http.NoBody
	}
	return x.hookErr
}
