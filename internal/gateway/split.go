package gateway

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A route with a split divides its traffic into shares, one for each entry of the split. It is compiled once for each
// share. The table has a route that stands for all of them, but only a share is ever served. The share is drawn right
// after the match, so that all steps know the service. Health plays no part, so that an outage does not move requests
// to another service. A client with the sticky cookie of a service stays with that service.

// compileSplit compiles a route with a split. before is the route's earlier compiled form, or nil. Its shares are
// reused if they are up to date, so that a change of one service leaves the caches of the others alone, and does not
// affect them in a canary.
func (n *Namespace) compileSplit(
	route *resource.Route, before *Route, stats *RouteStats, objs *namespaceObjects, bundles script.Bundles,
) (_ *Route, err error) {
	split := &Route{namespace: n.Resource}
	var routerRoutes []*router.Route
	for i, share := range route.Shares() {
		var compiled *Route
		if before != nil && before.Resource == route &&
			before.shares[i].isUpToDate(before.shares[i].Resource, n, objs) {
			compiled = before.shares[i]
		} else {
			if compiled, err = n.compileRoute(share.Route, share, objs, bundles); err != nil {
				return nil, err
			}
			compiled.stats = stats
		}
		split.shares = append(split.shares, compiled)
		routerRoutes = append(routerRoutes, compiled.Route)
		if share.Weight > 0 && compiled.Service != nil && compiled.Service.StickyCookie != "" {
			split.stickyShares = append(split.stickyShares, compiled)
		}
	}

	split.Route = router.NewSplit(route, routerRoutes)
	split.When = split.shares[0].When // all shares have the same condition
	split.Owner = split               // lets [RouteOf] get from the router's route back to split
	split.Names.Namespace = route.Namespace
	split.Names.Route = route.Name
	return split, nil
}

// PickSplitShare moves a match of a split to the share whose turn it is, or to that of the request's sticky session.
// The requests of a route are numbered from 1, and that number is the turn. live is nil, unless m is a match in the
// table of a canary or rehearsal. It is then the same request's match in the live table, whose turn m takes, so that
// the two differ only where the weights do.
func (m *Match) PickSplitShare(r *http.Request, live *Match) {
	if m.Route == nil || m.Route.Share == nil {
		return
	}

	split := m.tableRoute()
	session := split.shareOfSession(r)
	turns := &m.Route.stats.splitTurns
	if session != nil { // it takes no turn away from new clients, so that those follow the weights
		turns = &m.Route.stats.sessionTurns
	}

	switch {
	case live != nil && live.splitTurn != 0:
		m.splitTurn = live.splitTurn
	case router.IsPreflight(r): // a preflight takes no turn away from real requests
		m.splitTurn = turns.Load() + 1
	default:
		m.splitTurn = turns.Add(1)
	}

	// A session only keeps away from other services. An entry without a service, such as one that sheds load, still
	// gets its part of the session's requests, and so does a second entry with the same service.
	share := split.shareOfTurn(m.splitTurn)
	if session != nil && share.Service != nil && share.Service != session.Service {
		share = session
	}
	m.Route = share
	m.Routing.Route = share.Route
}

// shareOfTurn returns the share of a split whose turn it is.
func (rt *Route) shareOfTurn(turn uint64) (chosen *Route) {
	// Each share owns an interval of the points from 0 to 100, as wide as its percentage. Subtract the intervals in
	// order until the point is passed.
	point := percentile(turn)
	for _, share := range rt.shares {
		if share.Share.Weight <= 0 {
			continue
		}
		chosen = share
		point -= share.Share.Percent
		if point < 0 {
			break
		}
	}
	return chosen
}

// shareOfSession returns a share of a split whose service has set one of the request's cookies, or nil. If there are
// several such cookies, the first counts: browsers list the oldest first, so a later one does not move the client.
func (rt *Route) shareOfSession(r *http.Request) *Route {
	if rt.stickyShares == nil {
		return nil
	}

	for _, cookie := range r.Cookies() {
		for _, share := range rt.stickyShares {
			if rt.isCookieOf(share.Service, cookie) {
				return share
			}
		}
	}
	return nil
}

// isCookieOf reports whether a service of a split has set a cookie. The name is enough, so that a client stays with the
// service when its upstream is replaced. Only among services that use the same name does the value decide.
func (rt *Route) isCookieOf(service *upstream.Service, cookie *http.Cookie) bool {
	if cookie.Name != service.StickyCookie {
		return false
	}

	isNameShared := slices.ContainsFunc(rt.stickyShares, func(other *Route) bool {
		return other.Service != service && other.Service.StickyCookie == cookie.Name
	})
	return !isNameShared || service.HasSession(cookie.Value)
}

// percentile maps the turns of a route to points between 0 and 100, where each share has an interval.
//
// Any 100 consecutive turns get each integer part once, because 61 and 100 have no common factor. A share can thus be
// off only at its two ends, by less than one request each. 61/100 is close to the golden ratio, which interleaves the
// shares, also for clients that alternate. The fraction varies by that ratio, so that a share of 0.1% gets its turns.
func percentile(turn uint64) float64 {
	const golden = 0x9e3779b97f4a7c15 // the fractional part of the golden ratio, times 2⁶⁴
	fraction := (turn/100 + 1) * golden >> 32
	return float64(turn%100*61%100) + float64(fraction)/(1<<32)
}

// tableRoute returns the route in the table that m belongs to. The route of m may be a share or a variant of that one.
func (m Match) tableRoute() *Route { return m.namespace.Routes[m.Route.Names.Route] }

// Shares returns a match for each entry of the route's split, or nil.
func (m Match) Shares() (all []Match) {
	for _, share := range m.tableRoute().shares {
		m.Route = share
		m.Routing.Route = share.Route
		all = append(all, m)
	}
	return all
}

// shareOf returns the first share of the route that goes to service, or nil.
func (rt *Route) shareOf(service string) *Route {
	if i := slices.IndexFunc(rt.shares, func(share *Route) bool { return share.Names.Service == service }); i >= 0 {
		return rt.shares[i]
	}
	return nil
}
