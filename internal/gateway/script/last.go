package script

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/effects"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Destination is what follows the last module of a route. That module is the first in the route's "modules" field, or a
// step with origin: true.
//
// Other steps wrap arbitrary handlers, and get the response as it is written (see modifierWriter). Nothing stands
// between the last module and the proxy, so it gets the upstream's own response, and can read that at its own pace.
type Destination interface {
	// Forward proxies the request. hooks gets the response, and may be nil.
	Forward(w http.ResponseWriter, r *http.Request, hooks *Runner) error
	// Detour sends the request through the steps of the service that fetchUpstream has chosen.
	Detour(w http.ResponseWriter, r *http.Request) error
	// Origin returns a transport for the requests that a Worker (a module with export default { fetch }) sends in place
	// of r.
	Origin(w http.ResponseWriter, r *http.Request) http.RoundTripper
}

// ServeAsFinalModule runs the hooks as the last module of a route. An error is a *StatusError, or that of a later step.
func (s *Step) ServeAsFinalModule(
	w http.ResponseWriter, r *http.Request, info hook.Info, record *Record, dest Destination,
) error {
	info.Record = record
	runner, err := s.newRunner(w, r, info)
	if err != nil {
		return err
	}
	runner.destination = dest
	return runner.trackCacheability(record).serve(nil) // nil: the destination takes the place of the next handler
}

// callDestination is like callNext for the last module: it sends the request to its [Destination]. If responseModifier
// fails, the error is that of the hook, and not the proxy's.
func (rn *Runner) callDestination(target hook.Target) error {
	if target.Service != "" && target.Service != rn.record.Service { // fetchUpstream has chosen another service
		rn.record.MarkUncacheable() // a cache before the module does not know the service
		return rn.callNext(rn.destination.Detour)
	}

	hasResponseModifier := rn.prog.HasHook(hook.ResponseModifier)
	if hasResponseModifier || rn.prog.HasHook(hook.ErrorHandler) {
		rn.scope.KeepBodyCopy()
	} else {
		rn.scope.ReleaseBody()
	}
	if !hasResponseModifier {
		rn.releaseVM()
	}

	err := rn.forward()
	// Unlike in callNext, a failure of the upstream drops the headers that hooks have set, such as Cache-Control.
	if err != nil && rn.modifyErr != nil {
		err = rn.modifierStatusError()
	}
	return rn.handleError(err)
}

// forward proxies the request, and passes the response to [Runner.ModifyResponse].
func (rn *Runner) forward() error {
	if rn.vm == nil {
		return rn.destination.Forward(rn.w, rn.req, rn)
	}

	ctx, cancel := context.WithCancelCause(rn.req.Context())
	defer cancel(nil)
	rn.keepVM(cancel)

	err := rn.destination.Forward(rn.w, rn.req.WithContext(ctx), rn)
	if gaveWay := rn.stopKeepingVM(); gaveWay != nil {
		return gaveWay // the proxy takes it for a client that has left
	}
	return err
}

// modifierStatusError returns the error for the client after responseModifier has failed with rn.modifyErr.
func (rn *Runner) modifierStatusError() error {
	ctx := rn.req.Context()
	switch {
	case errors.Is(rn.modifyErr, hook.ErrBodyTooLarge): // the upstream's body, so the status is not 413
		return &httpmsg.StatusError{Status: http.StatusInternalServerError, Err: rn.modifyErr}
	case errors.Is(rn.modifyErr, hook.ErrUpstreamBody) && ctx.Err() == nil:
		return httpmsg.UpstreamError(ctx, rn.modifyErr)
	}
	return statusErrorOf(ctx, rn.modifyErr)
}

// MayReadResponseBody reports whether responseModifier may read the body.
func (rn *Runner) MayReadResponseBody() bool { return rn.readsResponseBody() }

