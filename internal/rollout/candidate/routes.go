package candidate

import (
	"cmp"
	"hash/fnv"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// maxRoutes is how many routes a node counts separately. Further ones count only in the total.
	maxRoutes = 2000
	// clientBuckets is the number of buckets into which clients are hashed.
	clientBuckets = 64
)

// The signals that a canary is judged by. Nodes exchange arrays in this order, so a new one must come last.
const (
	failures = iota
	rejections
	aboveMedian // this and the next are about latency; see percentiles
	aboveP95
	redirects
	signals
)

func isLatency(signal int) bool { return signal == aboveMedian || signal == aboveP95 }

// Route names a route. The zero value stands for all affected requests.
type Route struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	// Indirect selects the requests that a change can reach only through a module's variables. They are judged
	// separately, so that they do not dilute the failures of the others. Only nodes exchange it.
	Indirect bool `json:"indirect,omitempty"`
}

func (r Route) direct() Route { return Route{Namespace: r.Namespace, Name: r.Name} }

// Group counts the requests of the baseline or of the canary.
type Group struct {
	Served
	// Rejected are the responses with 4xx.
	Rejected uint64 `json:"rejected,omitempty"`
	// Redirected are the redirects of upstreams. They are counted only with [Rules2].
	Redirected uint64 `json:"redirected,omitempty"`
	// Unanswered are waiting for their response, and Overdue have done so for [maxWait].
	Unanswered uint64 `json:"unanswered,omitempty"`
	Overdue    uint64 `json:"overdue,omitempty"`
	// Judged has, for each signal, the requests without those of the worst clients. Only nodes exchange it.
	Judged [signals]Served `json:"judged,omitzero"`
	// Slow counts, for each signal of latency, the requests that are not known to be within the limit. Only
	// nodes exchange it.
	Slow [signals]Served `json:"slow,omitzero"`
}

func (g *Group) add(o Group) {
	g.Served.add(o.Served)
	g.Rejected = g.Rejected + o.Rejected
	g.Unanswered = g.Unanswered + o.Unanswered
	g.Overdue = g.Overdue + o.Overdue
	g.Redirected += o.Redirected
	for i := range g.Judged {
		g.Judged[i].add(o.Judged[i])
		g.Slow[i].add(o.Slow[i])
	}
}

// sample returns the requests of all clients. Latency is counted only for those that are judged.
func (g Group) sample(signal int) sample {
	switch signal {
	case failures:
		return sampleOf(g.Served)
	case rejections:
		return sampleOf(Served{g.Requests - g.Failures, g.Rejected})
	case redirects:
		return sampleOf(Served{g.Requests - g.Failures, g.Redirected})
	}
	return sampleOf(g.Judged[signal])
}

// since returns the requests that have ended after an earlier count. It fails if a node has lost its counts meanwhile.
func (g Group) since(earlier Group) (_ Group, ok bool) {
	ok = g.Rejected >= earlier.Rejected && g.Redirected >= earlier.Redirected
	minus := func(a, b Served) Served {
		ok = ok && a.Failures >= b.Failures && a.Requests-a.Failures >= b.Requests-b.Failures
		return Served{a.Requests - b.Requests, a.Failures - b.Failures}
	}
	d := Group{
		Served:     minus(g.Served, earlier.Served),
		Rejected:   g.Rejected - earlier.Rejected,
		Redirected: g.Redirected - earlier.Redirected,
	}
	for i := range d.Judged {
		d.Judged[i] = minus(g.Judged[i], earlier.Judged[i])
	}
	return d, ok
}

// Groups has both groups.
type Groups struct {
	Live   Group `json:"live"`
	Canary Group `json:"canary"`
}

func (g *Groups) add(o Groups) { g.Live.add(o.Live); g.Canary.add(o.Canary) }

func (g *Groups) of(inCanary bool) *Group {
	if inCanary {
		return &g.Canary
	}
	return &g.Live
}

// RouteCounts has the affected requests of a route.
type RouteCounts struct {
	Route
	Groups
}

// routeTallies counts the requests of a canary on one node.
type routeTallies struct {
	mu      sync.Mutex
	total   routeTally
	byRoute map[Route]*routeTally
	latency [2]histogram // by group
	earlier map[Route]Earlier
}

