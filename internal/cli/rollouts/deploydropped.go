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
	var changedRoute *resource.Route
	var successors []*resource.Route // the created and changed routes of the namespace
	for i, op := range p.Ops {
		// Unchanged routes do not count. An old catch-all route would get the requests too, but hardly on purpose.
		route, ok := op.Put.(*resource.Route)
		if !ok || route.Namespace != key.Namespace || p.Effects.PerOperation[i].Action == adminapi.Unchanged {
			continue
		}
		successors = append(successors, route)
		if route.Key() == key {
			changedRoute = route
		}
	}
	if changedRoute == nil {
		return nil
	}

	sharesPath := func(successor *resource.Route) bool {
		return slices.ContainsFunc(changedRoute.Paths, func(path string) bool { return coversPath(successor, path) })
	}

	for _, fieldChange := range effectOn(p, key).Fields {
		var oldItems []string
		if json.Unmarshal(fieldChange.Old, &oldItems) != nil {
			continue // not a list of strings
		}

		// Each item that the list had before is dropped unless one of the successors still serves it.
		for _, item := range oldItems {
			stillServes := func(successor *resource.Route) bool {
				switch fieldChange.Field {
				case "paths":
					return coversPath(successor, item)
				case "methods":
					return sharesPath(successor) && coversMethod(successor, item)
				case "hosts":
					return sharesPath(successor) && coversHost(successor, item)
				}
				return true // other fields do not select requests
			}

			switch {
			case slices.ContainsFunc(successors, stillServes): // not dropped
			case item == "*":
				dropped = append(dropped, "all "+fieldChange.Field)
			default:
				dropped = append(dropped, item)
			}
		}
	}
	return dropped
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
