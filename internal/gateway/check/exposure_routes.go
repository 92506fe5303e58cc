package check

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// endpoint is one pattern of a route on one of its hosts.
type endpoint struct {
	route *router.Route
	index int // of the pattern in route.Patterns
	host  router.HostKey
}

// endpoints yields the endpoints of a route.
func endpoints(route *router.Route) iter.Seq[endpoint] {
	return func(yield func(endpoint) bool) {
		for _, host := range route.HostKeys() {
			for i := range route.Patterns {
				if !yield(endpoint{route: route, index: i, host: host}) {
					return
				}
			}
		}
	}
}

// key returns the key of the endpoint in an index. It reuses the memory of buf.
func (ep endpoint) key(buf overlap.Key) overlap.Key {
	return overlap.RouteKey(buf, string(ep.host), !ep.host.IsExact(), ep.pattern())
}

func (ep endpoint) pattern() resource.Pattern { return ep.route.Patterns[ep.index] }

func (ep endpoint) compare(other endpoint) int {
	return cmp.Or(
		cmp.Compare(ep.route.Resource.Name, other.route.Resource.Name),
		ep.index-other.index,
		cmp.Compare(ep.host, other.host),
	)
}

// takeover is a pair of endpoints. A request that the change moves from the first to the second loses a guard, which is
// a step that admits only some clients.
type takeover struct {
	from, to endpoint
	loss
}

// takeovers finds the requests that a change moves to another route. It pairs endpoints that may overlap, and then
// looks for a request that the stored router sends to the first of a pair, and the new router to the second.
//
// The search is limited by a budget of work, which grows with the number of patterns that are examined.
type takeovers struct {
	*exposure
	stored               *gateway.Namespace
	removed, added       overlap.Index[endpoint]
	routesLosingPatterns map[*router.Route]bool   // stored routes whose patterns are removed
	contenders           map[string]*router.Route // new routes that can get the requests in question
	pairs                []takeover
	getEndpoints         *overlap.Index[endpoint] // the endpoints of GET routes; built by findShadowedHEAD
}

// newTakeovers pairs each endpoint of the removed routes with the overlapping endpoints of the added routes.
func (e *exposure) newTakeovers(stored *gateway.Namespace, removed, added []*router.Route) *takeovers {
	t := &takeovers{
		exposure:             e,
		stored:               stored,
		routesLosingPatterns: map[*router.Route]bool{},
		contenders:           map[string]*router.Route{},
	}

	for _, route := range added {
		t.contenders[route.Resource.Name] = route
		t.grantSearchBudgetFor(route)
		for to := range endpoints(route) {
			t.added.Add(to.key(nil), to)
		}
	}

	for _, route := range removed {
		t.routesLosingPatterns[route] = true
		// A route's Protections are its guards and the steps that set identity headers.
		if len(route.Protections) == 0 && !deniesUnguarded(route) && !e.recordAllMoves {
			continue // its requests cannot lose any protection
		}

		t.grantSearchBudgetFor(route)
		// Pair each of its endpoints with the added ones that may overlap it.
		for from := range endpoints(route) {
			key := from.key(nil)
			t.removed.Add(key, from)
			for _, to := range t.added.Overlapping(nil, key, &t.searchBudget) {
				t.addPair(from, to)
			}
		}
	}
	return t
}

// grantSearchBudgetFor adds the allowance for a route's patterns to the budget, once. Examining the route again, for
// another host, costs a little instead.
func (e *exposure) grantSearchBudgetFor(route *router.Route) {
	count := len(route.Patterns) * len(route.HostKeys())
	if e.budgetGranted[route] {
		e.searchBudget.Spend(count * patternBudget / 100)
		return
	}

	e.budgetGranted[route] = true
	e.searchBudget.Grant(count * patternBudget)
}

