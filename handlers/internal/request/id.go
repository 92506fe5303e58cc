package request

import (
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"golang.org/x/net/http/httpguts"
)

// idHeader has the request's ID in the gateway's own error responses.
const idHeader = "X-Request-Id"

// caddyUUID supplies the ID of a request. Caddy generates it on first use, and then adds it to the access log.
type caddyUUID struct{ replacer *caddy.Replacer }

// RequestID implements [hook.IDSource].
func (c caddyUUID) RequestID() string {
	id, _ := c.replacer.GetString("http.request.uuid")
	return id
}

// SetIDHeader adds the request's ID to the header of an error response, unless the user has configured another value.
func (s *State) SetIDHeader(h http.Header) {
	if h.Get(idHeader) == "" { // a step that echoes the client's ID leaves it empty if there is none
		h.Set(idHeader, s.Script.ID())
	}

	// A browser would hide it from a page of another origin.
	const exposed = "Access-Control-Expose-Headers"
	if h["Access-Control-Allow-Origin"] != nil && !httpguts.HeaderValuesContainsToken(h[exposed], idHeader) {
		h.Add(exposed, idHeader)
	}
}

// isWritingOwnError reports whether an error response that is being written is the gateway's own: a policy is
// responding, or errorHandler in place of the gateway.
func (s *State) isWritingOwnError() bool {
	policyResponds := s.CurrentPolicy != "" && s.CurrentPolicy != "cache" // a stored response is the upstream's
	return policyResponds || s.Script.RanErrorHandler()
}
