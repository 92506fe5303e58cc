package script

import (
	"net/http"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Authenticate runs the hook authenticate, and no other. If the hook fails after it has responded, that is only logged.
// Otherwise, a failure is returned as a *StatusError, and nothing has been written to w.
func (s *Step) Authenticate(w http.ResponseWriter, r *http.Request, info hook.Info) (result hook.AuthResult, _ error) {
	runner, err := s.newRunner(w, r, info)
	if err != nil {
		return result, err
	}
	defer runner.finish()

	hostBeforeHook := r.Host
	err = runner.runHook(hook.Authenticate, func(vm *js.VM) (err error) {
		result, err = runner.scope.Authenticate(vm)
		return err
	})

	if err != nil && !result.Responded {
		runner.discardScriptHeaders()
		statusErr := requestStatusError(r, err)
		statusErr.AlreadyLogged = runner.logFailures(zapcore.ErrorLevel, msgHookFailed)
		return result, statusErr
	}

	if !result.Responded {
		runner.recordDecisions(hostBeforeHook) // lets the proxy know what the hook has changed in the request
	}
	runner.logFailures(zapcore.ErrorLevel, msgFailedAfterResponse)
	return result, nil
}
