package request

import (
	"errors"
	"net"
	"net/http"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Chain is the list of steps that a request is going through.
type Chain struct {
	Source *gateway.Chain
	Match  gateway.Match
	Params *router.ParamReader
	// Errors reports whether a step of the chain writes the error responses. It may be nil.
	Errors interface{ Formatted(*http.Request) bool }
	// EditsHash is a hash of the conditional steps that have edited the request before a cache step. It is part of the
	// cache key.
	EditsHash uint64
}

// NoteEdit adds a step to EditsHash.
func (c *Chain) NoteEdit(index int) { c.EditsHash = combineHashes(c.EditsHash, uint64(index)) }

// FormatsErrors reports whether a policy writes the error responses of a request, so that others should not. c may be
// nil.
func (c *Chain) FormatsErrors(r *http.Request) bool {
	return c != nil && c.Errors != nil && c.Errors.Formatted(r)
}

// ParamValue converts the value of a parameter for a placeholder: an empty one is unset.
func ParamValue(value string) any {
	if value == "" {
		return nil
	}
	return value
}

// EnterStep records that a policy of a chain is running.
func (s *State) EnterStep(chain *Chain, index int) {
	s.Chain = chain
	s.StepIndex = uint16(index) //nolint:gosec // a chain has at most three lists of resource.MaxSteps
	s.CurrentPolicy = chain.Source.Steps[index].Policy
	s.StepID = chain.Source.IDs[index]
}

// Counted is a linked list of the rate limit counters that have counted a request.
type Counted struct {
	Key     ratelimit.Key
	Earlier *Counted
}

// Has reports whether a key is in the list, which may be nil.
func (c *Counted) Has(key ratelimit.Key) bool {
	for ; c != nil; c = c.Earlier {
		if c.Key == key {
			return true
		}
	}
	return false
}

// KeepCounted records that a counter has counted the request for good, in case its steps run again. They do for each
// attempt of llm, which has the extra state, and when a module needs the whole of a partial response.
func (s *State) KeepCounted(key ratelimit.Key) {
	if s.PeekExtra() != nil || s.Script.MayRepeat() {
		extra := s.EnsureExtra()
		extra.countedEarlier = &Counted{Key: key, Earlier: extra.countedEarlier}
	}
}

// WasCountedEarlier reports whether [State.KeepCounted] has been called for a counter.
func (s *State) WasCountedEarlier(key ratelimit.Key) bool {
	extra := s.PeekExtra()
	return extra != nil && extra.countedEarlier.Has(key)
}

// Throttled reports whether a rate limit has rejected the request, or a policy or module has responded with 429. w is
// the writer that the next handler was given, and err is what it returned.
func (s *State) Throttled(w http.ResponseWriter, err error) bool {
	switch {
	case s.Upstream() != "": // the request reached an upstream, so a 429 is not the gateway's
		return false
	case s.WasRateLimited:
		return true
	}
	return ResultStatus(w, err) == http.StatusTooManyRequests
}

// LostToOutage reports whether the request has failed without reaching an upstream, because none was available, the
// node could not serve it, or a step has responded with 503. For w and err, see [State.Throttled].
func (s *State) LostToOutage(w http.ResponseWriter, r *http.Request, err error) bool {
	if s.Reached {
		return false
	}

	status := ResultStatus(w, err)
	if s.Outcome == tail.Upstream || s.Outcome == tail.Gateway || s.failedForMemory(err) {
		// An errorHandler may have chosen any status. A success means that it, or a cache, has served the request.
		return status >= http.StatusBadRequest
	}

	if err == nil { // such as a maintenance page
		return status == http.StatusServiceUnavailable && !s.stepHasReachedUpstream(r)
	}

	// The failed calls of a Worker or a caddy step leave no record, so only the error can tell.
	if status == http.StatusGatewayTimeout {
		failed, ok := errors.AsType[*net.OpError](err)
		return ok && failed.Op == "dial"
	}
	return status == http.StatusBadGateway || status == http.StatusServiceUnavailable
}

// stepHasReachedUpstream reports whether an upstream has worked on the request for a module, or has responded with 503
// to the reverse_proxy of a caddy step.
func (s *State) stepHasReachedUpstream(r *http.Request) bool {
	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	proxiedStatus, _ := repl.Get("http.reverse_proxy.status_code")
	return proxiedStatus == http.StatusServiceUnavailable || s.Script.HasBilledCall()
}

// FailedByGateway reports whether the request has got 502, 503 or 504 from the gateway, and not from its upstream. For
// w and err, see [State.Throttled].
func (s *State) FailedByGateway(w http.ResponseWriter, err error) bool {
	var status int
	switch {
	case err != nil:
		status = StatusOf(err)
	case s.LastFault != nil && s.LastFault.Err != nil && s.Outcome != tail.Success:
		status = sentStatus(w) // an errorHandler has responded instead of the upstream
	}
	return status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
}

// ResultStatus returns the status with which the rest of a chain has ended. For w and err, see [State.Throttled].
func ResultStatus(w http.ResponseWriter, err error) int {
	if err != nil {
		return StatusOf(err)
	}
	return sentStatus(w)
}

// sentStatus returns the status that the dgate handler has sent. It is 0 before that, and for other handlers.
func sentStatus(w http.ResponseWriter) int {
	for {
		switch wrapper := w.(type) {
		case *Writer:
			return wrapper.Status
		case interface{ Unwrap() http.ResponseWriter }:
			w = wrapper.Unwrap()
		default:
			return 0
		}
	}
}
