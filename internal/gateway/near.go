package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// How many resources are looked at, and shown, as being near.
const (
	maxTried = 1000
	maxNear  = 5
)

// neighbour is a route whose paths begin like the one that is asked for.
type neighbour struct {
	plan       *Plan
	common     int // bytes
	otherHosts bool
}

// near tells why routes do not take a request, but won, which is nil if none does. Those come first whose
// paths are most like that of the request.
func (n *namespace) near(r *http.Request, conditions offline, method, path string, won *claim) (all []explain.Other) {
	var found []neighbour
	host := hostKey(resource.CanonicalHost(r.Host))
	for _, p := range n.plans {
		if common, whole := likeness(p, path); (won == nil || p != won.plan) && (common > 1 || whole) {
			found = append(found, neighbour{p, common, !p.hasHost(host)})
		}
	}
	slices.SortFunc(found, func(a, b neighbour) int {
		return cmp.Or(compareBools(a.otherHosts, b.otherHosts), cmp.Compare(b.common, a.common), cmp.Compare(a.plan.route.Name, b.plan.route.Name))
	})
	for _, f := range found[:min(len(found), maxTried)] {
		why, fits := f.plan.miss(method, path)
		unmet := ""
		if fits && !f.otherHosts {
			unmet = f.plan.unmet(r, conditions, method, path, won)
		}
		switch {
		case fits && f.otherHosts && (won == nil || won.host == anyHost):
			why = "its hosts are " + abbreviate(f.plan.route.Hosts)
		case f.otherHosts:
			continue
		case unmet != "":
			why = unmet
		case fits && won == nil:
			continue // the path was refused
		case fits:
			why = fmt.Sprintf("%s takes precedence, with %s", won.plan.route.Name, won.host.String()+won.plan.route.Paths[won.index])
			if won.plan.condition != nil {
				why += " and its condition"
			}
		case why == "" && won != nil:
			continue // that is no wonder
		case why == "":
			why = "its paths are " + strings.Join(f.plan.route.Paths, ", ")
		}
		all = append(all, explain.Other{Kind: "route", Namespace: n.res.Name, Name: f.plan.route.Name, Why: why})
		if len(all) == maxNear {
			break
		}
	}
	return all
}

// likeness is how far a path of a plan is like another one, and whether that is all that is fixed of it.
func likeness(p *Plan, path string) (common int, whole bool) {
	for _, pattern := range p.patterns {
		fixed := pattern.Text
		if !pattern.Fixed {
			fixed = fixed[:strings.IndexAny(fixed, "{*")]
		}
		i := 0
		for i < min(len(fixed), len(path)) && strings.EqualFold(fixed[i:i+1], path[i:i+1]) {
			i++
		}
		common, whole = max(common, i), whole || i == len(fixed)
	}
	return common, whole
}

// unmet says why the condition of a plan that fits a request keeps it from taking precedence over won, or returns "".
func (p *Plan) unmet(r *http.Request, conditions offline, method, path string, won *claim) string {
	if p.condition == nil {
		return ""
	}
	alone := newRouter(map[string]*Plan{p.route.Name: p}, nil)
	c := alone.find(probe{host: hostKey(resource.CanonicalHost(r.Host)), when: [2]string{p.route.When}}, method, path)
	if won != nil && compareTurns(won, c) < 0 {
		return ""
	}
	if input := conditions.liveInput(&p.condition.chain); input != "" {
		return "it takes precedence if its condition holds, which depends on " + input + ": " + p.route.When
	}
	s := alone.searchFor(r, conditions)
	defer s.release()
	switch holds, err := s.holds(c, method, path); {
	case err != nil:
		return "its condition cannot be evaluated: " + p.route.When
	case !holds:
		return "its condition does not hold: " + p.route.When
	}
	return ""
}

