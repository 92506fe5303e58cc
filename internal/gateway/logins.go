package gateway

import (
	"iter"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// loginsByHost has the logins of a namespace, by the hosts on which their credentials are withheld. For cookies, those
// are all hosts. A Basic login on another host may be meant for its upstream, so it is withheld only where the
// namespace can ask for it.
type loginsByHost struct {
	lists map[router.HostKey][]policyinfo.Login
	added map[loginOnHost]bool

	routesWithHosts []*Route           // those that have a Basic login, and list hosts
	imposed         []policyinfo.Login // their Basic logins that open routes ask for on other hosts
	openRoutes      router.OpenRoutes
}

type loginOnHost struct {
	login policyinfo.Login
	host  router.HostKey
}

func isBasicLogin(login policyinfo.Login) bool { return login.Htpasswd != "" }

// addRoute records the logins of a route, or of one share of its split. route.identity must not be nil.
func (l *loginsByHost) addRoute(route *Route) {
	hosts := route.HostKeys()
	l.add(route.identity.logins, hosts)
	if hosts[0] != router.AnyHost && slices.ContainsFunc(route.identity.logins, isBasicLogin) {
		l.routesWithHosts = append(l.routesWithHosts, route)
	}
}

// add records logins whose steps run on the given hosts.
func (l *loginsByHost) add(logins []policyinfo.Login, hosts []router.HostKey) {
	for _, login := range logins {
		if !isBasicLogin(login) {
			l.addOnHost(login, router.AnyHost)
			continue
		}
		for _, host := range hosts {
			l.addOnHost(login, host)
		}
	}
}

func (l *loginsByHost) addOnHost(login policyinfo.Login, host router.HostKey) {
	if l.lists == nil {
		l.lists = map[router.HostKey][]policyinfo.Login{}
		l.added = map[loginOnHost]bool{}
	}
	if key := (loginOnHost{login, host}); !l.added[key] {
		l.added[key] = true
		l.lists[host] = append(l.lists[host], login)
	}
}

// findImposed sets l.imposed, after all routes of the namespace have been added.
func (l *loginsByHost) findImposed(routes map[string]*Route) {
	if l.routesWithHosts == nil {
		return
	}
	for _, route := range routes {
		l.openRoutes.Add(route.Route)
	}

	seen := map[policyinfo.Login]bool{}
	for _, route := range l.routesWithHosts {
		if !l.openRoutes.MayLeadTo(route.Route) {
			continue
		}
		for _, login := range route.identity.logins {
			if isBasicLogin(login) && !seen[login] {
				seen[login] = true
				l.imposed = append(l.imposed, login)
			}
		}
	}
}

// HasLogins reports whether a step of the request's namespace has a [policyinfo.Login].
func (m *Match) HasLogins() bool {
	return m.namespace != nil && m.namespace.identity.logins.lists != nil
}

// Logins yields the logins of all routes of the namespace whose credentials a browser may send to a host, which is the
// value of a Host header. [Match.HasLogins] must be true.
func (m *Match) Logins(host string) iter.Seq[policyinfo.Login] {
	return func(yield func(policyinfo.Login) bool) {
		m.namespace.identity.logins.each(resource.CanonicalHost(host), yield)
	}
}

func (l *loginsByHost) each(host string, yield func(policyinfo.Login) bool) {
	// The keys are the whole host, each suffix that begins with a dot, and the empty suffix, which is router.AnyHost.
	for i := max(0, len(host)-resource.MaxHost); i <= len(host); i++ { // no key is longer
		if i > 0 && i < len(host) && host[i] != '.' {
			continue
		}
		for _, login := range l.lists[router.HostKey(host[i:])] {
			if !yield(login) {
				return
			}
		}
	}

	if l.imposed != nil && l.openRoutes.MayServe(host) {
		slices.Values(l.imposed)(yield)
	}
}
