package redact

import (
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap/zapcore"
)

// A module may put a secret in a header of any name, so logs hide every header that a module has written.

const (
	// StateVar is the request variable that holds a [State].
	StateVar = "dgate.trace"

	scriptedVar = "dgate.scripted"
)

// State is what this package needs of a request's state.
type State interface {
	// IsModuleHeader reports whether a module has written a header of the request.
	IsModuleHeader(name string) bool
}

// MarkScripted declares that the gateway itself sends r, for example for a script. All headers of r then count as
// written by a module.
func MarkScripted(r *http.Request) { caddyhttp.SetVar(r.Context(), scriptedVar, true) }

func isScripted(r *http.Request) bool { return caddyhttp.GetVar(r.Context(), scriptedVar) == true }

// withoutModuleHeaders returns a request in which the values of the headers that modules have written are redacted,
// unless the server has log_credentials. It copies the request only if there is something to redact.
func withoutModuleHeaders(logged caddyhttp.LoggableHTTPRequest) caddyhttp.LoggableHTTPRequest {
	if logged.ShouldLogCredentials {
		return logged
	}

	r := logged.Request
	state, _ := caddyhttp.GetVar(r.Context(), StateVar).(State)
	scripted := isScripted(r)

	var cleaned http.Header
	for name := range r.Header {
		fromModule := scripted || (state != nil && state.IsModuleHeader(name))
		if !fromModule {
			continue
		}
		if cleaned == nil {
			cleaned = r.Header.Clone()
		}
		cleaned[name] = []string{redacted}
	}

	if cleaned != nil {
		logged.Request = r.WithContext(r.Context()) // a shallow copy
		logged.Header = cleaned
	}
	return logged
}

// canceledByScript reports whether the error among the fields of a log entry means only that a script has stopped
// reading the response to its call. Caddy's proxy mistakes that for a client that has left, and logs a warning.
func canceledByScript(scriptRequest *http.Request, fields []zapcore.Field) bool {
	return slices.ContainsFunc(fields, func(f zapcore.Field) bool {
		err, isError := f.Interface.(error)
		return isError && (errors.Is(err, io.ErrClosedPipe) || scriptRequest.Context().Err() != nil)
	})
}