// Earlier has the requests of a route before a canary began, which stand in for a missing baseline.
type Earlier struct {
	Group
	Latency
}

// SetEarlier provides the earlier requests of routes. It precedes [Judge.Observe].
func (t *Tally) SetEarlier(routes map[Route]Earlier) {
	t.Judge.setEarlier(routes)
	t.routes.mu.Lock()
	defer t.routes.mu.Unlock()
	t.routes.earlier = routes
}

type routeTally struct {
	Groups
	usual    histogram // the latency of the baseline's successful requests
	uncached histogram // the latency that the baseline's cache hits would have had as misses
	requests [clientBuckets]uint64
	// recent counts the failures of each client, by group and signal. All are halved when one reaches maxRecent.
	recent [2][signals][clientBuckets]uint8
}

const maxRecent = 8

// Served counts the response to an affected request of a canary or its baseline.
func (t *Tally) Served(request *Open, status int, failed bool) {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(request.Client))
	client := int(hash.Sum32() % clientBuckets)
	took := time.Duration(request.latency.Load())
	group := baseline
	if request.InCanary {
		group = canary
	}
	succeeded := !failed && status < http.StatusBadRequest
	rejected := !failed && !succeeded && !request.Expected
	failed = failed && !request.Expected
	seen := [signals]Served{failures: oneRequest(failed)}
	if !failed { // a failure hides whether the request would have got a 4xx
		seen[rejections] = oneRequest(rejected)
		seen[redirects] = oneRequest(request.Redirected && !request.Expected)
	}
	all := &t.routes
	all.mu.Lock()
	defer all.mu.Unlock()
	if !request.CacheHit { // only the baseline's cache is warm
		all.latency[group].observe(took)
	}
	route := all.of(request.Route)
	if succeeded && !request.CacheHit { // errors are often quick, and their repair is no slowdown
		usual := &cmp.Or(route, &all.total).usual
		seen[aboveMedian], seen[aboveP95] = all.slow(request, usual, aboveMedian), all.slow(request, usual, aboveP95)
		all.countSlow(request, took, route)
		if group == baseline {
			usual.observe(took)
		}
	}
	if succeeded && group == baseline && request.Saved > 0 {
		cmp.Or(route, &all.total).uncached.observe(took + request.Saved)
		all.countSlow(request, took+request.Saved, route)
	}
	all.total.count(group, client, seen, &all.total)
	if route != nil {
		route.count(group, client, seen, &all.total)
	}
}

func oneRequest(failed bool) Served {
	if failed {
		return Served{Requests: 1, Failures: 1}
	}
	return Served{Requests: 1}
}

// slow returns what a request adds to a signal of latency: nothing if there is no limit, or nothing to compare with.
func (all *routeTallies) slow(request *Open, usual *histogram, signal int) Served {
	if request.maxLatency == 0 {
		return Served{}
	}
	earlier := all.earlier[request.Route.direct()]
	if request.HasCache || earlier.Rate() > maxUsual[failures] { // its latency includes cache hits and failures
		earlier = Earlier{}
	}
	limit := usual.threshold(signal, earlier)
	if limit == 0 {
		return Served{}
	}
	if request.InCanary {
		limit += request.maxLatency
	}
	return oneRequest(time.Duration(request.latency.Load()) > limit)
}

// countSlow adds a request to [Group.Slow], with the same threshold for both groups. route may be nil.
func (all *routeTallies) countSlow(request *Open, took time.Duration, route *routeTally) {
	if request.maxLatency == 0 {
		return
	}
	own := cmp.Or(route, &all.total)
	usual := &own.usual
	uncached := &own.uncached
	for signal := aboveMedian; signal <= aboveP95; signal++ {
		limit := usual.lowerBound(signal, all.earlier[request.Route.direct()])
		if p := percentiles[signal]; usual.n < p.enough { // a warm cache may leave the baseline without any miss
			limit = max(limit, uncached.atRank(uncached.n*(1-p.above)))
		}
		one := oneRequest(took > limit+request.maxLatency)
		all.total.of(request.InCanary).Slow[signal].add(one)
		if route != nil {
			route.of(request.InCanary).Slow[signal].add(one)
		}
	}
}