// miss tells why a plan would not take a request if it were the only one and had no hosts or condition, or that it would. There is no
// reason if its paths are others.
func (p *Plan) miss(method, path string) (why string, fits bool) {
	alone := newRouter(map[string]*Plan{p.route.Name: p}, nil)
	s := alone.searchBy(probe{host: p.hostKeys()[0], when: [2]string{p.route.When}})
	defer s.release()
	if s.lookup(method, path) != nil {
		return "", true
	}
	allowed := func(path string) []string { return s.noMatch(method, path).Allow }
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
	for _, own := range p.patterns {
		if strings.EqualFold(own.Text, path) {
			return "the case differs from its path " + own.Text, false
		}
	}
	return "", false
}

// claimOf returns the claim by which a plan has matched a request, or the request that this one asks about.
func (rt *router) claimOf(p *Plan, r *http.Request, conditions evaluator, method, path string) *claim {
	s := rt.searchFor(r, conditions)
	defer s.release()
	for _, m := range slices.Concat([]string{method}, resource.Methods, rt.named, r.Header["Access-Control-Request-Method"]) {
		if c := s.lookup(m, path); c != nil && c.plan == p {
			return c
		}
	}
	return &claim{plan: p, matcher: pathtree.Compile(p.route.Paths[0])} // a condition has changed its result
}

// elsewhere finds routes of other namespaces that would take the request.
func (t *Table) elsewhere(here *namespace, r *http.Request, conditions evaluator, method, path string) (all []explain.Other) {
	for _, name := range slices.Sorted(maps.Keys(t.namespaces)) {
		n := t.namespaces[name]
		if n == here {
			continue
		}
		s := n.router.searchFor(r, conditions)
		c := s.lookup(method, path)
		if s.release(); c != nil {
			all = append(all, explain.Other{Kind: "route", Namespace: name, Name: c.plan.route.Name, Why: t.domains.without(name)})
			if len(all) == maxNear {
				break
			}
		}
	}
	return all
}

// without tells why a host is not routed in a namespace.
func (d *domains) without(namespace string) string {
	var patterns []string
	for _, each := range d.ranked {
		if each.res.Namespace == namespace {
			patterns = append(patterns, each.res.Patterns...)
		}
	}
	if len(patterns) == 0 {
		return "its namespace has no domain"
	}
	more := ""
	if len(patterns) > maxNear {
		patterns, more = patterns[:maxNear], " and more"
	}
	return "its namespace has the hosts " + strings.Join(patterns, ", ") + more
}

// near tells which domains have a host too, but come later; or, if none has it, which are like it.
func (d *domains) near(host string) (all []explain.Other) {
	won := d.find(host)
	for _, each := range d.ranked {
		var why string
		fits := slices.ContainsFunc(each.patterns, func(p resource.HostPattern) bool { return p.Match(host) })
		switch {
		case each == won:
			continue
		case fits && each.res.Priority < won.res.Priority:
			why = fmt.Sprintf("%s takes precedence: its priority is %d, not %d", won.res.Name, won.res.Priority, each.res.Priority)
		case fits && won == nil:
			continue // the path was refused
		case fits:
			why = won.res.Name + " takes precedence: the priority is the same, and its name sorts later"
		case won == nil && slices.ContainsFunc(each.patterns, func(p resource.HostPattern) bool { return related(p, host) }):
			why = "its hosts are " + strings.Join(each.res.Patterns, ", ")
		default:
			continue
		}
		all = append(all, explain.Other{Kind: "domain", Namespace: each.res.Namespace, Name: each.res.Name, Why: why})
		if len(all) == maxNear {
			break
		}
	}
	return all
}

// related tells whether a pattern that does not match a host is like it: one is below the other, or they
// differ by a few letters.
func related(p resource.HostPattern, host string) bool {
	if p.Form != resource.HostExact && p.Form != resource.HostSuffix {
		return false
	}
	name := strings.TrimPrefix(p.Text, ".")
	return host == name || strings.HasSuffix(host, "."+name) || strings.HasSuffix(name, "."+host) || resource.Nearest(host, []string{name}) != ""
}
