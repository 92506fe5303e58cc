package chain

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// markStepsBeforeCaches marks the steps that a later cache must know about: those that may examine the client, and
// those that may edit only some requests.
func (c *compiled) markStepsBeforeCaches(chain *gateway.Chain) {
	cacheFollows := chain.MayChangeService // a hook may choose another service, whose chain may have a cache
	for i, st := range slices.Backward(c.steps) {
		if cacheFollows {
			c.steps[i].examinesClient = c.mayExamineClient(&st, chain.Steps[st.index].Policy)
			c.steps[i].splitsCache = st.when != nil && !st.traits.NeverRewritesRequest
		}
		cacheFollows = cacheFollows || st.traits.Caches
	}
}

// mayExamineClient reports whether a step may find out who a client is, or tell the upstream about it.
func (c *compiled) mayExamineClient(st *step, policyName string) bool {
	switch t := &st.traits; {
	case t.ChecksAddress: // a list of addresses only admits or rejects
		return false
	case t.AdmitsAsGuard: // a guard admits only some clients, so it must look at them
		return true
	case st.handler == nil, t.CacheSafe: // the hook of a module records what it reads
		return false
	case t.Guard == policy.UnknownGuard:
		return true
	case policyName == "caddy": // a step of Caddy directives reads nothing but its placeholders
		return !t.NeverRewritesRequest && c.describesClient(t.PlaceholderReads)
	default:
		return !t.NeverRewritesRequest
	}
}

// describesClient reports whether placeholders say more about a client than its identity does.
func (c *compiled) describesClient(reads policyinfo.Reads) bool {
	fromClient := func(header string) bool { return !slices.Contains(c.identityHeaders, header) }
	return reads.MayRead(policyinfo.Client) || reads.Cookies != nil || slices.ContainsFunc(reads.Headers, fromClient)
}

// recordClientDependence is called when a step runs, and returns the handler that follows it. If the step may have
// examined the client and passes the request on without identifying a user, that is recorded for the cache.
func (st *step) recordClientDependence(r *http.Request, next caddyhttp.Handler) caddyhttp.Handler {
	if st.splitsCache {
		request.StateOf(r).Chain.NoteEdit(st.index) // the cache keeps the responses to edited requests apart
	}
	if !st.examinesClient {
		return next
	}

	loginBefore := request.LoginOf(r)
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		if request.LoginOf(r) == loginBefore && !st.namesUserInHeaders(r.Header) {
			request.StateOf(r).Script.ClientExamined = true
		}
		return next.ServeHTTP(w, r)
	})
}

// namesUserInHeaders reports whether a step has named the user in an identity header, as forward_auth does. That is not
// enough if it may also pass on a header or cookie of the client.
func (st *step) namesUserInHeaders(h http.Header) bool {
	return !st.traits.PlaceholderReads.IsKnownToRead(policyinfo.Headers) &&
		slices.ContainsFunc(st.traits.IdentityHeaders, func(name string) bool { return h.Get(name) != "" })
}
