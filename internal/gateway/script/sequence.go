package script

import (
	"cmp"
	"errors"
	"net/http"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Next handles the requests to which a module does not respond. A *StatusError sets the status.
type Next func(http.ResponseWriter, *http.Request) error

// serve runs the hooks in their order, for steps, sites and the last module of a route alike: fetchUpstream,
// requestModifier, then requestHandler or next with responseModifier, and errorHandler if any of these fails.
// next is nil for the last module, which has a [Destination] instead.
func (rn *Runner) serve(next Next) error {
	defer rn.finish()

	hostBeforeHooks := rn.req.Host
	target, err := rn.examineRequest()
	if err != nil || rn.scope.HasStartedResponse() {
		return rn.handleError(err)
	}
	rn.state.Admission.MarkChecksPassed()

	if rn.usesRequestHandler() {
		if target.Chosen() {
			rn.warnOnce(&rn.warnedOfTarget, "the result of fetchUpstream is not used, because requestHandler "+
				"responds in place of any upstream: move one of them to another module", nil)
		}
		rn.state.Admission.BeginHandler()
		return rn.handleError(rn.runRequestHandler())
	}

	rn.recordDecisions(hostBeforeHooks)
	if rn.destination != nil {
		return rn.callDestination(target)
	}
	return rn.callNext(next)
}

// examineRequest runs the hooks that may reject a request before it is served: fetchUpstream and requestModifier.
func (rn *Runner) examineRequest() (hook.Target, error) {
	rn.state.Admission.BeginHooks(rn.guard)

	target, err := rn.fetchUpstream()
	if err == nil && !rn.scope.HasStartedResponse() && rn.prog.HasHook(hook.RequestModifier) {
		err = rn.runHook(hook.RequestModifier, func(vm *js.VM) error {
			_, err := rn.scope.RequestModifier(vm)
			return err
		})
	}
	return target, err
}

// usesRequestHandler reports whether requestHandler responds to the request. In a route's last module it yields to the
// route's service, unless the module is written like a Cloudflare Worker, and runs in front of that service.
func (rn *Runner) usesRequestHandler() bool {
	yields := rn.destination != nil && rn.hasService && !CanRunBeforeService(rn.prog)
	return rn.prog.HasHook(hook.RequestHandler) && !yields
}

var errNoURL = errors.New(
	"fetchUpstream returned no URL: to fall back to the route's service, list the module in use instead of modules",
)

// fetchUpstream runs the hook of that name, if there is one. It is skipped where only requestHandler can respond, so a
// module that serves routes with and without a service can rely on ctx.service() in it.
//
// A module in the route's field `modules`, unlike one in `use`, runs the hook only with a service, and fails unless it
// chooses an upstream. Modules there rely on that failure to keep out unknown tenants. A chosen target is also recorded
// in the request's decisions, for the proxy.
func (rn *Runner) fetchUpstream() (target hook.Target, err error) {
	// The last module of a route is listed in its field modules, or in a step with origin: true, which cannot have this
	// hook.
	inModules := rn.destination != nil
	applies := rn.hasService || (!inModules && !rn.usesRequestHandler())
	if !applies || !rn.prog.HasHook(hook.FetchUpstream) {
		return hook.Target{}, nil
	}

	err = rn.runHook(hook.FetchUpstream, func(vm *js.VM) (err error) {
		target, err = rn.scope.FetchUpstream(vm)
		undecided := !target.Chosen() && !rn.scope.HasStartedResponse()
		if err == nil && inModules && undecided {
			return errNoURL
		}
		return err
	})
	rn.recordTarget(target)
	return target, err
}

// recordTarget adds what fetchUpstream has chosen, if anything, to the request's decisions.
func (rn *Runner) recordTarget(target hook.Target) {
	if target.Chosen() {
		decisions := rn.state.EditDecisions()
		decisions.Service = cmp.Or(target.Service, decisions.Service)
		decisions.URL = target.URL
		decisions.URLCopiesPath, decisions.URLCopiesQuery = rn.scope.CopiedTo(target.URL)
		decisions.PreferredAddresses = target.Preferred
	}

	// An unknown address does not fail the request, because an instance can leave at any time.
	if len(target.Preferred) > 0 && !rn.warnedOfAddress.Load() {
		if unknown := rn.scope.CheckPreferredAddresses(target.Preferred); unknown != nil {
			rn.warnOnce(&rn.warnedOfAddress, "an address in the list from fetchUpstream is skipped", unknown)
		}
	}
}

// runRequestHandler runs requestHandler.
func (rn *Runner) runRequestHandler() error {
	if rn.destination != nil && rn.hasService {
		return rn.runWorkerBeforeService()
	}
	return rn.runHook(hook.RequestHandler, rn.scope.RequestHandler)
}

// recordDecisions records for the proxy what the hooks have changed.
func (rn *Runner) recordDecisions(hostBeforeHooks string) {
	if rn.scope.HostChanged() && !rn.state.Decisions().HostSetByHook {
		d := rn.state.EditDecisions()
		d.HostSetByHook = true
		d.ClientHost = hostBeforeHooks
	}
	rn.recordHookHeaders()
}

// callNext calls next, and passes its response to responseModifier, or its error to errorHandler.
func (rn *Runner) callNext(next Next) error {
	hasResponseModifier := rn.prog.HasHook(hook.ResponseModifier)
	switch {
	case rn.readsResponseBody():
		httpmsg.DropUnreadableEncodings(rn.req.Header)
	case hasResponseModifier: // keep the VM for the hook
	case rn.prog.HasHook(hook.ErrorHandler):
		rn.releaseVM()
	default: // no hook follows
		rn.scope.ReleaseBody()
		rn.releaseVM()
		return next(rn.w, rn.req)
	}

	// If the client asks for a partial response, responseModifier may need a second request for the whole one.
	if rn.MayRepeatRequest() {
		rn.SetRepeatHandler(next)
	}

	rn.scope.KeepBodyCopy()
	w := &modifierWriter{
		runner:              rn,
		w:                   rn.w,
		hasResponseModifier: hasResponseModifier,
		headersBeforeNext:   rn.earlierHeaders,
	}
	if hasResponseModifier && rn.hasSetHeaders {
		w.headersBeforeNext = saveHeader(rn.w.Header())
	}

	err := w.serve(next)
	if gaveWay := rn.stopKeepingVM(); gaveWay != nil {
		err = gaveWay // next takes it for a client that has left
	}

	switch {
	case err == nil || w.hasBegun():
		return err
	case w.state == untouched: // next has written nothing
		rn.earlierHeaders = saveHeader(rn.w.Header()) // the client gets the headers that have been set before the error
	}
	return rn.handleError(err)
}

// handleError runs errorHandler if the request has failed with cause, which may be nil. It returns nil if a hook has
// responded. Otherwise, the result has the status of the *StatusError in cause, if any.
func (rn *Runner) handleError(cause error) error {
	if cause == nil {
		return nil
	}

	statusErr := requestStatusError(rn.req, cause)
	isNotScriptFailure := len(rn.failures) == 0 // the upstream or the gateway has failed
	if rn.scope.HasStartedResponse() {
		if isNotScriptFailure {
			rn.logRescuedRequest(cause)
		}
		rn.logFailures(zapcore.ErrorLevel, msgFailedAfterResponse)
		return nil
	}

	rn.discardScriptHeaders()
	// errorHandler is skipped if the client has left, and for the 501 of a route that has nothing to respond with.
	if !rn.prog.HasHook(hook.ErrorHandler) || rn.req.Context().Err() != nil ||
		statusErr.Status == http.StatusNotImplemented {
		statusErr.AlreadyLogged = rn.logFailures(zapcore.ErrorLevel, msgHookFailed)
		return statusErr
	}

	responded, err := rn.runErrorHandler(statusErr)
	if responded {
		if isNotScriptFailure {
			rn.logRescuedRequest(cause)
		}
		rn.logFailures(zapcore.WarnLevel, msgHookRescued)
		return nil
	}

	if err != nil && !errors.Is(err, hook.ErrRefused) {
		statusErr = requestStatusError(rn.req, errors.Join(err, cause))
	}

	statusErr.AlreadyLogged = rn.logFailures(zapcore.ErrorLevel, msgHookFailed)
	rn.discardScriptHeaders()
	return statusErr
}

// runErrorHandler runs errorHandler for a failure, and reports whether the hook has responded.
func (rn *Runner) runErrorHandler(failure *httpmsg.StatusError) (responded bool, err error) {
	rn.state.NoteErrorHandler()
	err = rn.runHook(hook.ErrorHandler, func(vm *js.VM) (err error) {
		// The error may be a guard's refusal, which the hook may reword, but not replace with content.
		const isError = true // as opposed to a response
		if rn.state.Admission.NoteIfRefusal(failure.Status, isError) {
			rn.scope.RestrictAfterRefusal(vm, failure.Status)
		}
		responded, err = rn.scope.ErrorHandler(vm, causeError{error: failure.Err, status: failure.Status})
		return err
	})
	return responded, err
}
