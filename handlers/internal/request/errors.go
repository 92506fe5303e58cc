package request

import (
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// debugHeader carries the cause of a 5xx response when Caddy logs at level DEBUG.
const debugHeader = "X-DGate-Error"

// LogsAtDebugLevel reports whether Caddy logs at level DEBUG.
func LogsAtDebugLevel(log *zap.Logger) bool { return log.Core().Enabled(zap.DebugLevel) }

// ToCaddyError converts a gateway error to a Caddy error. The response has an empty body unless the site has
// handle_errors routes.
func ToCaddyError(w http.ResponseWriter, err error, debug bool) error {
	statusErr, ok := errors.AsType[*httpmsg.StatusError](err)
	if !ok {
		return err
	}
	SetErrorHeaders(w.Header(), err, debug)
	return caddyhttp.Error(statusErr.Status, statusErr.Err)
}

// SetErrorHeaders sets the response headers that belong to a gateway error. If debug is true, they include the cause of
// a 5xx error.
func SetErrorHeaders(h http.Header, err error, debug bool) {
	statusErr, ok := errors.AsType[*httpmsg.StatusError](err)
	if !ok {
		return
	}

	if len(statusErr.Allow) > 0 {
		h.Set("Allow", strings.Join(statusErr.Allow, ", ")) // one header line, because some clients read only the first
	}
	if statusErr.RetryAfter > 0 {
		h.Set("Retry-After", strconv.Itoa(int(math.Ceil(statusErr.RetryAfter.Seconds()))))
	}

	if debug && statusErr.Status >= http.StatusInternalServerError {
		cause := statusErr.Err
		if scriptErr, ok := errors.AsType[*js.Error](err); ok {
			cause = scriptErr
		}
		h.Set(debugHeader, strings.Join(strings.Fields(cause.Error()), " "))
	}
}

// LogError logs an error that is not returned to Caddy, at the level that Caddy would use: ERROR for a 5xx status, and
// otherwise DEBUG. An error that has been logged before also gets DEBUG.
func LogError(log *zap.Logger, r *http.Request, state *State, err error) {
	status := StatusOf(err)
	cause := err
	alreadyLogged := false
	if statusErr, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		cause = statusErr.Err
		alreadyLogged = statusErr.AlreadyLogged
	}

	level := zap.DebugLevel
	if status >= http.StatusInternalServerError && !alreadyLogged {
		level = zap.ErrorLevel
	}

	if entry := log.Check(level, "a request failed"); entry != nil {
		entry.Write(
			zap.Int("status", status),
			zap.String("error", PlainMessage(cause)),
			zap.String(hook.IDField, state.Script.ID()),
			zap.Object("dgate", state),
			redact.RequestField(r),
		)
	}
}

// DetailedError is an error that has more to say in the debug log than to the client, as those of key-auth do. For
// other errors, the log has the result of [PlainMessage].
type DetailedError interface {
	error
	Reason() string
}

// LogOfflineError logs the cause of an error response for the author of a module test, who may know more than a client.
func LogOfflineError(log *zap.Logger, err error) {
	if js.KindOf(err) != 0 { // it is the error of a script
		return // the module's logger has logged it
	}

	status := StatusOf(err)
	if statusErr, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		err = statusErr.Err
	}

	reason := PlainMessage(err)
	if detailed, ok := errors.AsType[DetailedError](err); ok {
		reason = detailed.Reason()
	}
	log.Debug("responded with "+strconv.Itoa(status), zap.Error(errors.New(reason)))
}

func hasErrorRoutes(r *http.Request) bool {
	server, ok := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	return ok && server.Errors != nil && len(server.Errors.Routes) > 0
}

// LogIfHiddenByErrorRoutes logs a 5xx error on a server with handle_errors routes, where Caddy logs it only at level
// DEBUG.
func LogIfHiddenByErrorRoutes(log *zap.Logger, r *http.Request, state *State, err error) {
	statusErr, ok := errors.AsType[*httpmsg.StatusError](err)
	if !ok || statusErr.AlreadyLogged || statusErr.Status < http.StatusInternalServerError {
		return
	}
	if !hasErrorRoutes(r) {
		return
	}

	log.Error(
		"a request failed", zap.Int("status", statusErr.Status), zap.Error(statusErr.Err), zap.Object("dgate", state),
		zap.String(hook.IDField, state.Script.ID()), redact.RequestField(r),
	)
}

// AsStatusError wraps the error of another handler in a [httpmsg.StatusError], with the status of a Caddy error or else
// 500. nil and errors that already have that type are returned unchanged.
func AsStatusError(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		return err
	}

	status := http.StatusInternalServerError
	if handlerErr, ok := errors.AsType[caddyhttp.HandlerError](err); ok && handlerErr.StatusCode != 0 {
		status = handlerErr.StatusCode
	}
	return &httpmsg.StatusError{Status: status, Err: nextError{err}}
}

// nextError wraps the error of the next handler, to give scripts a plain message. Caddy unwraps the original.
type nextError struct{ error }

// IsFromNextHandler reports whether [AsStatusError] has made err from the error of another handler.
func IsFromNextHandler(err error) bool {
	_, ok := errors.AsType[nextError](err)
	return ok
}

// Error omits the ID and trace that Caddy adds for its log.
func (e nextError) Error() string {
	handlerErr, ok := errors.AsType[caddyhttp.HandlerError](e.error)
	switch {
	case !ok:
		return e.error.Error()
	case handlerErr.Err == nil:
		return http.StatusText(handlerErr.StatusCode)
	}
	return handlerErr.Err.Error()
}

// Unwrap returns the original error.
func (e nextError) Unwrap() error { return e.error }

// StatusOf returns the status that a client gets for an error.
func StatusOf(err error) int {
	if handlerErr, ok := errors.AsType[caddyhttp.HandlerError](err); ok && handlerErr.StatusCode != 0 {
		return handlerErr.StatusCode
	}
	if statusErr, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		return statusErr.Status
	}
	return http.StatusInternalServerError
}

// PlainMessage returns the message of an error without the ID and trace that Caddy adds.
func PlainMessage(err error) string { return nextError{err}.Error() }

// RecordRejectionReason makes the cause of the gateway's own 400 or 403 the reason in the access log. err may be nil.
func (s *State) RecordRejectionReason(err error) {
	statusErr, ok := errors.AsType[*httpmsg.StatusError](err)
	if ok && s.Reason == "" && (statusErr.Status == http.StatusBadRequest || statusErr.Status == http.StatusForbidden) {
		s.Reason = PlainMessage(err)
	}
}