// ModifyResponse runs the responseModifier of the last module, if it has one. As in a step, the hook also sees the
// headers that earlier hooks have set, and can change them.
func (rn *Runner) ModifyResponse(res *http.Response) error {
	if !rn.prog.HasHook(hook.ResponseModifier) {
		return nil
	}

	hookHeaders := rn.prependHookHeaders(res.Header)
	rn.modifyErr = rn.runHook(hook.ResponseModifier, func(vm *js.VM) error {
		run := rn.scope.StartResponseModifier(vm, res, rn.bodies, rn.repeater)
		if hookHeaders != nil {
			run.RestoreHeadersWith(hookHeaders.addTo)
		}
		return run.Finish()
	})
	if rn.modifyErr != nil {
		return rn.modifyErr
	}

	rn.releaseVM() // sending the body needs no VM
	rn.removeHookHeaders(res.Header, hookHeaders)
	return nil
}

// prependHookHeaders puts the header values that earlier hooks have set in front of the upstream's, and returns them.
func (rn *Runner) prependHookHeaders(upstream http.Header) savedHeader {
	var hookHeaders savedHeader
	for _, name := range rn.state.Decisions().ReplacedHeaders {
		// Server is skipped, because the proxy has already copied it into the response.
		if values := rn.w.Header()[name]; len(values) > 0 && name != "Server" {
			hookHeaders = append(hookHeaders, savedField{name: name, values: values})
			upstream[name] = slices.Concat(values, upstream[name])
		}
	}
	return hookHeaders
}

// removeHookHeaders undoes [Runner.prependHookHeaders], because the ResponseWriter still has those values. If
// responseModifier has changed them, its version replaces the ResponseWriter's.
func (rn *Runner) removeHookHeaders(upstream http.Header, hookHeaders savedHeader) {
	for _, f := range hookHeaders {
		current := upstream[f.name]
		switch {
		case !hasPrefix(current, f.values): // the hook has changed them
			delete(rn.w.Header(), f.name)
		case len(current) == len(f.values): // the upstream has added none
			delete(upstream, f.name)
		default:
			upstream[f.name] = current[len(f.values):]
		}
	}
}

// CanRunBeforeService reports whether prog is a Worker (a module with export default { fetch }) that can run in front
// of its route's service. A Worker that also has hooks for the proxy cannot, because on routes with a service it uses
// those hooks instead.
func CanRunBeforeService(prog *js.Program) bool {
	hasProxyHooks := prog.HasHook(hook.FetchUpstream) || prog.HasHook(hook.RequestModifier) ||
		prog.HasHook(hook.ResponseModifier)
	return prog.IsMemberHook(hook.RequestHandler) && !hasProxyHooks
}

// CheckRunsInFront returns an error if a program cannot run in a step with origin: true.
func CheckRunsInFront(prog *js.Program) error {
	if CanRunBeforeService(prog) {
		return nil
	}
	return unfitError(prog, "origin: true needs a Worker, with export default { fetch }, and without fetchUpstream, "+
		"requestModifier or responseModifier: move those to a module in an earlier step")
}

// runWorkerBeforeService runs a Worker whose requests to its own host go to the service. If it throws after
// ctx.passThroughOnException, the service gets the client's request, unless that might be a second execution which the
// policy idempotency forbids.
func (rn *Runner) runWorkerBeforeService() error {
	// Like requestModifier, the Worker may reject the next client, so a cache must not respond in its place.
	rn.record.MarkUncacheable()
	rn.scope.SetOwnHostTransport(rn.destination.Origin(rn.w, rn.req))

	err := rn.runHook(hook.RequestHandler, rn.scope.RequestHandler)
	if effects.Of(rn.req.Context()).MayBeExecuted() || !rn.scope.PreparePassThrough(err) {
		return err
	}

	rn.logFailures(zapcore.ErrorLevel, "a Worker failed, and the request was passed to the service")
	rn.discardScriptHeaders()
	rn.releaseVM()
	return rn.destination.Forward(rn.w, rn.req, nil)
}
