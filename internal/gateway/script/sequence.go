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

// around is the one sequence of hooks, for steps, sites and the last module of a route: fetchUpstream,
// requestModifier, then requestHandler or next with responseModifier, and errorHandler if any of these fails.
// next is nil for the last module, which has a [Destination] instead.
func (s *Runner) around(next Next) error {
	defer s.finish()
	s.state.Admission.BeginHooks(s.guard)
	host := s.r.Host
	target, err := s.fetchUpstream()
	if err == nil && !s.scope.Answered() && s.prog.Has(hook.RequestModifier) {
		err = s.run(hook.RequestModifier, func(vm *js.VM) error {
			_, err := s.scope.RequestModifier(vm)
			return err
		})
	}
	if err == nil && !s.scope.Answered() {
		s.state.Admission.EndChecks()
		switch {
		case s.handles():
			if target.Chosen() {
				s.warnOnce(&s.warnedOfTarget, "the result of fetchUpstream is not used, because requestHandler "+
					"responds in place of any upstream: move one of them to another module", nil)
			}
			s.state.Admission.BeginHandler()
			err = s.handle()
		case s.last != nil:
			s.decide(host)
			return s.passLast(target)
		default:
			s.decide(host)
			return s.pass(next)
		}
	}
	return s.rescue(err)
}

// handles reports whether requestHandler responds. That of a route's last module yields to the route's service, unless
// it is a Worker in front of it.
func (s *Runner) handles() bool {
	yields := s.last != nil && s.hasService && !RunsInFront(s.prog)
	return s.prog.Has(hook.RequestHandler) && !yields
}

var errNoURL = errors.New(
	"fetchUpstream returned no URL: to fall back to the route's service, list the module in use instead of modules",
)

// fetchUpstream runs that hook, if there is one. A module that serves routes with and without a service can rely on
// ctx.service() in it, because it is skipped where only requestHandler can respond.
//
// In the field modules, it needs a service and must choose, because modules there rely on the failure to keep out
// unknown tenants.
func (s *Runner) fetchUpstream() (target hook.Target, err error) {
	inModules := s.last != nil // a step with origin: true cannot have this hook
	applies := s.hasService || (!inModules && !s.handles())
	if applies && s.prog.Has(hook.FetchUpstream) {
		err = s.run(hook.FetchUpstream, func(vm *js.VM) (err error) {
			target, err = s.scope.FetchUpstream(vm)
			if undecided := !target.Chosen() && !s.scope.Answered(); inModules && undecided {
				return cmp.Or(err, errNoURL)
			}
			return err
		})
	}
	if target.Chosen() {
		d := s.state.Decide()
		d.Service = cmp.Or(target.Service, d.Service)
		d.URL = target.URL
		d.Preferred = target.Preferred
	}
	// An unknown address does not fail the request, because an instance can leave at any time.
	if len(target.Preferred) > 0 && !s.warnedOfAddress.Load() {
		if unknown := s.scope.CheckPreferred(target.Preferred); unknown != nil {
			s.warnOnce(&s.warnedOfAddress, "an address in the list from fetchUpstream is skipped", unknown)
		}
	}
	return target, err
}

// handle runs requestHandler.
func (s *Runner) handle() error {
	if s.last != nil && s.hasService {
		return s.handleInFront()
	}
	return s.run(hook.RequestHandler, s.scope.RequestHandler)
}

// decide records for the proxy what the hooks have done before it. host is the request's before they ran.
func (s *Runner) decide(host string) {
	if s.scope.HostChanged() && !s.state.Decisions().OwnHost {
		d := s.state.Decide()
		d.OwnHost = true
		d.ClientHost = host
	}
	if s.last != nil && s.scope.PathChanged() { // after a step, the gateway compares the path with the client's
		s.state.Decide().OwnPath = true
	}
	s.noteHeaders()
}

// pass calls next, and passes what it writes or its error to the hooks.
func (s *Runner) pass(next Next) error {
	modifies := s.prog.Has(hook.ResponseModifier)
	switch {
	case s.readsResponseBody():
		httpmsg.AcceptReadable(s.r.Header)
	case modifies:
	case s.prog.Has(hook.ErrorHandler):
		s.release()
	default:
		s.release()
		return next(s.w, s.r)
	}
	if s.MayRepeat() {
		s.RepeatWith(next)
	}
	s.scope.PassBody()
	w := &siteWriter{runner: s, w: s.w, modifies: modifies, earlier: s.before}
	if modifies && s.setHeaders {
		w.earlier = saveHeader(s.w.Header())
	}
	err := w.serve(next)
	switch {
	case err == nil || w.begun():
		return err
	case w.state == untouched:
		s.before = saveHeader(s.w.Header()) // the client gets the headers that have been set before the error
	}
	return s.rescue(err)
}

// rescue runs errorHandler if the request has failed with cause, which may be nil. If that does not respond, the error
// has the status of the *StatusError in cause, if any.
func (s *Runner) rescue(cause error) error {
	if cause == nil {
		return nil
	}
	status := hookFailure(s.r.Context(), cause)
	upstream := len(s.failures) == 0 // or whatever else is no script
	if s.scope.Answered() {
		if upstream {
			s.logRescuedRequest(cause)
		}
		s.logFailures(zapcore.ErrorLevel, msgFailedAfterResponse)
		return nil
	}
	s.discardHeaders()
	if !s.prog.Has(hook.ErrorHandler) || s.r.Context().Err() != nil || status.Status == http.StatusNotImplemented {
		status.Logged = s.logFailures(zapcore.ErrorLevel, msgHookFailed)
		return status
	}
	var responded bool
	err := s.run(hook.ErrorHandler, func(vm *js.VM) (err error) {
		if s.state.Admission.Refused(status.Status, true) {
			s.scope.Refuse(vm, status.Status)
		}
		responded, err = s.scope.ErrorHandler(vm, causeError{status.Err, status.Status})
		return err
	})
	switch {
	case responded:
		if upstream {
			s.logRescuedRequest(cause)
		}
		s.logFailures(zapcore.WarnLevel, msgHookRescued)
		return nil
	case err != nil && !errors.Is(err, hook.ErrRefused):
		status = hookFailure(s.r.Context(), errors.Join(err, cause))
	}
	status.Logged = s.logFailures(zapcore.ErrorLevel, msgHookFailed)
	s.discardHeaders()
	return status
}
