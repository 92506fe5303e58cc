package check

import (
	"maps"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// instanceWarnings reports services that had addresses and are left without any. A new service gets no warning, because
// it may be created before its instances.
func (c *checker) instanceWarnings() {
	for _, ch := range c.changes {
		s, ok := ch.Object.(*resource.Service)
		if !ok || c.hasAddresses(s) {
			continue
		}
		if before, err := c.table.Service(s.Namespace, s.Name); err == nil && c.hasAddresses(before.Resource) {
			var f lint.Findings
			f.Add(lint.NoInstances, "instances",
				"the list of instances %s is empty, so requests get 503; fill it first, or correct its name",
				s.Instances)
			c.warn(f.AttributedTo(s.Key())...)
		}
	}
}

// hasAddresses reports whether a service has its own addresses, or names a list of instances that is not empty.
func (c *checker) hasAddresses(s *resource.Service) bool {
	if s.Instances == "" {
		return true
	}

	_, found, err := c.db.Get(resource.Key{Kind: state.Instances, Namespace: s.Namespace, Name: s.Instances})
	c.reject(s.Key(), err)
	return found // an empty list is not stored
}

// cookieAffinityWarnings reports routes that split their traffic among several services, of which one has cookie
// affinity. It checks a route if the route or such a service changes.
func (c *checker) cookieAffinityWarnings() {
	changedServiceIsSticky := map[resource.Key]bool{} // sticky means that it has cookie affinity
	var routes []*resource.Route
	for _, ch := range c.changes {
		switch obj := ch.Object.(type) {
		case *resource.Route:
			routes = append(routes, obj)
		case *resource.Service:
			changedServiceIsSticky[obj.Key()] = hasCookieAffinity(obj)
			if changedServiceIsSticky[obj.Key()] {
				routes = append(routes, c.unchangedSplits(obj)...)
			}
		}
	}

	for _, route := range routes {
		if !c.splitsStickySessions(route, changedServiceIsSticky) {
			continue
		}
		f := lint.SplitAffinity.At(route.Key(), "split",
			"%s: split ignores the cookie affinity of its services, so sessions move between them; use a canary",
			route.Key())
		if !slices.Contains(c.findings, f) {
			c.warn(f)
		}
	}
}

// splitsStickySessions reports whether a route sends requests to several services, of which one has cookie affinity.
// changedServiceIsSticky says that for the changed services, and takes precedence over the stored ones.
func (c *checker) splitsStickySessions(route *resource.Route, changedServiceIsSticky map[resource.Key]bool) bool {
	services := map[string]bool{}
	hasSticky := false
	for _, share := range route.Shares() {
		if share.Weight == 0 || share.Service == "" {
			continue
		}
		services[share.Service] = true

		serviceKey := resource.Key{Kind: "service", Namespace: route.Namespace, Name: share.Service}
		isSticky, changed := changedServiceIsSticky[serviceKey]
		if s, err := c.table.Service(route.Namespace, share.Service); err == nil && !changed {
			isSticky = hasCookieAffinity(s.Resource)
		}
		hasSticky = hasSticky || isSticky
	}
	return len(services) > 1 && hasSticky
}

// unchangedSplits returns the routes outside the change that split their traffic, and send a share of it to s.
func (c *checker) unchangedSplits(s *resource.Service) (routes []*resource.Route) {
	n := c.table.Namespaces[s.Namespace]
	if n == nil {
		return nil
	}

	for _, name := range slices.Sorted(maps.Keys(n.Routes)) {
		route := n.Routes[name].Resource
		if route.Split == nil || !route.HasService(func(name string) bool { return name == s.Name }) {
			continue
		}
		if !slices.ContainsFunc(c.changes, func(ch change.Change) bool { return ch.TargetKey() == route.Key() }) {
			routes = append(routes, route)
		}
	}
	return routes
}

// hasCookieAffinity reports whether the service's selection policy, or a fallback of it, is cookie.
func hasCookieAffinity(s *resource.Service) bool {
	for p := gjson.GetBytes(s.Proxy, "load_balancing.selection_policy"); p.Exists(); p = p.Get("fallback") {
		if p.Get("policy").Str == "cookie" {
			return true
		}
	}
	return false
}
