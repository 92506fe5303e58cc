package rollouts

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// droppedMatches returns the paths, methods and hosts that the plan removes from the route with the given key, and that
// no created or changed route takes over. They need a separate test: requests that still match the route show nothing
// about their removal.
func droppedMatches(p *plan.Plan, key resource.Key) (dropped []string) {
	changed, successors := changedRoutes(p, key)
	if changed == nil {
		return nil
	}

	for _, diff := range effectOn(p, key).Fields {
		var oldItems []string
		if json.Unmarshal(diff.Old, &oldItems) != nil {
			continue // not a list of strings
		}

		for _, item := range oldItems {
			takesItem := func(successor *resource.Route) bool { return takesOver(successor, changed, diff.Field, item) }
			if slices.ContainsFunc(successors, takesItem) {
				continue
			}
			if item == "*" {
				dropped = append(dropped, "all "+diff.Field)
			} else {
				dropped = append(dropped, item)
			}
		}
	}
	return dropped
}

// changedRoutes returns all routes that the plan creates or changes in the namespace of key, and among them the one
// with that key, or nil.
func changedRoutes(p *plan.Plan, key resource.Key) (withKey *resource.Route, all []*resource.Route) {
	for i, op := range p.Ops {
		// Unchanged routes do not count. An old catch-all route would get the requests too, but hardly on purpose.
		route, ok := op.Put.(*resource.Route)
		if !ok || route.Namespace != key.Namespace || p.Effects.PerOperation[i].Action == adminapi.Unchanged {
			continue
		}
		all = append(all, route)
		if route.Key() == key {
			withKey = route
		}
	}
	return withKey, all
}

// takesOver reports whether successor serves the requests that item selected, a former entry in a field of the route
// changed. For a method or a host, successor must also cover one of the paths of changed.
func takesOver(successor, changed *resource.Route, field, item string) bool {
	coveredBySuccessor := func(path string) bool { return coversPath(successor, path) }
	switch field {
	case "paths":
		return coversPath(successor, item)
	case "methods":
		return slices.ContainsFunc(changed.Paths, coveredBySuccessor) && coversMethod(successor, item)
	case "hosts":
		return slices.ContainsFunc(changed.Paths, coveredBySuccessor) && coversHost(successor, item)
	}
	return true // other fields do not select requests
}

func coversMethod(route *resource.Route, method string) bool {
	return route.Methods == nil || slices.Contains(route.Methods, "*") || slices.Contains(route.Methods, method)
}

func coversHost(route *resource.Route, host string) bool {
	return len(route.Hosts) == 0 || slices.ContainsFunc(route.Hosts, func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return pattern == host || (wildcard && strings.HasSuffix(host, suffix))
	})
}

// coversPath reports whether one of a route's paths matches all that another pattern matches.
func coversPath(route *resource.Route, path string) bool {
	inner := overlap.PathsOf(resource.ParsePattern(path))
	return slices.ContainsFunc(route.Paths, func(pattern string) bool {
		budget := overlap.Budget(1 << 20) // limits the work of comparing two patterns
		return inner.Within(overlap.PathsOf(resource.ParsePattern(pattern)), &budget)
	})
}
