package check

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxExamined limits how many similar routes are examined, and maxNear how many similar resources are shown.
const (
	maxExamined = 1000
	maxNear     = 5
)

// neighbour is a route whose paths begin like the request's path.
type neighbour struct {
	route           *router.Route
	commonPrefix    int  // in bytes
	isForOtherHosts bool // the route does not have the request's host
}

// similarity is higher for routes that are more like the request.
func (n neighbour) similarity() int {
	if n.isForOtherHosts {
		return n.commonPrefix - math.MaxInt32 // ranks below all routes that have the host
	}
	return n.commonPrefix
}

// explainNearRoutes lists the routes that are similar to a request, most similar first, each with the reason why it
// does not get the request. winner is the router's entry that has matched, or nil.
func explainNearRoutes(
	ns *gateway.Namespace, r *http.Request, conditions offlineEvaluator, method, path string, winner *router.Entry,
) (explanations []explain.Other) {
	request := routedRequest{r: r, conditions: conditions, method: method, path: path, winner: winner}
	for _, near := range request.neighboursIn(ns) {
		why := request.whyNotRoutedTo(near)
		if why == "" {
			continue
		}

		explanations = append(explanations, explain.Other{
			Kind: "route", Namespace: ns.Resource.Name, Name: near.route.Resource.Name, Why: why,
		})
		if len(explanations) == maxNear {
			break
		}
	}
	return explanations
}

// routedRequest is a request whose routing is being explained.
type routedRequest struct {
	r            *http.Request
	conditions   offlineEvaluator
	method, path string
	winner       *router.Entry // the entry that has matched, or nil
}

// neighboursIn returns up to maxExamined routes that are similar to the request but do not get it, most similar first.
func (q routedRequest) neighboursIn(ns *gateway.Namespace) []neighbour {
	var neighbours []neighbour
	host := router.HostKey(resource.CanonicalHost(q.r.Host))
	for _, compiled := range ns.Routes {
		route := compiled.Route
		isWinner := q.winner != nil && route == q.winner.Route
		commonPrefix, matchesLiteral := pathSimilarity(route, q.path)
		if !isWinner && (commonPrefix > len("/") || matchesLiteral) { // all paths share the first slash
			neighbours = append(neighbours, neighbour{
				route: route, commonPrefix: commonPrefix, isForOtherHosts: !route.HasHost(host),
			})
		}
	}

	slices.SortFunc(neighbours, func(a, b neighbour) int {
		return cmp.Or(
			cmp.Compare(b.similarity(), a.similarity()),
			cmp.Compare(a.route.Resource.Name, b.route.Resource.Name),
		)
	})
	return neighbours[:min(len(neighbours), maxExamined)]
}

// whyNotRoutedTo says why a similar route does not get the request. It returns "" if the route is not worth listing.
func (q routedRequest) whyNotRoutedTo(near neighbour) string {
	difference, pathAndMethodMatch := explainMiss(near.route, q.method, q.path)
	if near.isForOtherHosts {
		winnerNamesHost := q.winner != nil && q.winner.Host != router.AnyHost
		if !pathAndMethodMatch || winnerNamesHost {
			return ""
		}
		return "its hosts are " + joinAbbreviated(near.route.Resource.Hosts)
	}

	if !pathAndMethodMatch {
		// That the paths simply differ is worth saying only if no route has matched.
		if difference == "" && q.winner == nil {
			return "its paths are " + strings.Join(near.route.Resource.Paths, ", ")
		}
		return difference
	}

	if problem := explainUnmetCondition(near.route, q.r, q.conditions, q.method, q.path, q.winner); problem != "" {
		return problem
	}
	if q.winner == nil {
		return "" // the route matches, but the request's path was rejected
	}
	return describePrecedence(q.winner)
}

// describePrecedence says by which host, path and condition an entry wins.
func describePrecedence(winner *router.Entry) string {
	route := winner.Route.Resource
	text := fmt.Sprintf("%s takes precedence, with %s", route.Name, winner.Host.String()+route.Paths[winner.Index])
	if route.When != "" {
		text += " and its condition"
	}
	return text
}

// pathSimilarity returns the length of the longest common prefix of path and any of the route's patterns, ignoring
// case, and whether the whole literal prefix of a pattern matches.
func pathSimilarity(route *router.Route, path string) (commonPrefix int, matchesLiteral bool) {
	for _, pattern := range route.Patterns {
		literal := pattern.Text
		if !pattern.IsLiteral {
			literal = literal[:strings.IndexAny(literal, "{*")]
		}

		i := 0
		for i < min(len(literal), len(path)) && strings.EqualFold(literal[i:i+1], path[i:i+1]) {
			i++
		}
		commonPrefix = max(commonPrefix, i)
		matchesLiteral = matchesLiteral || i == len(literal)
	}
	return commonPrefix, matchesLiteral
}

