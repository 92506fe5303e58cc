package cache

import (
	"cmp"
	"hash/maphash"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
)

// target is the URL of a request as the cache sees it, after any rewrite.
type target struct{ namespace, scheme, host, path, query string }

// slot identifies the responses for a URL that one route has made for one user.
type slot struct {
	target
	clientPath  string // before any rewrite; a route's parameters come from it
	routedHost  string // the Host header, also behind a proxy
	route, step string
	canary      string // the ID of the canary that served the request, or ""
	user        user
	editsHash   uint64 // of the conditional steps that have edited the request
	upstream    upstreamChoice
	splitIndex  int // which part of the route's traffic split got the request
}

// upstreamChoice is where earlier hooks have sent a request, if not where its route says.
type upstreamChoice struct {
	service, url  string
	preferredHash uint64 // a hash of the list of addresses, or 0 without one
	hostSetByHook bool   // the upstream gets routedHost
}

// user is who a request is authenticated as. The zero value is anonymous.
type user struct {
	id              identity.Key // also set by Caddy's own authentication
	identityHash    uint64       // see [request.State.IdentityHash]
	certificateHash uint64       // a hash of the client certificate, which the site may pass to the upstream in any way
	credentialsHash uint64       // not 0 in the slot for personal responses; see [cacheKey.withCredentials]
	// mayBeSeveralUsers is true if the other fields may be equal for different users. Such a slot has only public
	// responses, so its requests do not get the pages of anonymous clients either.
	mayBeSeveralUsers bool
	// allUsers is true for the slot that all authenticated users share; see [Cache.allUsersKey].
	allUsers bool
}

// cacheKey is a slot and the revision of its route. Responses of a new revision replace those of the old one.
type cacheKey struct {
	slot
	revision uint64
}

var addressSeed = maphash.MakeSeed() //nolint:gochecknoglobals // it never changes

// hashAddresses hashes the first address of a list, and the others in any order. If their order counted, a balancer
// that shuffles six addresses would spread one response over 720 entries. The result is never 0.
func hashAddresses(list []string) uint64 {
	var sum uint64
	for i, address := range list {
		hash := maphash.String(addressSeed, address)
		if i == 0 {
			hash = maphash.Comparable(addressSeed, hash)
		}
		sum += hash
	}
	return sum | 1
}

// keyOf returns the cache key of a request: its URL, route and user, and everything else that earlier steps have
// decided and that may change the response.
func keyOf(r *http.Request, state *request.State) cacheKey {
	key := cacheKey{
		revision: state.RouteRevision,
		target:   targetOf(r, state.Namespace),
	}
	key.clientPath = key.path
	key.routedHost = key.host
	key.route = state.Route
	key.step = state.StepID
	key.user = userOf(r, state)
	key.upstream = upstreamChoiceOf(state)

	original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	wasRewritten := ok && (original.URL.Path != r.URL.Path || original.URL.RawPath != r.URL.RawPath)
	if wasRewritten {
		key.clientPath = original.URL.EscapedPath()
	}

	if state.Chain != nil {
		key.editsHash = state.Chain.EditsHash
		if route := state.Chain.Match.Route; route != nil && route.Share != nil {
			key.splitIndex = route.Share.Index
		}
	}
	if state.InCanary {
		key.canary = *state.CanaryID
	}

	// Behind a trusted proxy, the URL is the one that the proxy's client has requested.
	if trusted, _ := caddyhttp.GetVar(r.Context(), caddyhttp.TrustedProxyVarKey).(bool); trusted {
		key.scheme = cmp.Or(strings.ToLower(r.Header.Get("X-Forwarded-Proto")), key.scheme)
		key.host = cmp.Or(strings.ToLower(r.Header.Get("X-Forwarded-Host")), key.host)
	}
	return key
}

// targetOf returns the URL that the gateway has received in r, after any rewrite.
func targetOf(r *http.Request, namespace string) target {
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	return target{
		namespace: namespace,
		scheme:    scheme,
		host:      strings.ToLower(r.Host),
		path:      r.URL.EscapedPath(),
		query:     r.URL.RawQuery,
	}
}

// upstreamChoiceOf returns the service or upstream that hooks have chosen in place of the route's.
func upstreamChoiceOf(state *request.State) upstreamChoice {
	decided := state.Script.Decisions()
	choice := upstreamChoice{service: decided.Service, hostSetByHook: decided.HostSetByHook}
	if decided.URL != nil {
		choice.url = decided.URL.String()
	}
	if decided.PreferredAddresses != nil {
		choice.preferredHash = hashAddresses(decided.PreferredAddresses)
	}
	return choice
}

// userOf returns the user that earlier steps have identified for a request.
func userOf(r *http.Request, state *request.State) user {
	id := request.IdentityOf(r).Key()
	u := user{
		id:              id,
		identityHash:    state.IdentityHash(),
		certificateHash: request.CertificateHash(r),
		// Earlier code may have examined the client without naming a user.
		mayBeSeveralUsers: state.Script.ClientExamined,
	}
	if hasAuthorization(r, state) && u != (user{}) {
		u.mayBeSeveralUsers = true // even a verified token may be that of a backend that acts for many customers
	}
	return u
}

// hasAuthorization reports whether a request has Authorization, or a token of its session in another header.
func hasAuthorization(r *http.Request, state *request.State) bool {
	return r.Header["Authorization"] != nil || state.HasSessionToken()
}

// allUsersKey returns the key under which the user of k shares responses with others. ok is false unless the options
// allow that and the user is authenticated: anonymous clients stay apart, because a login may be optional. Clients with
// different certificates also stay apart, because a certificate may be unverified.
func (c *Cache) allUsersKey(k cacheKey) (_ cacheKey, ok bool) {
	if !c.SharePublic {
		return k, false
	}
	authenticated := k.user.identityHash != 0 || k.user.id != (identity.Key{})
	k.user = user{certificateHash: k.user.certificateHash, mayBeSeveralUsers: true, allUsers: true}
	return k, authenticated
}

// anyQuery stands for the client's query after a rewrite. The real one is not stored, because it may hold an API key.
const anyQuery = "#"

// invalidationTargets returns the URLs whose invalidation removes the slot.
func (s slot) invalidationTargets() []target {
	if s.clientPath == s.path {
		return []target{s.target}
	}
	return []target{s.target, s.clientTarget(anyQuery)}
}

// clientTarget returns the URL before any rewrite, with the given query.
func (s slot) clientTarget(query string) target {
	return target{namespace: s.namespace, scheme: s.scheme, host: s.host, path: s.clientPath, query: query}
}
