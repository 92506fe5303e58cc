package gateway

import (
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// router finds the plan of a request in one namespace. It is immutable once in use, and shares most of its
// tree with the router that it replaces. Paths are in the normal form of package urlpath.
type router struct {
	tree    *pathtree.Tree[*claim] // of the routes without hosts
	hosts   map[hostKey]*pathtree.Tree[*claim]
	guards  map[guard]int // how many plans have each guard
	strict  bool          // strictPaths of the namespace
	named   []string      // nonstandard methods that routes name
	clashes []string      // method and pattern pairs that several routes claim
}

// newRouter makes the router of some plans. prev is the namespace as it was, or nil.
func newRouter(plans map[string]*Plan, prev *namespace) *router {
	rt, before := &router{guards: map[guard]int{}}, map[string]*Plan(nil)
	if prev != nil {
		*rt, before = *prev.router, prev.plans
	}
	rt.hosts = maps.Clone(rt.hosts)
	moved, gained := false, map[guard]int{}
	for name, old := range before {
		if p := plans[name]; p != old {
			rt.remove(old)
			for _, g := range old.protections {
				gained[g]--
			}
			moved = moved || p == nil
		}
	}
	for name, p := range plans {
		if old := before[name]; p != old {
			rt.add(p)
			for _, g := range p.protections {
				gained[g]++
			}
			moved = moved || old == nil || !sameClaims(p.route, old.route)
		}
	}
	rt.countGuards(gained)
	if moved {
		rt.named, rt.clashes = namedMethods(plans), clashes(plans)
	}
	return rt
}

func (rt *router) add(p *Plan) {
	for i, path := range p.route.Paths {
		matcher := pathtree.Compile(path)
		var folded func() *pathtree.Pattern
		if len(p.protections) > 0 {
			folded = sync.OnceValue(matcher.Folded)
		}
		for _, host := range p.hostKeys() {
			c := &claim{plan: p, index: i, host: host, matcher: matcher, folded: folded}
			rt.update(host, matcher, func(claims []*claim) []*claim {
				at, _ := slices.BinarySearchFunc(claims, c, compareClaims)
				return slices.Insert(claims, at, c)
			})
		}
	}
}

func (rt *router) remove(p *Plan) {
	for _, path := range p.route.Paths {
		matcher := pathtree.Compile(path)
		for _, host := range p.hostKeys() {
			rt.update(host, matcher, func(claims []*claim) []*claim {
				return slices.DeleteFunc(claims, func(c *claim) bool { return c.plan == p })
			})
		}
	}
}

// update edits the claims at the place of a pattern in the tree of a host.
func (rt *router) update(host hostKey, pattern *pathtree.Pattern, edit func([]*claim) []*claim) {
	if host == anyHost {
		rt.tree = rt.tree.Update(pattern, edit)
		return
	}
	if rt.hosts == nil {
		rt.hosts = map[hostKey]*pathtree.Tree[*claim]{}
	}
	if rt.hosts[host] = rt.hosts[host].Update(pattern, edit); rt.hosts[host] == nil {
		delete(rt.hosts, host)
	}
}

// trees yields the trees whose routes match a canonical host, in order of precedence.
func (rt *router) trees(host string) iter.Seq[*pathtree.Tree[*claim]] {
	return func(yield func(*pathtree.Tree[*claim]) bool) {
		for i := max(0, len(host)-resource.MaxHost); i < len(host); i++ { // no key is longer
			if i > 0 && host[i] != '.' {
				continue
			}
			if tree := rt.hosts[hostKey(host[i:])]; tree != nil && !yield(tree) {
				return
			}
		}
		yield(rt.tree)
	}
}

// countGuards adds to the number of routes with each guard. The previous router shares the counts until one changes.
func (rt *router) countGuards(gained map[guard]int) {
	if maps.DeleteFunc(gained, func(_ guard, n int) bool { return n == 0 }); len(gained) > 0 {
		rt.guards = maps.Clone(rt.guards)
	}
	for g, n := range gained {
		if rt.guards[g] += n; rt.guards[g] == 0 {
			delete(rt.guards, g)
		}
	}
}

// sameClaims tells that two routes take the same requests.
func sameClaims(a, b *resource.Route) bool {
	return slices.Equal(a.Paths, b.Paths) && slices.Equal(a.Methods, b.Methods) && slices.Equal(a.Hosts, b.Hosts) && a.When == b.When
}
