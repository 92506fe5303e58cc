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

// How many resources are looked at, and shown, as being near.
const (
	maxTried = 1000
	maxNear  = 5
)

// neighbour is a route whose paths begin like the one that is asked for.
type neighbour struct {
	route      *router.Route
	common     int // bytes
	otherHosts bool
}

// rank is higher for routes that are more like the request.
func (n neighbour) rank() int {
	if n.otherHosts {
		return n.common - math.MaxInt32
	}
	return n.common
}

// nearRoutes says why other routes than won, which may be nil, do not match a request. The most similar come first.
func nearRoutes(
	n *gateway.Namespace, r *http.Request, conditions offline, method, path string, won *router.Entry,
) (all []explain.Other) {
	var found []neighbour
	host := router.HostKey(resource.CanonicalHost(r.Host))
	for _, compiled := range n.Routes {
		p := compiled.Route
		isWinner := won != nil && p == won.Route
		if common, whole := likeness(p, path); !isWinner && (common > 1 || whole) {
			found = append(found, neighbour{p, common, !p.HasHost(host)})
		}
	}
	slices.SortFunc(found, func(a, b neighbour) int {
		return cmp.Or(cmp.Compare(b.rank(), a.rank()), cmp.Compare(a.route.Resource.Name, b.route.Resource.Name))
	})
	for _, f := range found[:min(len(found), maxTried)] {
		why, fits := miss(f.route, method, path)
		condition := ""
		if fits && !f.otherHosts {
			condition = unmet(f.route, r, conditions, method, path, won)
		}
		wonByHost := won != nil && won.Host != router.AnyHost
		switch {
		case fits && f.otherHosts && !wonByHost:
			why = "its hosts are " + abbreviate(f.route.Resource.Hosts)
		case f.otherHosts:
			continue
		case condition != "":
			why = condition
		case fits && won == nil:
			continue // the path was rejected
		case fits:
			why = fmt.Sprintf(
				"%s takes precedence, with %s",
				won.Route.Resource.Name,
				won.Host.String()+won.Route.Resource.Paths[won.Index],
			)
			if won.Route.Resource.When != "" {
				why += " and its condition"
			}
		case why == "" && won != nil:
			continue // that is no wonder
		case why == "":
			why = "its paths are " + strings.Join(f.route.Resource.Paths, ", ")
		}
		all = append(all, explain.Other{
			Kind: "route", Namespace: n.Resource.Name, Name: f.route.Resource.Name, Why: why,
		})
		if len(all) == maxNear {
			break
		}
	}
	return all
}

// likeness returns the longest common prefix of path and the route's patterns, and whether the whole literal prefix of
// a pattern matches.
func likeness(p *router.Route, path string) (common int, whole bool) {
	for _, pattern := range p.Patterns {
		fixed := pattern.Text
		if !pattern.Fixed {
			fixed = fixed[:strings.IndexAny(fixed, "{*")]
		}
		i := 0
		for i < min(len(fixed), len(path)) && strings.EqualFold(fixed[i:i+1], path[i:i+1]) {
			i++
		}
		common = max(common, i)
		whole = whole || i == len(fixed)
	}
	return common, whole
}

// unmet says why the condition of a matching route keeps it from taking precedence over won, or returns "".
func unmet(p *router.Route, r *http.Request, conditions offline, method, path string, won *router.Entry) string {
	if p.Resource.When == "" {
		return ""
	}
	alone := routerOf(map[string]*router.Route{p.Resource.Name: p})
	c := alone.Find(
		router.Probe{Host: router.HostKey(resource.CanonicalHost(r.Host)), When: [2]string{p.Resource.When}},
		method,
		path,
	)
	if won != nil && router.Compare(won, c) < 0 {
		return ""
	}
	if input := conditions.liveInput(p); input != "" {
		return "it takes precedence if its condition holds, which depends on " + input + ": " + p.Resource.When
	}
	switch holds, err := alone.Holds(c, r, conditions, method, path); {
	case err != nil:
		return "its condition cannot be evaluated: " + p.Resource.When
	case !holds:
		return "its condition does not hold: " + p.Resource.When
	}
	return ""
}

