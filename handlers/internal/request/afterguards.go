package request

import (
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// LateHandler is a policy that runs after the last guard of a request, even if its step is listed earlier.
type LateHandler interface {
	caddyhttp.MiddlewareHandler
	// Concerns reports whether the handler has to run for a request at all.
	Concerns(*http.Request) bool
}

// LateStep is the step of a [LateHandler] that is waiting for the guards.
type LateStep struct {
	Chain   *Chain
	Index   int
	Handler LateHandler
}