// of returns the tally of a route, or nil if it is not counted separately.
func (all *routeTallies) of(route Route) *routeTally {
	r := all.byRoute[route]
	if r == nil && route != (Route{}) && len(all.byRoute) < maxRoutes {
		r = new(routeTally)
		if all.byRoute == nil {
			all.byRoute = map[Route]*routeTally{}
		}
		all.byRoute[route] = r
	}
	return r
}

func (r *routeTally) count(group, client int, seen [signals]Served, total *routeTally) {
	g := r.of(group == canary)
	g.Served.add(seen[failures])
	g.Rejected += seen[rejections].Failures
	g.Redirected += seen[redirects].Failures
	r.requests[client]++
	for signal, one := range seen {
		clients := &r.recent[group][signal]
		ignored := r.ignores(clients, client, total)
		if one.Failures > 0 {
			clients[client]++
			if clients[client] == maxRecent {
				for i := range clients {
					clients[i] /= 2
				}
			}
		}
		if !ignored {
			g.Judged[signal].add(one)
		}
	}
}

// ignores reports whether a client is one of the two with the most recent failures, and the others send enough to judge
// by. It does not depend on the outcome of the request, so it does not bias the rate if all clients are alike.
func (r *routeTally) ignores(recent *[clientBuckets]uint8, client int, total *routeTally) bool {
	if recent[client] == 0 {
		return false
	}
	var worst, onRoute, inTotal uint64
	for i, n := range recent {
		if n < recent[client] {
			continue
		}
		worst++
		if worst > 2 {
			return false
		}
		onRoute = onRoute + r.requests[i]
		inTotal = inTotal + total.requests[i]
	}
	return 3*inTotal < total.Live.Requests+total.Canary.Requests && 10*onRoute < 9*(r.Live.Requests+r.Canary.Requests)
}

func (all *routeTallies) latencies() (l Latencies) {
	all.mu.Lock()
	defer all.mu.Unlock()
	l.Live.Buckets = slices.Clone(all.latency[baseline].buckets)
	l.Canary.Buckets = slices.Clone(all.latency[canary].buckets)
	return l
}

// counts returns the total, followed by the routes. waiting has their requests in progress.
func (all *routeTallies) counts(waiting map[Route]Groups) []RouteCounts {
	all.mu.Lock()
	defer all.mu.Unlock()
	list := append(make([]RouteCounts, 0, 1+len(all.byRoute)), RouteCounts{Groups: all.total.Groups})
	for route, groups := range waiting {
		list[0].add(groups)
		all.of(route) // none of its requests may have ended
	}
	for route, r := range all.byRoute {
		one := RouteCounts{route, r.Groups}
		one.add(waiting[route])
		list = append(list, one)
	}
	return list
}

// sumRoutes adds up the routes of several nodes. They are sorted, so the total is first.
func sumRoutes(all []Counts) []RouteCounts {
	var list []RouteCounts
	for _, c := range all {
		list = append(list, c.Routes...)
		if len(c.Routes) == 0 { // a node below feature level 14 has only totals
			list = append(list, RouteCounts{Groups: Groups{
				Live: Group{
					Served:     c.Live,
					Rejected:   c.Rejected.Live,
					Unanswered: c.Unanswered.Live,
					Judged:     [signals]Served{c.Live},
				},
				Canary: Group{
					Served:     c.Canary,
					Rejected:   c.Rejected.Canary,
					Unanswered: c.Unanswered.Canary,
					Judged:     [signals]Served{c.Canary},
				},
			}})
		}
	}
	return mergeRoutes(list)
}

// mergeRoutes sorts list in place, and adds up the entries of each route.
func mergeRoutes(list []RouteCounts) []RouteCounts {
	rank := map[bool]int{true: 1}
	slices.SortFunc(list, func(a, b RouteCounts) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), rank[a.Indirect]-rank[b.Indirect],
		)
	})
	sums := list[:0]
	for _, r := range list {
		if n := len(sums); n > 0 && sums[n-1].Route == r.Route {
			sums[n-1].add(r.Groups)
		} else {
			sums = append(sums, r)
		}
	}
	return sums
}
