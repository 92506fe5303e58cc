package check

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
)

// hostlessCaveats returns a function that says whether a route without hosts serves the i-th path of a guarded route on
// the hosts which that route does not list, or returns "". hosts are those that lead to the namespace.
//
// Changes get no such warning, because Caddy's site may accept only the guarded hosts.
func (c traitCache) hostlessCaveats(n *gateway.Namespace, hosts []string) func(route *router.Route, i int) string {
	search, routes := storedHostSearch(c, n)
	for _, host := range hosts {
		search.namespaceHosts = append(search.namespaceHosts, probeHostOf(host))
	}
	slices.Sort(search.namespaceHosts)
	search.namespaceHosts = slices.Compact(search.namespaceHosts)

	var withHosts, withoutHosts []*router.Route
	for _, route := range routes {
		if lacksHosts(route) {
			withoutHosts = append(withoutHosts, route)
		} else {
			withHosts = append(withHosts, route)
		}
	}

	search.budget.Grant(len(hosts) * patternBudget)
	bypasses := bypassesByPath(search.findThrough(withHosts, withoutHosts))

	return func(route *router.Route, i int) string {
		found := bypasses[namedPath{route.Resource.Name, i}]
		switch {
		case lacksHosts(route) || len(c.denyByDefaultGuards(route)) == 0:
			return ""
		case found != nil:
			return describeHostlessBypass(found[0])
		case search.budget.Exhausted():
			return tooManyHostsCaveat
		}
		return ""
	}
}

// probeHostOf returns a host that stands for a domain's pattern, which may end with a port. A pattern that no route can
// list, such as api.* or a regular expression, stands for a host that no route lists.
func probeHostOf(pattern string) router.HostKey {
	if strings.HasPrefix(pattern, "/") {
		return router.AnyHost
	}
	if host, _, err := net.SplitHostPort(pattern); err == nil {
		pattern = host
	}

	if strings.HasPrefix(pattern, "*.") {
		pattern = strings.TrimPrefix(pattern, "*")
	}
	if strings.Contains(pattern, "*") {
		return router.AnyHost
	}
	return router.HostKey(strings.ToLower(pattern))
}

func describeHostlessBypass(b hostBypass) string {
	hosts := "other hosts"
	if b.host != router.AnyHost {
		hosts += " such as " + b.host.String()
	}

	return fmt.Sprintf(
		"on %s, requests such as %s %s go to route %s, which has no hosts, and reach the same application without %s: "+
			"give both routes the same hosts",
		hosts, b.method, b.path, b.open.route.Resource.Name, b.missing,
	)
}
