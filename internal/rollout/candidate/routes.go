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

// The signals: the rates that a canary is judged by. A canary serves a change to a share of the requests, and the other
// requests are its baseline. Nodes exchange arrays in this order, so a new signal must come last.
const (
	sigFailures = iota
	sigRejections
	sigAboveMedian // this and the next are about latency; see percentiles
	sigAboveP95
	sigRedirects
	numSignals
)

func isLatency(signal int) bool { return signal == sigAboveMedian || signal == sigAboveP95 }

// Route names a route. The zero value stands for all affected requests.
type Route struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	// Indirect selects the requests that a change can reach only through a module's variables. They are judged
	// separately, so that they do not dilute the failures of the others. Only nodes exchange it.
	Indirect bool `json:"indirect,omitempty"`
}

func (r Route) withoutIndirect() Route { return Route{Namespace: r.Namespace, Name: r.Name} }

// Group counts the requests of the baseline or of the canary.
type Group struct {
	Served
	// Rejected are the responses with 4xx.
	Rejected uint64 `json:"rejected,omitempty"`
	// Redirected are the redirects of upstreams.
	Redirected uint64 `json:"redirected,omitempty"`
	// Unanswered counts the requests that are waiting for their response, and Overdue those that have waited for
	// [maxWait].
	Unanswered uint64 `json:"unanswered,omitempty"`
	Overdue    uint64 `json:"overdue,omitempty"`
	// Judged has, for each signal, the requests without those of the worst clients. Only nodes exchange it.
	Judged [numSignals]Served `json:"judged,omitzero"`
	// Slow counts, for each signal of latency, the requests that are not known to be within the limit. Only
	// nodes exchange it.
	Slow [numSignals]Served `json:"slow,omitzero"`
}

func (g *Group) add(o Group) {
	g.Served.add(o.Served)
	g.Rejected += o.Rejected
	g.Unanswered += o.Unanswered
	g.Overdue += o.Overdue
	g.Redirected += o.Redirected
	for i := range g.Judged {
		g.Judged[i].add(o.Judged[i])
		g.Slow[i].add(o.Slow[i])
	}
}

// sample returns the sample of a signal, with the requests of all clients. For latency, only the requests that are
// judged are counted.
func (g Group) sample(signal int) sample {
	switch signal {
	case sigFailures:
		return sampleOf(g.Served)
	case sigRejections:
		return sampleOf(Served{Requests: g.Requests - g.Failures, Failures: g.Rejected})
	case sigRedirects:
		return sampleOf(Served{Requests: g.Requests - g.Failures, Failures: g.Redirected})
	}
	return sampleOf(g.Judged[signal])
}

// since returns the requests that have ended after an earlier count. ok is false if a count has decreased, because a
// node has lost its counts meanwhile.
func (g Group) since(earlier Group) (d Group, ok bool) {
	d = Group{
		Served:     g.Served.minus(earlier.Served),
		Rejected:   g.Rejected - earlier.Rejected,
		Redirected: g.Redirected - earlier.Redirected,
	}
	ok = g.Served.includes(earlier.Served) && g.Rejected >= earlier.Rejected && g.Redirected >= earlier.Redirected
	for i := range d.Judged {
		d.Judged[i] = g.Judged[i].minus(earlier.Judged[i])
		ok = ok && g.Judged[i].includes(earlier.Judged[i])
	}
	return d, ok
}

// includes reports whether s has at least the failures and the other requests of an earlier count.
func (s Served) includes(earlier Served) bool {
	return s.Failures >= earlier.Failures && s.Requests-s.Failures >= earlier.Requests-earlier.Failures
}

func (s Served) minus(earlier Served) Served {
	return Served{Requests: s.Requests - earlier.Requests, Failures: s.Failures - earlier.Failures}
}

// Groups has both groups.
type Groups struct {
	Live   Group `json:"live"`
	Canary Group `json:"canary"`
}

func (g *Groups) add(o Groups) {
	g.Live.add(o.Live)
	g.Canary.add(o.Canary)
}

func (g *Groups) groupFor(inCanary bool) *Group {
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
	latency [2]histogram // by group: baseline and canary
	earlier map[Route]EarlierTraffic
}

// EarlierTraffic has the requests of a route before a canary began, which stand in for a missing baseline.
type EarlierTraffic struct {
	Group
	Latency
}

// SetEarlierTraffic provides the earlier requests of routes. It must be called before [Judge.Observe].
func (t *Tally) SetEarlierTraffic(routes map[Route]EarlierTraffic) {
	t.Judge.setEarlier(routes)
	t.routes.mu.Lock()
	defer t.routes.mu.Unlock()
	t.routes.earlier = routes
}

