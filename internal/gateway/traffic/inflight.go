package traffic

import (
	"cmp"
	"slices"
)

// InFlight is the number of a route's requests that have not ended. Statistics count a request only at its end, so they
// do not show one that hangs.
type InFlight struct {
	Namespace string `json:"namespace"`
	Route     string `json:"route"`
	Requests  int64  `json:"requests"`
}

// inFlight lists the routes of this node that the query for a time series selects, and that have requests in flight.
func (r *Reporter) inFlight(q *Query) (routes []InFlight) {
	if r.InFlight == nil || q.Service != "" {
		return nil
	}

	for route := range r.InFlight {
		if route.Requests > 0 && q.SelectsNamespace(route.Namespace) && matchesFilter(q.Route, route.Route) {
			routes = append(routes, route)
		}
	}
	return busiestFirst(routes)
}

// mergeInFlight adds up the lists of all nodes.
func mergeInFlight(nodes []*nodeResponse) (merged []InFlight) {
	sums := map[Key]int64{}
	for _, n := range nodes {
		for _, route := range n.InFlight {
			sums[Key{Namespace: route.Namespace, Name: route.Route}] += route.Requests
		}
	}

	for key, requests := range sums {
		merged = append(merged, InFlight{Namespace: key.Namespace, Route: key.Name, Requests: requests})
	}
	return busiestFirst(merged)
}

// busiestFirst sorts the routes, and keeps up to MaxRows.
func busiestFirst(routes []InFlight) []InFlight {
	slices.SortFunc(routes, func(a, b InFlight) int {
		return cmp.Or(
			cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Route, b.Route),
		)
	})
	return routes[:min(len(routes), MaxRows)]
}
