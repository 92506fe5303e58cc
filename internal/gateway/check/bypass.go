package check

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// bypassWarning reports the first guard that a spelling avoids after the change, but not before it, on the way to the
// same upstream. One warning is enough, because strictPaths fixes all. It is about the namespace, so that accepting it
// for one route cannot hide the others.
func (c *checker) bypassWarning(d *draft) {
	if d.res.StrictPaths || d.base != nil && d.base.Resource.StrictPaths { // turning it off has its own warning
		return
	}
	var changed []*router.Route
	for _, name := range d.affected() {
		from, to := d.stored(name), d.route(name)
		if to != nil && to.Resource.Service != "" &&
			(from == nil || d.gainsGuard(to) || !router.SameRequests(from.Resource, to.Resource) ||
				from.Resource.Service != to.Resource.Service) {
			changed = append(changed, to)
		}
	}
	if changed == nil {
		return
	}
	// Only routes that begin like a changed one can take part.
	prefix := laxPrefix(commonPrefix(changed))
	near := map[string]*router.Route{}
	routes := slices.DeleteFunc(d.allRoutes(), func(p *router.Route) bool {
		return !prefixesMeet(prefix, laxPrefix(commonPrefix([]*router.Route{p})))
	})
	for _, p := range routes {
		near[p.Resource.Name] = p
	}
	avoids := func(p, other *router.Route) bool {
		own, theirs := d.service(p.Resource.Service), d.service(other.Resource.Service)
		return own != nil && theirs != nil && !d.classes.closed(other) &&
			(own == theirs ||
				slices.ContainsFunc(own.URLs, func(u string) bool { return slices.Contains(theirs.URLs, u) })) &&
			slices.ContainsFunc(d.classes.admitting(p), func(g router.Guard) bool { return !other.Enforces(g) })
	}
	var after *router.Router
	for _, p := range routes {
		if len(d.classes.admitting(p)) == 0 {
			continue
		}
		if after == nil {
			after = routerOf(near)
		}
		for i, path := range p.Resource.Paths {
			found := bypass(after, p, i, avoids)
			if found == nil || !prefixesMeet(prefix, strings.ToLower(found.Path)) {
				continue
			}
			if old := d.stored(p.Resource.Name); old != nil && slices.Contains(old.Resource.Paths, path) &&
				bypass(d.base.Router, old, slices.Index(old.Resource.Paths, path), avoids) != nil {
				continue
			}
			c.warn(lint.GuardBypass.At(
				d.res.Key(),
				"strictPaths",
				"route %s: %s goes to route %s instead, but some upstreams read it as the guarded path: set strictPaths on namespace %s",
				p.Resource.Name,
				found.Path,
				found.Route,
				d.res.Name,
			))
			return
		}
	}
}

// bypass looks for a spelling of a route's i-th path that only strictPaths keeps from a route which avoids its guards.
func bypass(rt *router.Router, route *router.Route, i int, avoids func(route, other *router.Route) bool) *audit.Bypass {
	for _, host := range route.HostKeys() {
		p := endpoint{route, i, host}
		paths, budget := overlap.Path(p.pattern()), overlap.Budget(10*patternBudget)
		q := router.Probe{Host: host, When: [2]string{route.Resource.When}}
		for _, method := range route.Resource.Methods {
			example, ok := overlap.Find(paths, paths, &budget, func(path string) *overlap.Set {
				return p.rival(rt, q, method, path)
			})
			if !ok {
				continue
			}
			methods := []string{method}
			if route.Resource.AnyMethod() {
				methods = slices.Concat(resource.Methods, rt.Methods)
			}
			for _, spelling := range laxSpellings(example) {
				for _, method := range methods {
					if other := rt.Find(q, method, spelling); other != nil && avoids(route, other.Route) {
						return &audit.Bypass{Path: spelling, Route: other.Route.Resource.Name}
					}
				}
			}
		}
	}
	return nil
}

// laxSpellings returns paths that some frameworks treat as the given one.
func laxSpellings(path string) (all []string) {
	segments := strings.Split(path, "/")
	for i, segment := range segments[1:] {
		for _, other := range []string{strings.ToUpper(segment), strings.ToLower(segment), segment + ";x"} {
			if other != segment {
				segments[i+1] = other
				all = append(all, strings.Join(segments, "/"))
			}
		}
		segments[i+1] = segment
	}
	if trimmed, ok := strings.CutSuffix(path, "/"); !ok {
		all = append(all, path+"/")
	} else if trimmed != "" {
		all = append(all, trimmed)
	}
	return all
}