// pairWithUnmoved pairs the removed and the added endpoints with the overlapping endpoints that the change leaves in
// place. draft is the namespace as the change leaves it, and moved has the routes that the removed and added endpoints
// belong to.
func (t *takeovers) pairWithUnmoved(draft *namespaceDraft, moved []*router.Route) {
	t.searchBudget.Grant(len(t.stored.Routes) * patternBudget)

	var key overlap.Key
	var found []endpoint
	// getRoutes names the staying routes that overlap a moved one and serve HEAD through GET. Whatever their
	// precedence, their guards decide where a HEAD request goes.
	var getRoutes []string

	t.stored.Router.VisitPrefix(moved, commonPathPrefix(moved), func(entry *router.Entry) {
		staying := endpoint{route: entry.Route, index: entry.Index, host: entry.Host}
		key = staying.key(key)
		found = t.removed.Overlapping(found[:0], key, &t.searchBudget)
		removedCount := len(found)
		found = t.added.Overlapping(found, key, &t.searchBudget)
		if len(found) == 0 || t.routesLosingPatterns[staying.route] {
			return
		}

		if servesHEADThroughGET(staying.route) {
			getRoutes = append(getRoutes, staying.route.Resource.Name)
		}
		t.pairStaying(draft, staying, found[:removedCount], found[removedCount:])
	})

	// The GET routes matter only if some pair may move HEAD requests.
	servesHEAD := func(pair takeover) bool { return pair.from.route.Resource.MatchesMethod(http.MethodHead) }
	if slices.ContainsFunc(t.pairs, servesHEAD) {
		for _, name := range getRoutes {
			t.contenders[name] = draft.routeAfter(name)
		}
	}
}

// pairStaying pairs an endpoint that stays in place with the removed endpoints whose requests it may get, and with the
// added ones that may take its requests. It also records its route as a contender.
func (t *takeovers) pairStaying(draft *namespaceDraft, staying endpoint, removed, added []endpoint) {
	name := staying.route.Resource.Name
	for _, from := range removed {
		if !staying.alwaysWinsOver(from) {
			to := staying
			to.route = draft.routeAfter(name)
			t.contenders[name] = to.route
			t.addPair(from, to)
		}
	}
	for _, to := range added {
		if !staying.alwaysWinsOver(to) {
			t.contenders[name] = draft.routeAfter(name)
			t.addPair(staying, to)
		}
	}
}

// alwaysWinsOver reports whether ep certainly takes precedence over other, by its host or else by its pattern.
func (ep endpoint) alwaysWinsOver(other endpoint) bool {
	hostOrder := ep.host.Compare(other.host)
	return hostOrder < 0 || (hostOrder == 0 && outranks(ep.pattern(), other.pattern()))
}

// commonPathPrefix returns plain ASCII text with which all paths of the routes begin.
func commonPathPrefix(routes []*router.Route) string {
	prefix := routes[0].Patterns[0].Text
	for _, route := range routes {
		for _, pattern := range route.Patterns {
			prefix = sharedPlainPrefix(prefix, pattern.Text)
		}
	}
	return prefix
}

// sharedPlainPrefix returns the plain ASCII text with which two patterns begin.
func sharedPlainPrefix(a, b string) string {
	plain := func(c byte) bool { return c < utf8.RuneSelf && strings.IndexByte("{*%", c) < 0 }
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] && plain(a[n]) {
		n++
	}
	return a[:n]
}

// outranks reports whether a certainly takes precedence over b, so that adding or removing b cannot affect it. This
// keeps a change to a catch-all route cheap.
func outranks(a, b resource.Pattern) bool {
	if a.IsLiteral || b.IsLiteral {
		return !b.IsLiteral
	}

	// Skip the common beginning, but not past a colon.
	i := 0
	for i < len(a.Text) && i < len(b.Text) && a.Text[i] == b.Text[i] && a.Text[i] != ':' {
		i++
	}

	// Where the patterns first differ, a literal segment wins over a parameter or wildcard.
	isVariable := func(c byte) bool { return c == '{' || c == '*' }
	atSegmentStart := i < min(len(a.Text), len(b.Text)) && strings.HasSuffix(b.Text[:i], "/")
	return atSegmentStart && isVariable(b.Text[i]) && !isVariable(a.Text[i])
}

