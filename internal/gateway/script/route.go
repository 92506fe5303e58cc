package script

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Begin starts the hooks of a route. The caller must call Finish, unless there is an error, which is a *StatusError.
func (c *Bundle) Begin(
	w http.ResponseWriter, r *http.Request, record *Record, info hook.Info, traced bool,
) (*Runner, error) {
	u, err := c.load(r.Context())
	if err != nil {
		return nil, c.runtime.unloaded(r.Context(), record.Names, err)
	}
	return c.newRunner(w, r, u, record.Names, info, traced).watch(record), nil
}

// Respond runs the hooks of a route without a service.
func (s *Runner) Respond() error {
	if responded, err := s.modifyRequest(); responded || err != nil {
		return err
	}
	if !s.prog.Has(hook.RequestHandler) {
		return httpmsg.Errorf(
			http.StatusNotImplemented, "route %s has no service, and module %s has no requestHandler", s.names.Route,
			s.prog.Entry(),
		)
	}
	return s.run(hook.RequestHandler, s.scope.RequestHandler)
}

// Prepared is the result of the hooks that run before the proxy.
type Prepared struct {
	Responded  bool // a hook has responded, so nothing is to be proxied
	Path, Host bool // a hook has changed them
	Reads      bool // responseModifier may read the body
}

// BeforeProxy runs fetchUpstream, whose URL it passes to redirect, and requestModifier.
func (s *Runner) BeforeProxy(redirect func(*url.URL) error) (Prepared, error) {
	if s.prog.Has(hook.FetchUpstream) {
		err := s.run(hook.FetchUpstream, func(vm *js.VM) error {
			u, err := s.scope.FetchUpstream(vm)
			if err != nil || s.scope.Answered() {
				return err
			}
			return redirect(u)
		})
		if err != nil || s.scope.Answered() {
			return Prepared{Responded: true}, err
		}
	}
	if responded, err := s.modifyRequest(); responded || err != nil {
		return Prepared{Responded: true}, err
	}
	header := s.w.Header()
	for _, name := range hook.Framing {
		delete(header, name)
	}
	for name := range header {
		if !s.before.has(name) {
			s.preset = append(s.preset, name)
		}
	}
	p := Prepared{Path: s.scope.PathChanged(), Host: s.scope.HostChanged(), Reads: s.reads()}
	modifies := s.prog.Has(hook.ResponseModifier)
	if modifies || s.prog.Has(hook.ErrorHandler) {
		s.scope.PassBody()
	}
	if !modifies {
		s.release()
	}
	return p, nil
}

// ModifyResponse runs responseModifier on the upstream's response. A header that an earlier hook has set replaces the
// upstream's, and one that responseModifier sets replaces both.
func (s *Runner) ModifyResponse(res *http.Response) error {
	for _, name := range s.preset {
		delete(res.Header, name)
	}
	if !s.prog.Has(hook.ResponseModifier) {
		return nil
	}
	s.modifyErr = s.run(hook.ResponseModifier, func(vm *js.VM) error {
		return s.scope.StartResponseModifier(vm, res, s.bodies, s.repeater).Finish()
	})
	if s.modifyErr == nil {
		s.release() // sending the body needs no VM
	}
	for _, name := range s.preset {
		if _, again := res.Header[name]; again {
			delete(s.w.Header(), name)
		}
	}
	return s.modifyErr
}

// AfterProxy returns the error of the proxy, or that of responseModifier if it has caused it.
func (s *Runner) AfterProxy(err error) error {
	switch ctx := s.r.Context(); {
	case err == nil || s.modifyErr == nil:
		return err
	case errors.Is(s.modifyErr, hook.ErrBodyTooLarge): // the upstream's, not the client's
		return &httpmsg.StatusError{Status: http.StatusInternalServerError, Err: s.modifyErr}
	case errors.Is(s.modifyErr, hook.ErrUpstreamBody) && ctx.Err() == nil:
		return httpmsg.UpstreamError(ctx, s.modifyErr)
	default:
		return hookFailure(ctx, s.modifyErr)
	}
}