// routeTally counts the requests of one route, or of all.
type routeTally struct {
	Groups
	baselineLatency histogram             // the latency of the baseline's successful requests
	latencyAsMisses histogram             // the latency that the baseline's cache hits would have had as misses
	requests        [clientBuckets]uint64 // by the bucket of the client
	// recentFailures counts the failures of each client, by group and signal. All are halved when one reaches
	// maxRecent.
	recentFailures [2][numSignals][clientBuckets]uint8
	// recentSlow is the same for the requests that count as failures in [Group.Slow].
	recentSlow [2][numSignals][clientBuckets]uint8
	// earlySlow has, for each signal, the requests that counted as slow before the baseline had any latency.
	earlySlow [numSignals][]slowRequest
}

// maxRecent is the number of one client's failures at which all recent failures are halved.
const maxRecent = 8

// CountResponse counts the response to an affected request of a canary or its baseline: its outcome for each signal,
// and its latency, both for its route and in the total. A response that the user has declared as expected counts as
// neither a failure, a rejection nor a redirect.
func (t *Tally) CountResponse(request *OpenRequest, status int, failed bool) {
	clientBucket := bucketOfClient(request.Client)
	took := time.Duration(request.latency.Load())
	group := baseline
	if request.InCanary {
		group = canary
	}

	succeeded := !failed && status < http.StatusBadRequest
	outcomes := statusOutcomes(request, succeeded, failed)

	tallies := &t.routes
	tallies.mu.Lock()
	defer tallies.mu.Unlock()
	if !request.CacheHit { // cache hits would favor the baseline, whose cache is warm
		tallies.latency[group].observe(took)
	}

	route := tallies.findOrAddTally(request.Route) // nil if the route counts only in the total

	// Only successes count for latency: errors are often quick, so a change that repairs them would look like a
	// slowdown.
	if succeeded && !request.CacheHit {
		baselineLatency := &cmp.Or(route, &tallies.total).baselineLatency
		outcomes[sigAboveMedian] = tallies.latencySample(request, baselineLatency, sigAboveMedian)
		outcomes[sigAboveP95] = tallies.latencySample(request, baselineLatency, sigAboveP95)
		tallies.countSlow(request, group, took, route)
		if group == baseline {
			baselineLatency.observe(took)
		}
	}

	// For a cache hit of the baseline, use the latency that it would have had as a miss.
	if succeeded && group == baseline && request.TimeSavedByCache > 0 {
		cmp.Or(route, &tallies.total).latencyAsMisses.observe(took + request.TimeSavedByCache)
		tallies.countSlow(request, group, took+request.TimeSavedByCache, route)
	}

	tallies.total.count(group, clientBucket, outcomes, &tallies.total)
	if route != nil {
		route.count(group, clientBucket, outcomes, &tallies.total)
	}
}

// bucketOfClient returns the bucket into which a client is hashed.
func bucketOfClient(client string) int {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(client)) // it never fails
	return int(hash.Sum32() % clientBuckets)
}

// statusOutcomes returns what a response adds to each signal other than those of latency. A response that has neither
// succeeded nor failed is a rejection.
func statusOutcomes(request *OpenRequest, succeeded, failed bool) (outcomes [numSignals]Served) {
	unexpected := !request.HasExpectedResponse
	if failed && unexpected {
		outcomes[sigFailures] = Served{Requests: 1, Failures: 1}
		return outcomes // a failure hides whether the request would have got a 4xx
	}

	outcomes[sigFailures] = Served{Requests: 1}
	outcomes[sigRejections] = oneRequest(!succeeded && unexpected)
	outcomes[sigRedirects] = oneRequest(request.Redirected && unexpected)
	return outcomes
}

// oneRequest returns the counts of a single request. For a signal other than sigFailures, failed means that the request
// shows that signal.
func oneRequest(failed bool) Served {
	if failed {
		return Served{Requests: 1, Failures: 1}
	}
	return Served{Requests: 1}
}

// latencySample returns what a request adds to a signal of latency: one request, which counts as a failure if it was
// slow. It adds nothing if the canary has no limit on latency, or no baseline to compare with.
func (rt *routeTallies) latencySample(request *OpenRequest, baselineLatency *histogram, signal int) Served {
	if request.maxLatency == 0 {
		return Served{}
	}

	earlier := rt.earlier[request.Route.withoutIndirect()]
	// The earlier latency is no baseline if it may include cache hits or many failures.
	if request.HasCache || earlier.FailureRate() > maxUsualRate[sigFailures] {
		earlier = EarlierTraffic{}
	}

	limit := baselineLatency.slowThreshold(signal, earlier)
	if limit == 0 {
		return Served{}
	}
	if request.InCanary {
		limit += request.maxLatency // the allowed increase
	}
	return oneRequest(time.Duration(request.latency.Load()) > limit)
}