// addPair keeps a pair of endpoints for confirmPairs if the budget allows it, and if moving between them loses a guard
// or all moves are recorded.
func (t *takeovers) addPair(from, to endpoint) {
	how := handover{
		acknowledged: t.isAcknowledged(from, to),
		ownRouteGone: t.routesLosingPatterns[from.route] && from.route.Resource.Key() != to.route.Resource.Key(),
	}
	lost := t.compareGuards(from.route, to.route, how)
	if (lost.reasons != nil || t.recordAllMoves) && t.searchBudget.Spend(pairCost) {
		t.pairs = append(t.pairs, takeover{from: from, to: to, loss: lost})
	}
}

// isAcknowledged reports whether "public: true" on the route of to shows that the author means to expose the requests
// that move there from from. It does not cover requests that fall to the route because another route or a domain
// changes, unless the change declares those very paths public.
func (t *takeovers) isAcknowledged(from, to endpoint) bool {
	old := from.route.Resource
	next := to.route.Resource
	draft := t.draftsByName[next.Namespace]
	switch {
	case !next.Public:
		return false
	case old.Namespace != next.Namespace: // a host moves, which only a new route acknowledges
		return draft.routeBefore(next.Name) == nil
	case !t.routesLosingPatterns[from.route]: // to takes requests from a route that stays
		return true
	case t.unattended: // the change is not reviewed
		return false
	case !draft.makesPublic(to.route):
		return false
	case old.Name == next.Name:
		return true
	}
	return overlap.PathsOf(to.pattern()).Within(overlap.PathsOf(from.pattern()), &t.searchBudget)
}

// confirmPairs records an opening, which is a set of requests that lose guards, for each pair that some request really
// moves between. hosts returns the hosts to try, given the narrower host of a pair.
func (t *takeovers) confirmPairs(hosts func(router.HostKey) []router.HostKey) {
	if len(t.pairs) == 0 {
		return
	}

	after := routerOf(t.contenders)
	slices.SortFunc(t.pairs, func(a, b takeover) int { return cmp.Or(a.to.compare(b.to), a.from.compare(b.from)) })
	for _, pair := range t.pairs {
		narrower := pair.to.host
		if narrower.Covers(pair.from.host) {
			narrower = pair.from.host
		}
		for _, host := range hosts(narrower) {
			if !t.searchBudget.Spend(pairCost/10) || t.confirmOn(host, pair, after) {
				break
			}
		}
	}
}

// confirmOn looks for a request on host that moves between the endpoints of a pair. If there is one, it records an
// opening and returns true. after is the router after the change. The request is assumed to meet the conditions of the
// two routes and no others, because meeting another condition could only send it to a third route.
func (t *takeovers) confirmOn(host router.HostKey, pair takeover, after *router.Router) bool {
	if !t.recordAllMoves && t.staysGuarded(pair, host) {
		return false
	}

	from := overlap.PathsOf(pair.from.pattern())
	to := overlap.PathsOf(pair.to.pattern())
	found := opening{loss: pair.loss, host: host.String(), from: pair.from.route, to: pair.to.route}
	probe := router.Probe{Host: host, TrueConditions: [2]string{found.from.Resource.When, found.to.Resource.When}}

	for _, method := range commonMethods(found.from.Resource, found.to.Resource) {
		if method == http.MethodHead && slices.Contains(found.methods, http.MethodGet) {
			continue // GET implies HEAD
		}

		if example, ok := t.findMovedPath(pair, from, to, probe, method, after); ok {
			found.methods = append(found.methods, method)
			found.describePaths = func() string { return pair.describePaths(example) }
		}
	}

	if found.methods != nil {
		t.openings = append(t.openings, found)
	}
	return found.methods != nil
}

