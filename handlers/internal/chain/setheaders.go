package chain

import (
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// The policy llm removes the headers by which a client chooses an account at the provider, but keeps them if a step has
// set them. If the client and a step choose the same account, comparing values cannot show who set a header, so steps
// record the headers that they set. Modules do so through their Headers object.

// recordHeadersSetBySteps fills in the field setHeaders of the steps.
func (c *compiled) recordHeadersSetBySteps() {
	for i, st := range c.steps {
		if setter, ok := st.handler.(policyinfo.HeaderSetter); ok {
			c.steps[i].setHeaders = setter.SetHeaders()
		}
	}
}

// recordSetHeadersThen returns a handler that records the headers that the step has set, and then calls next.
func (st *step) recordSetHeadersThen(next caddyhttp.Handler) caddyhttp.Handler {
	if len(st.setHeaders) == 0 {
		return next
	}

	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		state := request.StateOf(r)
		for _, name := range st.setHeaders {
			state.Script.NoteSetHeader(name, r.Header[name])
		}
		return next.ServeHTTP(w, r)
	})
}