// findOrAddTally returns the tally of a route, which it creates if necessary. It returns nil if the route is not
// counted separately.
func (rt *routeTallies) findOrAddTally(route Route) *routeTally {
	r := rt.byRoute[route]
	if r == nil && route != (Route{}) && len(rt.byRoute) < maxRoutes {
		r = new(routeTally)
		if rt.byRoute == nil {
			rt.byRoute = map[Route]*routeTally{}
		}
		rt.byRoute[route] = r
	}
	return r
}

// count adds the outcomes of one request, by signal, to a group. They count as judged unless ignoresClient finds the
// client to be one of the worst. total is the tally of all routes.
func (r *routeTally) count(group, clientBucket int, outcomes [numSignals]Served, total *routeTally) {
	g := r.groupFor(group == canary)
	g.Served.add(outcomes[sigFailures])
	g.Rejected += outcomes[sigRejections].Failures
	g.Redirected += outcomes[sigRedirects].Failures
	r.requests[clientBucket]++
	for signal, outcome := range outcomes {
		if r.judgesOutcome(&r.recentFailures[group][signal], clientBucket, outcome, total) {
			g.Judged[signal].add(outcome)
		}
	}
}

// judgesOutcome reports whether the outcome of a client's request counts, and adds it to failuresByClient.
func (r *routeTally) judgesOutcome(
	failuresByClient *[clientBuckets]uint8, clientBucket int, outcome Served, total *routeTally,
) bool {
	ignored := r.ignoresClient(failuresByClient, clientBucket, total)
	if outcome.Failures > 0 {
		addRecentFailure(failuresByClient, clientBucket)
	}
	return !ignored
}

// addRecentFailure counts a failure of a client. At maxRecent, it halves all counts, so that old failures fade.
func addRecentFailure(failuresByClient *[clientBuckets]uint8, clientBucket int) {
	failuresByClient[clientBucket]++
	if failuresByClient[clientBucket] == maxRecent {
		for i := range failuresByClient {
			failuresByClient[i] /= 2
		}
	}
}

// ignoresClient reports whether a client is one of the two with the most recent failures, and the others send enough to
// judge by. It does not depend on the outcome of the request, so it does not bias the rate if all clients are alike.
func (r *routeTally) ignoresClient(recentFailures *[clientBuckets]uint8, clientBucket int, total *routeTally) bool {
	if recentFailures[clientBucket] == 0 {
		return false
	}

	var worstClients, requestsOnRoute, requestsInTotal uint64
	for i, n := range recentFailures {
		if n < recentFailures[clientBucket] {
			continue
		}
		worstClients++
		if worstClients > 2 {
			return false
		}
		requestsOnRoute += r.requests[i]
		requestsInTotal += total.requests[i]
	}

	// The worst clients must send less than a third of all requests, and less than 90% of the route's.
	return 3*requestsInTotal < total.Live.Requests+total.Canary.Requests &&
		10*requestsOnRoute < 9*(r.Live.Requests+r.Canary.Requests)
}

func (rt *routeTallies) latencies() (l Latencies) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	l.Live.Buckets = slices.Clone(rt.latency[baseline].buckets)
	l.Canary.Buckets = slices.Clone(rt.latency[canary].buckets)
	return l
}

// totalAndRouteCounts returns the total, followed by the routes. waiting has the requests in progress by route, which
// are added to both.
func (rt *routeTallies) totalAndRouteCounts(waiting map[Route]Groups) []RouteCounts {
	rt.mu.Lock()
	defer rt.mu.Unlock()

	list := append(make([]RouteCounts, 0, 1+len(rt.byRoute)), RouteCounts{Groups: rt.total.Groups})
	for route, groups := range waiting {
		list[0].add(groups)
		rt.findOrAddTally(route) // adds the route, in case none of its requests has ended yet
	}

	for route, r := range rt.byRoute {
		one := RouteCounts{Route: route, Groups: r.Groups}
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
	}
	return mergeRoutes(list)
}

// mergeRoutes sorts list in place, and adds up the entries of each route.
func mergeRoutes(list []RouteCounts) []RouteCounts {
	boolOrder := map[bool]int{false: 0, true: 1}
	slices.SortFunc(list, func(a, b RouteCounts) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Name, b.Name),
			boolOrder[a.Indirect]-boolOrder[b.Indirect],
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