// findMovedPath returns a path for which the stored router sends a request to pair.from, and after sends it to pair.to.
// from and to are the paths of the two endpoints.
func (t *takeovers) findMovedPath(
	pair takeover, from, to *overlap.Set, probe router.Probe, method string, after *router.Router,
) (example string, ok bool) {
	before := t.stored.Router
	movesHEAD := method == http.MethodHead && pair.from.route.Resource.MatchesMethod(method)
	headGoesToGETRoute := false // for any path that the search has tried
	isGETRoute := func(entry *router.Entry) bool { return entry != nil && servesHEADThroughGET(entry.Route) }

	// overlap.FindExample proposes paths that both patterns match. excludedPaths accepts one by returning nil.
	// Otherwise it returns paths to exclude from the search.
	excludedPaths := func(path string) *overlap.Set {
		if movesHEAD && (isGETRoute(before.Find(probe, method, path)) || isGETRoute(after.Find(probe, method, path))) {
			headGoesToGETRoute = true
		}
		if elsewhere := pair.from.pathsGoingElsewhere(before, probe, method, path); elsewhere != nil {
			return elsewhere
		}
		return pair.to.pathsGoingElsewhere(after, probe, method, path)
	}

	example, ok = overlap.FindExample(from, to, &t.searchBudget, excludedPaths)
	if ok || !headGoesToGETRoute {
		return example, ok
	}

	// The search may have excluded too much: a GET route gets HEAD requests only where no other GET route outranks it.
	isRouted := func(path string) bool {
		return before.Find(probe, method, path) != nil && after.Find(probe, method, path) != nil
	}
	return t.findShadowedHEAD(pair, excludedPaths, isRouted)
}

// pathsGoingElsewhere returns nil if the router sends a request to the endpoint. Otherwise it returns a set of paths,
// including this one, that go elsewhere, so that a search can exclude them together.
func (ep endpoint) pathsGoingElsewhere(rt *router.Router, probe router.Probe, method, path string) *overlap.Set {
	if method == http.MethodHead && !ep.route.Resource.MatchesMethod(method) { // it gets HEAD only where it gets GET
		if other := ep.pathsGoingElsewhere(rt, probe, http.MethodGet, path); other != nil {
			return other
		}
	}

	switch entry := rt.Find(probe, method, path); {
	case entry == nil:
		return overlap.PathsOf(resource.Pattern{Text: path, IsLiteral: true})
	case entry.Route != ep.route || entry.Host != ep.host || entry.Pattern().Text != ep.pattern().Text:
		return overlap.PathsOf(*entry.Pattern())
	}
	return nil
}

// commonMethods returns the methods that both routes serve, GET before HEAD. For two routes that serve all,
// it is "*", which a router treats as a method that no route names.
func commonMethods(a, b *resource.Route) []string {
	methods := slices.Concat(a.Methods, b.Methods)
	if slices.Contains(methods, http.MethodGet) {
		methods = append(methods, http.MethodHead)
	}

	serves := func(r *resource.Route, m string) bool {
		return r.MatchesMethod(m) || (m == http.MethodHead && r.MatchesMethod(http.MethodGet))
	}
	slices.Sort(methods)
	return slices.DeleteFunc(slices.Compact(methods), func(m string) bool { return !serves(a, m) || !serves(b, m) })
}

// describePaths names the narrower pattern, or gives an example if the patterns overlap only in part.
func (t takeover) describePaths(example string) string {
	from := overlap.PathsOf(t.from.pattern())
	to := overlap.PathsOf(t.to.pattern())
	budget := overlap.Budget(baseBudget / maxListedWarnings)
	switch {
	case to.Within(from, &budget):
		return t.to.route.Resource.Paths[t.to.index]
	case from.Within(to, &budget):
		return t.from.route.Resource.Paths[t.from.index]
	}
	return fmt.Sprintf("%s, for example %q,", t.to.route.Resource.Paths[t.to.index], example)
}
