package chain

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// mayExamine reports whether a step may find out who a client is, or tell the upstream about it. A list of addresses
// does neither. For a module that is no guard, its hook records what it reads.
func (st *step) mayExamine() bool {
	if st.handler == nil {
		return st.class.Admits
	}
	if st.traits.Phase == policy.PhaseAccess && st.traits.KeepsRequest {
		return false
	}
	judges := st.class.Admits || st.traits.Guard == policy.UnknownGuard && !st.traits.CacheSafe
	sameForAll := st.traits.CacheSafe && st.when.Reads().Only(policyinfo.URL|policyinfo.Captures|policyinfo.User)
	return judges || !st.traits.KeepsRequest && !sameForAll
}

// watchIdentity returns what follows a step. If the step passes a request on that it may have examined, without naming
// a user, that is recorded for the cache.
func (st *step) watchIdentity(r *http.Request, next caddyhttp.Handler) caddyhttp.Handler {
	if !st.watched {
		return next
	}
	before := request.LoginOf(r)
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		if request.LoginOf(r) == before && !st.namesInHeaders(r.Header) {
			request.StateOf(r).State.Examined = true
		}
		return next.ServeHTTP(w, r)
	})
}

// namesInHeaders reports whether a step has named the user in an identity header, as forward_auth does. That is not
// enough if it may also pass on a header or cookie of the client.
func (st *step) namesInHeaders(h http.Header) bool {
	return !st.class.Reads.Does(policyinfo.Headers) &&
		slices.ContainsFunc(st.traits.IdentityHeaders, func(name string) bool { return h.Get(name) != "" })
}
