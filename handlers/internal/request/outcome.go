package request

import (
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// RecordOutcome decides the outcome of a request that has ended with err, which may be nil, and stores it in the state.
// It returns the status that the request counts as. runsModules says whether its route runs modules.
func (s *State) RecordOutcome(w *Writer, err error, runsModules bool) (status int) {
	if reason := w.whyBrokenOff(); reason != "" {
		s.FinalOutcome = tail.Gateway
		s.Reason = reason
		return http.StatusServiceUnavailable
	}

	s.FinalOutcome, status = s.decideOutcome(w, err, runsModules)
	if s.BodyTimeout || errors.Is(err, httpmsg.ErrBodyTimeout) {
		s.Reason = httpmsg.ErrBodyTimeout.Error()
	}

	// The error itself may name a line of a module, which is not at fault.
	if s.failedForMemory(err) {
		s.Reason = memory.ErrShort.Error()
	}
	return status
}

// decideOutcome returns who is responsible for how a request has ended, and the status that it counts as. The first
// case that applies decides.
func (s *State) decideOutcome(w *Writer, err error, runsModules bool) (tail.Outcome, int) {
	status := w.FinalStatus(err)
	upload, _ := w.ResponseWriter.(*Upload)
	aborted := !w.HandlerReturned && err == nil // the handler is panicking, for example to break off a response
	clientLeft := w.Request.Context().Err() != nil

	// proxyStatus and s.Outcome are the proxy's verdict on the last exchange with an upstream; the status is 0 if it
	// has none. That the client has left is ignored if it got the complete response first, or if it was a step
	// that gave up on a stalled body.
	proxyStatus := int(s.Attempts.Status)
	proxyBlamesClient := clientLeft && proxyStatus == httpmsg.StatusClientClosed && s.Outcome == tail.Client
	delivered := w.HandlerReturned && err == nil
	stepGaveUp := !clientLeft && proxyStatus == httpmsg.StatusClientClosed && s.Outcome == tail.Upstream
	if (proxyBlamesClient && delivered) || stepGaveUp {
		proxyStatus = 0
	}

	switch {
	case s.failedForMemory(err) && aborted:
		return tail.Gateway, http.StatusServiceUnavailable
	case s.failedForMemory(err):
		return tail.Gateway, status
	case proxyStatus != 0 && (s.Outcome == tail.Upstream || s.Script.FirstHookError == nil):
		// The proxy's verdict stands, unless a script has failed and the upstream is not to blame.
		return s.Outcome, proxyStatus
	case errors.Is(s.Script.FirstHookError, httpmsg.ErrStalled),
		errors.Is(s.Script.FirstHookError, js.ErrGaveWay) && upload.isPartlyRead():
		// A script has waited in vain for the client's body.
		return tail.Client, http.StatusRequestTimeout
	case errors.Is(s.Script.FirstHookError, js.ErrGaveWay): // the script was only waiting
		return tail.Gateway, http.StatusServiceUnavailable
	case s.Script.FirstHookError != nil && aborted:
		return tail.ScriptFailure, http.StatusInternalServerError
	case s.Script.FirstHookError != nil:
		return tail.ScriptFailure, status
	case s.Outcome == tail.Upstream || s.Outcome == tail.Gateway: // even if a hook or a cache has replaced the failure
		return s.Outcome, status
	case aborted && status < http.StatusBadRequest:
		return s.decideAbortedOutcome(w, clientLeft, runsModules)
	case status < http.StatusBadRequest:
		return tail.Success, status
	case status == httpmsg.StatusClientClosed:
		return tail.Client, status
	case s.CurrentPolicy != "": // a policy has responded
		return tail.Policy, status
	case status < http.StatusInternalServerError:
		return tail.Client, status
	case runsModules && (err == nil || causedByScript(err)):
		return tail.ScriptFailure, status
	}
	return tail.Gateway, status
}

// causedByScript reports whether err is a script's own failure. Being too busy to run a script is the gateway's.
func causedByScript(err error) bool {
	kind := js.KindOf(err)
	return kind != 0 && kind != js.Busy
}

// decideAbortedOutcome decides the outcome of a response that has broken off after its header, where no upstream is at
// fault.
func (s *State) decideAbortedOutcome(w *Writer, clientLeft, runsModules bool) (tail.Outcome, int) {
	switch {
	case clientLeft && runsModules && w.hasStalled():
		// If the module was passing on a service's response, that call counts against the upstream by itself.
		return tail.Client, httpmsg.StatusClientClosed
	case clientLeft && w.Header().Get("Content-Length") == "": // leaving is the normal end of a stream
		return tail.Success, w.Status
	case !clientLeft && s.CurrentPolicy != "":
		return tail.Policy, http.StatusBadGateway
	case !clientLeft && runsModules:
		return tail.ScriptFailure, http.StatusInternalServerError
	}
	return tail.Client, httpmsg.StatusClientClosed
}
