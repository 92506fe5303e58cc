package script

import (
	"context"
	"errors"
	"sync/atomic"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// failure is a hook that has failed.
type failure struct {
	hook int // in hook.Hooks
	err  error
}

// Log messages.
const (
	msgHookFailed          = "a hook failed"
	msgHookRescued         = "a hook failed, and errorHandler responded"
	msgBackgroundFailed    = "a ctx.waitUntil promise was rejected"
	msgFailedAfterResponse = "a hook failed after responding"
	msgRequestRescued      = "a request failed, and a hook responded"
	msgResponseAborted     = "response aborted; the client received only part of it"
)

// reportLoadFailure logs that a module failed to load, and returns the error of its request. state may be nil.
func (rt *Runtime) reportLoadFailure(
	ctx context.Context, state *hook.State, names telemetry.Names, err error,
) *httpmsg.StatusError {
	var fields []zap.Field
	if state != nil {
		fields = state.LogFields(ctx)
	}
	rt.logFailure(zapcore.ErrorLevel, "a module failed to load", names, "", err, fields...)

	statusErr := statusErrorOf(ctx, err)
	statusErr.AlreadyLogged = true
	return statusErr
}

// recordFailure records the failure of a hook, unless the hook is not to blame: the client has left, the request's body
// is too large, or the body of the request or the upstream's response is broken.
func (rn *Runner) recordFailure(err error) {
	tooLarge := errors.Is(err, hook.ErrBodyTooLarge) && rn.currentHook != hook.ResponseModifier
	broken := errors.Is(err, hook.ErrRequestBody) || errors.Is(err, hook.ErrUpstreamBody)
	if rn.req.Context().Err() == nil && !tooLarge && !broken {
		rn.failures = append(rn.failures, failure{rn.currentHook, err})
		rn.keepFirstHookError(err)
	}
}

// keepFirstHookError makes err the hook error of the request, unless the request already has one.
func (rn *Runner) keepFirstHookError(err error) {
	if rn.state.FirstHookError == nil {
		rn.state.FirstHookError = err
	}
}

// logFailures logs and forgets the recorded failures, and reports whether there were any. They are logged here because
// the handler that responds in the end may not log them.
func (rn *Runner) logFailures(level zapcore.Level, message string) (hadFailures bool) {
	hadFailures = len(rn.failures) > 0
	for _, f := range rn.failures {
		if f.err == rn.scope.TruncationError() { //nolint:errorlint // finish logs this very error
			continue
		}
		// errorHandler has itself failed after it had responded, which is more serious than the failure that it has
		// handled.
		if message == msgHookRescued && f.hook == hook.ErrorHandler {
			level = zapcore.ErrorLevel
			message = msgFailedAfterResponse
		}
		rn.logFailure(level, message, hook.Hooks[f.hook].Name, f.err)
	}
	rn.failures = nil
	return hadFailures
}

// recordBackgroundEvent records the result of a hook's ctx.waitUntil work, which no client sees, in the node's events.
func (rn *Runner) recordBackgroundEvent(err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	if scriptErr, ok := errors.AsType[*js.Error](err); ok {
		err = errors.New(SafeReason(scriptErr, rn.modules))
	}
	rn.runtime.Events.RecordAttempt(
		event.Subject{Namespace: rn.names.Namespace, Task: "waitUntil", Name: rn.names.Module},
		err,
	)
}

// reportUnawaitedWork is the [js.Pool.OnUnawaitedWork] of the bundle. It records an event if work that a hook has not
// awaited has failed, or was canceled (cause is nil), because the call itself counts as a success.
func (b *Bundle) reportUnawaitedWork(cause *js.Error) {
	subject := event.Subject{Namespace: b.name().Namespace, Task: "module", Name: b.name().Module}
	if cause == nil {
		b.runtime.Events.Warn(subject, "work that it did not await was canceled", "")
		return
	}
	b.runtime.Events.Warn(subject, "work that it did not await has failed", SafeReason(cause, b.Modules))
}

// warnOnce logs a warning about the running hook, unless warned, a flag of the program, is set already.
func (rn *Runner) warnOnce(warned *atomic.Bool, message string, err error) {
	if !warned.Swap(true) {
		rn.logFailure(zapcore.WarnLevel, message, hook.Hooks[rn.currentHook].Name, err)
	}
}

// logRescuedRequest logs a failure that no script has caused, and that the client does not see.
func (rn *Runner) logRescuedRequest(err error) {
	rn.logFailure(zapcore.WarnLevel, msgRequestRescued, "", err)
}

// logAbortedResponse logs that the rest of a response could not be produced or sent.
func (rn *Runner) logAbortedResponse(err error) {
	level := zapcore.WarnLevel
	if js.KindOf(err) != 0 { // it is the error of a script
		level = zapcore.ErrorLevel
	}
	rn.logFailure(level, msgResponseAborted, hook.Hooks[rn.currentHook].Name, err)
}

// logFailure is [Runtime.logFailure] for a request.
func (rn *Runner) logFailure(level zapcore.Level, message, hookName string, err error) {
	rn.runtime.logFailure(level, message, rn.names, hookName, err, rn.state.LogFields(rn.req.Context())...)
}

// logFailure writes to the logger of a module's console. hookName is "" if no hook has failed.
func (rt *Runtime) logFailure(
	level zapcore.Level, message string, names telemetry.Names, hookName string, err error, fields ...zap.Field,
) {
	if hookName != "" {
		fields = append(fields, zap.String("hook", hookName))
	}
	if kind := js.KindOf(err); kind != 0 {
		fields = append(fields, zap.Stringer("kind", kind))
	}
	if scriptErr, ok := errors.AsType[*js.Error](err); ok && scriptErr.Stack != "" {
		fields = append(fields, zap.String("stack", scriptErr.Stack))
	}
	if names.Route != "" {
		fields = append(fields, zap.String("route", names.Route))
	}
	rt.logger(names).Log(level, message, append(fields, zap.Error(err))...)
}
