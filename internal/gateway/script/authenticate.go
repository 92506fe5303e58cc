package script

import (
	"net/http"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Authenticate runs the hook authenticate, and no other. An error is a *StatusError, and nothing has been written to w.
func (s *Step) Authenticate(w http.ResponseWriter, r *http.Request, info hook.Info) (verdict hook.Verdict, _ error) {
	v, err := s.start(w, r, info)
	if err != nil {
		return verdict, err
	}
	defer v.finish()
	host := r.Host
	err = v.run(hook.Authenticate, func(vm *js.VM) (err error) {
		verdict, err = v.scope.Authenticate(vm)
		return err
	})
	if err == nil && !verdict.Responded {
		v.decide(host)
	}
	if err == nil || verdict.Responded {
		v.report(zapcore.ErrorLevel, tooLate)
		return verdict, nil
	}
	v.forget()
	status := hookFailure(r.Context(), err)
	status.Logged = v.report(zapcore.ErrorLevel, hookFailed)
	return verdict, status
}
