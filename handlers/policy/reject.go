package policy

import (
	"fmt"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// ErrorWriter is a handler that writes the error responses of its routes, in place of `errors: json` and Caddy's
// handle_errors. It also gets the errors of the steps before it, if its own condition holds.
type ErrorWriter interface {
	// WriteError writes the header and the body. Headers such as Retry-After are set. The message is meant for the
	// client.
	WriteError(w http.ResponseWriter, r *http.Request, status int, message string)
}

// Reject is [caddyhttp.Error] with a message that the client may read. An [ErrorWriter] gets it in place of a generic
// one.
func Reject(status int, format string, args ...any) error {
	return caddyhttp.Error(status, request.PublicError(fmt.Sprintf(format, args...)))
}