// explainUnmetCondition is for a route that matches the request's host, method and path. If the route would take
// precedence over winner but for its condition, it says what is wrong with the condition. Otherwise it returns "".
func explainUnmetCondition(
	route *router.Route, r *http.Request, conditions offlineEvaluator, method, path string, winner *router.Entry,
) string {
	if route.Resource.When == "" {
		return ""
	}

	// Find the entry of this route that would match if its condition held, using a router that has only this route.
	alone := routerOf(map[string]*router.Route{route.Resource.Name: route})
	probe := router.Probe{
		Host:           router.HostKey(resource.CanonicalHost(r.Host)),
		TrueConditions: [2]string{route.Resource.When},
	}
	entry := alone.Find(probe, method, path)
	if winner != nil && router.Compare(winner, entry) < 0 { // winner ranks higher anyway
		return ""
	}

	if input := conditions.inputNeedingRealRequest(route); input != "" {
		return "it takes precedence if its condition holds, which depends on " + input + ": " + route.Resource.When
	}
	holds, err := alone.Holds(entry, r, conditions, method, path)
	switch {
	case err != nil:
		return "its condition cannot be evaluated: " + route.Resource.When
	case !holds:
		return "its condition does not hold: " + route.Resource.When
	}
	return ""
}

// explainMiss reports whether a route would match, apart from hosts, conditions and other routes. If it nearly matches,
// why names the difference: the method, a trailing slash or the case.
func explainMiss(route *router.Route, method, path string) (why string, pathAndMethodMatch bool) {
	alone := routerOf(map[string]*router.Route{route.Resource.Name: route})
	// The probe stands for a request that has one of the route's hosts and meets its condition.
	probe := router.Probe{Host: route.HostKeys()[0], TrueConditions: [2]string{route.Resource.When}}
	if alone.Find(probe, method, path) != nil {
		return "", true
	}

	allowedMethods := func(path string) []string { return alone.AllowedMethods(probe, path) }
	if methods := allowedMethods(path); methods != nil {
		return "it does not accept " + method + ", only " + strings.Join(methods, ", "), false
	}

	withoutSlash := strings.TrimSuffix(path, "/")
	switch {
	case withoutSlash != path && allowedMethods(withoutSlash) != nil:
		return "its path has no trailing slash", false
	case allowedMethods(path+"/") != nil:
		return "its path has a trailing slash", false
	}

	for _, pattern := range route.Patterns {
		if strings.EqualFold(pattern.Text, path) {
			return "the case differs from its path " + pattern.Text, false
		}
	}
	return "", false
}

// routesInOtherNamespaces finds routes of other namespaces that would take the request.
func routesInOtherNamespaces(
	t *gateway.Table, current *gateway.Namespace, r *http.Request, conditions router.Evaluator, method, path string,
) (explanations []explain.Other) {
	for _, name := range slices.Sorted(maps.Keys(t.Namespaces)) {
		n := t.Namespaces[name]
		if n == current {
			continue
		}
		if entry := n.Router.Lookup(r, conditions, method, path); entry != nil {
			explanations = append(explanations, explain.Other{
				Kind:      "route",
				Namespace: name,
				Name:      entry.Route.Resource.Name,
				Why:       describeNamespaceHosts(t.Domains, name),
			})
			if len(explanations) == maxNear {
				break
			}
		}
	}
	return explanations
}

// describeNamespaceHosts says why a host is not routed in a namespace.
func describeNamespaceHosts(d *router.Domains, namespace string) string {
	var patterns []string
	for domain := range d.All() {
		if domain.Namespace == namespace {
			patterns = append(patterns, hostsOf(domain)...)
		}
	}
	if len(patterns) == 0 {
		return "its namespace has no domain"
	}

	more := ""
	if len(patterns) > maxNear {
		patterns = patterns[:maxNear]
		more = " and more"
	}
	return "its namespace has the hosts " + strings.Join(patterns, ", ") + more
}

// explainNearDomains lists the domains that match a host but rank below the one that gets it. If no domain gets the
// host, it lists those with similar hosts.
func explainNearDomains(d *router.Domains, host string) (explanations []explain.Other) {
	winner := d.Find(host)
	for _, domain := range d.Ranked {
		var why string
		matchesHost := slices.ContainsFunc(domain.Patterns, func(p resource.HostPattern) bool { return p.Match(host) })
		isSimilar := func(p resource.HostPattern) bool { return isSimilarHost(p, host) }
		switch {
		case winner != nil && domain != winner && matchesHost:
			why = describeDomainPrecedence(winner.Resource, domain.Resource)
		case winner == nil && !matchesHost && slices.ContainsFunc(domain.Patterns, isSimilar):
			why = "its hosts are " + strings.Join(domain.Resource.Patterns, ", ")
		default:
			continue
		}

		explanations = append(explanations, explain.Other{
			Kind: "domain", Namespace: domain.Resource.Namespace, Name: domain.Resource.Name, Why: why,
		})
		if len(explanations) == maxNear {
			break
		}
	}
	return explanations
}

// describeDomainPrecedence says why winner gets a host that loser matches too.
func describeDomainPrecedence(winner, loser *resource.Domain) string {
	if loser.Priority < winner.Priority {
		return fmt.Sprintf(
			"%s takes precedence: its priority is %d, not %d", winner.Name, winner.Priority, loser.Priority,
		)
	}
	return winner.Name + " takes precedence: the priority is the same, and its name sorts later"
}

// isSimilarHost reports whether a pattern is similar to a host: one is a subdomain of the other, or they differ by a
// few letters.
func isSimilarHost(p resource.HostPattern, host string) bool {
	if p.Form != resource.HostExact && p.Form != resource.HostSuffix {
		return false
	}
	name := strings.TrimPrefix(p.Text, ".")
	nested := strings.HasSuffix(host, "."+name) || strings.HasSuffix(name, "."+host)
	return host == name || nested || resource.ClosestMatch(host, []string{name}) != ""
}
