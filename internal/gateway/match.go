package gateway

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Match is the result of routing a request.
type Match struct {
	Route   *Route // nil with an error
	Routing router.Match
	Client  *clientcert.Client // nil unless the domain has verified a client certificate
	// ClientDomain is the domain that has verified Client. It is set if Client is.
	ClientDomain *router.Domain

	namespace *Namespace // nil if the request has none
	splitTurn uint64     // selects the share of a traffic split; see [Match.PickSplitShare]
	port      int        // see [PortOf]
}

// NamespaceByPort is passed instead of the name of a namespace, to select the namespace among the domains that list
// the request's local port.
const NamespaceByPort = "/port"

// PortOf returns the port whose domains apply to a request, which is 0 unless ns is [NamespaceByPort].
func PortOf(ns string, r *http.Request) int {
	if ns != NamespaceByPort {
		return 0
	}
	addr, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return router.LocalPort(addr)
}

// MatchIn finds the route of a request in the namespace ns of t, or in that of its host if ns is empty or
// [NamespaceByPort]. The error is a *StatusError: 400 for a malformed host, 404 without a namespace, 403 if the host is
// not allowed, 421 for a TLS request whose certificate existed only for a domain that is gone, or that of the router.
// With an error, the match still has its namespace, if any. For a route that splits its traffic into shares, the match
// has the first until [Match.PickSplitShare] is called. For client certificates, see [ErrClientRefused].
func (g *Gateway) MatchIn(t *Table, ns string, r *http.Request) (Match, error) {
	return g.MatchWithEvaluator(t, ns, r, g.options.Load())
}

// MatchWithEvaluator is MatchIn with another evaluator for the conditions of routes.
func (g *Gateway) MatchWithEvaluator(t *Table, ns string, r *http.Request, conditions router.Evaluator) (Match, error) {
	if _, ok := resource.NormalizeHostHeader(r.Host); !ok {
		return Match{}, httpmsg.Errorf(http.StatusBadRequest, "malformed host %q", r.Host)
	}

	m := Match{port: PortOf(ns, r)}
	// A host is misdirected if it has a certificate only because of a domain that no longer matches it. With by_port
	// (a port other than 0) that cannot happen, because handshakes on such a port never get a cached certificate that
	// the port's domains do not allow.
	mayBeMisdirected := m.port == 0 && r.TLS != nil && g.domainObserver != nil
	if mayBeMisdirected && g.domainObserver.Misdirected(resource.CanonicalHost(r.Host)) {
		return m, httpmsg.Errorf(http.StatusMisdirectedRequest, "no domain needs certificates for %s any more", r.Host)
	}

	var err error
	m.namespace, err = g.selectNamespace(t, ns, m.port, r)
	// A refusal takes precedence, because a request with another error may fall through to Caddy's next handler.
	if refusal := m.admitClient(t.Domains, r); refusal != nil {
		return m, refusal
	}
	if err != nil {
		return m, err
	}

	if m.Routing, err = m.namespace.Router.Match(r, conditions); err != nil {
		return m, err
	}

	// A route with a traffic split is matched as its first share, until [Match.PickSplitShare] is called.
	if shares := m.Routing.Route.Shares; shares != nil {
		m.Routing.Route = shares[0]
	}
	m.Route = RouteOf(m.Routing.Route)
	return m, nil
}

// selectNamespace returns the namespace ns of t or, if ns is empty or [NamespaceByPort], that of the request's host on
// port. If that host is not allowed, it returns both the namespace and an error.
func (g *Gateway) selectNamespace(t *Table, ns string, port int, r *http.Request) (*Namespace, error) {
	if ns != "" && ns != NamespaceByPort {
		namespace := t.Namespaces[ns]
		if namespace == nil {
			return nil, httpmsg.Errorf(http.StatusNotFound, "namespace not found: %s", ns)
		}
		return namespace, nil
	}

	opts := g.options.Load()
	host := resource.CanonicalHost(r.Host)
	namespace := t.NamespaceOn(port, host, !opts.NoDefaultNamespace)
	if namespace == nil {
		return nil, httpmsg.Errorf(http.StatusNotFound, "no namespace for %s", r.Host)
	}
	if opts.allowedDomainIndex != nil {
		if _, ok := opts.allowedDomainIndex.Find(host); !ok {
			return namespace, httpmsg.Errorf(http.StatusForbidden, "domain not allowed: %s", r.Host)
		}
	}
	return namespace, nil
}

// Holds implements [router.Evaluator].
func (o *Options) Holds(route *router.Route, r *http.Request, reading router.Reading) (bool, int, error) {
	if o.Policies == nil {
		return false, 0, errors.New("this gateway cannot evaluate conditions")
	}
	return o.Policies.Holds(RouteOf(route).When, r, reading)
}

// HasSteps reports whether the request must pass steps before it is served: those of its route, or those of another
// route that an upstream may take its path for.
func (m Match) HasSteps() bool { return m.Route.Chain != nil || m.Routing.Ambiguity != nil }

// Names returns the names of the resources behind the match.
func (m Match) Names() telemetry.Names { return m.Route.Names }

// Revision changes with each edit of the route, or of its namespace, service or modules.
func (m Match) Revision() uint64 { return m.Route.revision }

// RunsScripts reports whether the route has hooks, or modules as steps.
func (m Match) RunsScripts() bool { return m.Route.NeedsParams }

// ModuleVersions names the modules of the route with their versions, as in "auth@42". It is empty if there are none.
func (m Match) ModuleVersions() string {
	if m.Route.FinalModule == nil {
		return ""
	}

	names := make([]string, len(m.Route.FinalModule.Modules))
	for i, module := range m.Route.FinalModule.Modules {
		names[i] = fmt.Sprintf("%s@%d", module.Name, module.Version)
	}
	return strings.Join(names, ", ")
}

// JSONErrors reports whether the request's namespace has the setting "errors: json". If so, cors has the CORS steps of
// the namespace, or is nil.
func (m Match) JSONErrors() (cors *Chain, ok bool) {
	if m.namespace == nil {
		return nil, false
	}
	return m.namespace.cors, m.namespace.Resource.Errors == resource.ErrorsJSON
}

// ScriptReason is [script.SafeReason] for the modules of the route and its steps.
func (m Match) ScriptReason(scriptErr *js.Error) string {
	if m.Route == nil {
		return script.SafeReason(scriptErr, nil)
	}
	return script.SafeReason(scriptErr, slices.Concat(m.Route.moduleLists()...))
}

// moduleLists returns the modules of the route and of each of its steps.
func (rt *Route) moduleLists() (all [][]*resource.Module) {
	for _, s := range rt.Scripts() {
		all = append(all, s.Modules)
	}
	return all
}

// Namespace returns the name of the request's namespace, or "" if it has none.
func (m Match) Namespace() string {
	if m.namespace == nil {
		return ""
	}
	return m.namespace.Resource.Name
}
