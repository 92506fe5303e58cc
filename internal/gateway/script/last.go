package script

import (
	"errors"
	"net/http"
	"slices"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Destination is what follows the last module of a route: the first of its field modules, or a step with origin: true.
//
// Other steps wrap arbitrary handlers, and get the response as it is written (see siteWriter). Nothing stands between
// the last module and the proxy, so it gets the upstream's own response, and can read that at its own pace.
type Destination interface {
	// Forward proxies the request. hooks gets the response, and may be nil.
	Forward(w http.ResponseWriter, r *http.Request, hooks *Runner) error
	// Detour sends the request through the steps of the service that fetchUpstream has chosen.
	Detour(w http.ResponseWriter, r *http.Request) error
	// Origin returns a transport for the requests that a Worker sends in place of r.
	Origin(w http.ResponseWriter, r *http.Request) http.RoundTripper
}

// ServeLast runs the hooks as the last module of a route. An error is a *StatusError, or that of a later step.
func (s *Step) ServeLast(w http.ResponseWriter, r *http.Request, info hook.Info, record *Record, to Destination) error {
	info.Record = record
	run, err := s.start(w, r, info)
	if err != nil {
		return err
	}
	run.last = to
	return run.watch(record).around(nil)
}

// passLast is pass for the last module.
func (s *Runner) passLast(target hook.Target) error {
	if target.Service != "" && target.Service != s.record.Service {
		s.record.MarkPersonal() // a cache before the module does not know the service
		return s.pass(s.last.Detour)
	}
	modifies := s.prog.Has(hook.ResponseModifier)
	if modifies || s.prog.Has(hook.ErrorHandler) {
		s.scope.PassBody()
	}
	if !modifies {
		s.release()
	}
	err := s.last.Forward(s.w, s.r, s)
	switch ctx := s.r.Context(); {
	case err == nil, s.modifyErr == nil: // unlike in pass, an outage drops the hook's headers, such as Cache-Control
	case errors.Is(s.modifyErr, hook.ErrBodyTooLarge): // the upstream's, not the client's
		err = &httpmsg.StatusError{Status: http.StatusInternalServerError, Err: s.modifyErr}
	case errors.Is(s.modifyErr, hook.ErrUpstreamBody) && ctx.Err() == nil:
		err = httpmsg.UpstreamError(ctx, s.modifyErr)
	default:
		err = hookFailure(ctx, s.modifyErr)
	}
	return s.rescue(err)
}

// Reads reports whether responseModifier may read the body.
func (s *Runner) Reads() bool { return s.readsResponseBody() }

// ModifyResponse runs the responseModifier of the last module, if it has one. As in a step, the hook also sees the
// headers that earlier hooks have set, and can change them.
func (s *Runner) ModifyResponse(res *http.Response) error {
	if !s.prog.Has(hook.ResponseModifier) {
		return nil
	}
	var lent savedHeader
	for _, name := range s.state.Decisions().Headers {
		if values := s.w.Header()[name]; len(values) > 0 && name != "Server" { // the exchange has copied that one
			lent = append(lent, savedField{name, values})
			res.Header[name] = slices.Concat(values, res.Header[name])
		}
	}
	s.modifyErr = s.run(hook.ResponseModifier, func(vm *js.VM) error {
		run := s.scope.StartResponseModifier(vm, res, s.bodies, s.repeater)
		if lent != nil {
			run.Keep(lent.addTo)
		}
		return run.Finish()
	})
	if s.modifyErr != nil {
		return s.modifyErr
	}
	s.release() // sending the body needs no VM
	for _, f := range lent {
		switch now := res.Header[f.name]; {
		case !hasPrefix(now, f.values):
			delete(s.w.Header(), f.name)
		case len(now) == len(f.values):
			delete(res.Header, f.name)
		default:
			res.Header[f.name] = now[len(f.values):]
		}
	}
	return nil
}

// RunsInFront reports whether prog is a Worker that can run in front of its route's service. One that also has hooks of
// the proxy does not, because it uses those on routes with a service.
func RunsInFront(prog *js.Program) bool {
	proxies := prog.Has(hook.FetchUpstream) || prog.Has(hook.RequestModifier) || prog.Has(hook.ResponseModifier)
	return prog.Member(hook.RequestHandler) && !proxies
}

// FitsInFront returns an error if a program cannot run in a step with origin: true.
func FitsInFront(prog *js.Program) error {
	if RunsInFront(prog) {
		return nil
	}
	return unfit(prog, "origin: true needs a Worker, with export default { fetch }, and without fetchUpstream, "+
		"requestModifier or responseModifier: move those to a module in an earlier step")
}

// handleInFront runs a Worker whose requests to its own host go to the service. If it throws after
// ctx.passThroughOnException, the service gets the client's request.
func (s *Runner) handleInFront() error {
	s.record.MarkPersonal() // like requestModifier, it may reject the next client, so a cache must not respond for it
	s.scope.SetOrigin(s.last.Origin(s.w, s.r))
	err := s.run(hook.RequestHandler, s.scope.RequestHandler)
	if !s.scope.PassThrough(err) {
		return err
	}
	s.logFailures(zapcore.ErrorLevel, "a Worker failed, and the request was passed to the service")
	s.discardHeaders()
	s.release()
	return s.last.Forward(s.w, s.r, nil)
}
