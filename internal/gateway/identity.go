package gateway

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// PassesIdentity reports whether the request can reach a service with identity headers. Steps and hooks can send it to
// any service of its namespace.
func (m Match) PassesIdentity() bool { return m.namespace != nil && m.namespace.passesIdentity }

// DropIdentityHeaders removes the client's values of the service's identity headers, so that no step or hook relies on
// them. credentials names the headers from which a step reads credentials, and these stay until the request is proxied.
func (m Match) DropIdentityHeaders(h http.Header, credentials []string) {
	if m.Route.Service == nil {
		return
	}
	for name := range m.Route.Service.IdentityHeaders {
		if !listsHeader(credentials, name) {
			delete(h, name)
		}
	}
}

// ReservesHeaders reports whether the request's namespace has identity headers.
func (m *Match) ReservesHeaders() bool {
	return m.namespace != nil && len(m.namespace.identity.reservedHeaders) > 0
}

// IsReservedHeader reports whether a service or a step of the request's namespace uses a header, given by its canonical
// name, to tell an upstream who the client is. No client may send it on any route: an application often has several
// routes and services, and trusts its identity headers through all of them.
func (m *Match) IsReservedHeader(name string) bool {
	return m.namespace != nil && m.namespace.ReservesHeader(name)
}

// ReservesHeader is like [Match.IsReservedHeader] for all requests of a namespace.
func (n *Namespace) ReservesHeader(name string) bool {
	return n.identity.reservedHeaders[hyphenated(name)]
}

// CanReserveHeader reports whether a header, given by its canonical name, is reserved once a step sets it from the
// identity.
func CanReserveHeader(name string) bool { return !slices.Contains(neverReserved, name) }

// IdentityHeadersOfService returns the headers that a service, its steps and its proxy set from the identity.
func IdentityHeadersOfService(service *resource.Service) []string {
	return identityUseOfService(service).identityHeaders
}

// ReadsCredentialsFrom reports whether a step of the route, which may be nil, reads credentials from a header.
func (rt *Route) ReadsCredentialsFrom(header string) bool {
	return rt != nil && rt.identity != nil && listsHeader(rt.identity.credentialHeaders, header)
}

func listsHeader(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
}

// hyphenated turns a canonical name such as X_user or X.user into X-User, because CGI and PHP cannot tell them apart.
func hyphenated(name string) string {
	if strings.IndexByte(name, '_') < 0 && strings.IndexByte(name, '.') < 0 {
		return name
	}
	return http.CanonicalHeaderKey(strings.ReplaceAll(strings.ReplaceAll(name, "_", "-"), ".", "-"))
}

// identityUse is what a route or a service does with the identity of clients.
type identityUse struct {
	identityHeaders   []string
	credentialHeaders []string
	logins            []policyinfo.Login
	identifiesClients bool // set only for a service
}

// identityUseOf returns what steps do with the identity of clients, or nil if they do nothing.
func identityUseOf(steps []resource.Step) *identityUse {
	var use identityUse
	for _, step := range steps {
		traits := step.Traits()
		use.identityHeaders = append(use.identityHeaders, traits.IdentityHeaders...)
		use.credentialHeaders = append(use.credentialHeaders, traits.CredentialHeaders...)
		if traits.Login != (policyinfo.Login{}) {
			use.logins = append(use.logins, traits.Login)
		}
	}

	if use.identityHeaders == nil && use.credentialHeaders == nil && use.logins == nil {
		return nil
	}
	return new(use)
}

// identityUseOfService returns what a service and its steps do with the identity of clients.
func identityUseOfService(service *resource.Service) *identityUse {
	use := identityUseOf(service.Steps())
	if use == nil {
		use = new(identityUse)
	}
	use.identityHeaders = slices.AppendSeq(use.identityHeaders, maps.Keys(resource.IdentityHeadersOf(service)))
	use.identifiesClients = slices.ContainsFunc(service.Steps(), func(step resource.Step) bool {
		return step.Traits().IdentifiesClients
	})
	return use
}

// namespaceIdentity sums up the [identityUse] of all routes and services of a namespace.
type namespaceIdentity struct {
	reservedHeaders map[string]bool // by the result of hyphenated
	logins          loginsByHost
	hasServiceLogin bool                               // whether a step of any service identifies clients
	ofServices      map[*resource.Service]*identityUse // saves the next version of the namespace from decoding them
}

// neverReserved are the headers that stay a client's own, even if a step sets them from the identity.
var neverReserved = []string{
	// Credentials that an upstream verifies itself.
	"Authorization", "Proxy-Authorization", "Cookie", "X-Api-Key",

	// The message and its way through proxies.
	"Connection", "Content-Length", "Content-Type", "Host", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	"Content-Digest", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Range", "Date", "Expect",
	"Max-Forwards", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto",

	// What the client asks for.
	"Accept", "Accept-Charset", "Accept-Encoding", "Accept-Language", "Cache-Control", "Idempotency-Key",
	"If-Match", "If-Modified-Since", "If-None-Match", "If-Range", "If-Unmodified-Since", "Last-Event-Id",
	"Pragma", "Prefer", "Priority", "Range", "Save-Data", "Sec-Websocket-Protocol",

	// What a browser says about itself.
	"Dnt", "Origin", "Referer", "Sec-Gpc", "User-Agent", "X-Requested-With",

	// Tracing.
	"B3", "Baggage", "Traceparent", "Tracestate", "X-Correlation-Id", "X-Request-Id",
}

// collectIdentity sets n.identity. The routes and services of n must be up to date. prev is its previous version.
func (n *Namespace) collectIdentity(prev *Namespace) {
	all := &n.identity
	all.ofServices = map[*resource.Service]*identityUse{}
	all.reservedHeaders = map[string]bool{}

	// A hook can choose a service that no route names, on any host.
	unroutedLogins := map[string][]policyinfo.Login{}
	for name, service := range n.Services {
		res := service.Resource
		if res.Use == nil && res.IdentityHeaders == nil {
			continue
		}

		use := prev.identity.ofServices[res]
		if use == nil {
			use = identityUseOfService(res)
		}
		all.ofServices[res] = use
		all.reserve(use.identityHeaders)
		all.hasServiceLogin = all.hasServiceLogin || use.identifiesClients
		if use.logins != nil {
			unroutedLogins[name] = use.logins
		}
	}

	addRoute := func(route *Route) {
		if route.identity != nil {
			all.reserve(route.identity.identityHeaders)
			all.logins.addRoute(route)
			delete(unroutedLogins, route.Names.Service)
		}
	}
	for _, route := range n.Routes {
		addRoute(route)
		for _, share := range route.shares {
			addRoute(share)
		}
	}
	for _, logins := range unroutedLogins {
		all.logins.add(logins, []router.HostKey{router.AnyHost})
	}
	all.logins.findImposed(n.Routes)

	for _, name := range neverReserved {
		delete(all.reservedHeaders, name)
	}
}

func (all *namespaceIdentity) reserve(headers []string) {
	for _, name := range headers {
		all.reservedHeaders[hyphenated(http.CanonicalHeaderKey(name))] = true
	}
}