// miss reports whether a route would match, apart from hosts, conditions and other routes. why is set for a near miss.
func miss(p *router.Route, method, path string) (why string, fits bool) {
	alone := routerOf(map[string]*router.Route{p.Resource.Name: p})
	q := router.Probe{Host: p.HostKeys()[0], When: [2]string{p.Resource.When}}
	if alone.Find(q, method, path) != nil {
		return "", true
	}
	allowed := func(path string) []string { return alone.Allowed(q, path) }
	if methods := allowed(path); methods != nil {
		return "it does not accept " + method + ", only " + strings.Join(methods, ", "), false
	}
	without := strings.TrimSuffix(path, "/")
	switch {
	case without != path && allowed(without) != nil:
		return "its path has no trailing slash", false
	case allowed(path+"/") != nil:
		return "its path has a trailing slash", false
	}
	for _, own := range p.Patterns {
		if strings.EqualFold(own.Text, path) {
			return "the case differs from its path " + own.Text, false
		}
	}
	return "", false
}

// elsewhere finds routes of other namespaces that would take the request.
func elsewhere(
	t *gateway.Table, here *gateway.Namespace, r *http.Request, conditions router.Evaluator, method, path string,
) (all []explain.Other) {
	for _, name := range slices.Sorted(maps.Keys(t.Namespaces)) {
		n := t.Namespaces[name]
		if n == here {
			continue
		}
		if c := n.Router.Lookup(r, conditions, method, path); c != nil {
			all = append(all, explain.Other{
				Kind: "route", Namespace: name, Name: c.Route.Resource.Name, Why: otherHosts(t.Domains, name),
			})
			if len(all) == maxNear {
				break
			}
		}
	}
	return all
}

// otherHosts says why a host is not routed in a namespace.
func otherHosts(d *router.Domains, namespace string) string {
	var patterns []string
	for each := range d.All() {
		if each.Namespace == namespace {
			patterns = append(patterns, hostsOf(each)...)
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

// nearDomains lists the domains that match a host but have lost, or similar ones if none matches.
func nearDomains(d *router.Domains, host string) (all []explain.Other) {
	won := d.Find(host)
	for _, each := range d.Ranked {
		var why string
		fits := slices.ContainsFunc(each.Patterns, func(p resource.HostPattern) bool { return p.Match(host) })
		switch {
		case each == won:
			continue
		case fits && each.Resource.Priority < won.Resource.Priority:
			why = fmt.Sprintf(
				"%s takes precedence: its priority is %d, not %d", won.Resource.Name, won.Resource.Priority,
				each.Resource.Priority,
			)
		case fits && won == nil:
			continue // the path was rejected
		case fits:
			why = won.Resource.Name + " takes precedence: the priority is the same, and its name sorts later"
		case won == nil &&
			slices.ContainsFunc(each.Patterns, func(p resource.HostPattern) bool { return related(p, host) }):
			why = "its hosts are " + strings.Join(each.Resource.Patterns, ", ")
		default:
			continue
		}
		all = append(all, explain.Other{
			Kind: "domain", Namespace: each.Resource.Namespace, Name: each.Resource.Name, Why: why,
		})
		if len(all) == maxNear {
			break
		}
	}
	return all
}

// related reports whether a pattern is similar to a host: one is a subdomain of the other, or they differ by a few
// letters.
func related(p resource.HostPattern, host string) bool {
	if p.Form != resource.HostExact && p.Form != resource.HostSuffix {
		return false
	}
	name := strings.TrimPrefix(p.Text, ".")
	nested := strings.HasSuffix(host, "."+name) || strings.HasSuffix(name, "."+host)
	return host == name || nested || resource.Nearest(host, []string{name}) != ""
}
