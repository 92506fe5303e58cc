package script

import (
	"net/http"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// RunsInFront reports whether prog is a Worker that runs in front of its route's service. One that also has hooks of
// the proxy does not, because it uses those on routes with a service.
func RunsInFront(prog *js.Program) bool {
	proxies := prog.Has(hook.FetchUpstream) || prog.Has(hook.RequestModifier) || prog.Has(hook.ResponseModifier)
	return prog.Member(hook.RequestHandler) && !proxies
}

// RunsInFront is [RunsInFront] for the program of the request.
func (s *Runner) RunsInFront() bool { return RunsInFront(s.prog) }

// RespondInFront runs a Worker whose requests to its own host go to origin. If it throws after
// ctx.passThroughOnException, proxy serves the request.
func (s *Runner) RespondInFront(origin http.RoundTripper, proxy func() error) error {
	s.record.MarkPersonal() // like requestModifier, it may reject the next client, so a cache must not answer for it
	s.scope.SetOrigin(origin)
	err := s.Respond()
	if !s.scope.PassThrough(err) {
		return err
	}
	s.report(zapcore.ErrorLevel, "a Worker failed, and the request was passed to the service")
	s.forget()
	s.release()
	return proxy()
}
