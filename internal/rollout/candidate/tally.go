package candidate

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// Served counts the requests that have got a response.
type Served struct {
	Requests uint64 `json:"requests"`
	// Failures are statuses of 500 and above, failed hooks, and responses that the client did not wait for.
	Failures uint64 `json:"failures"`
}

// FailureRate returns the share of the requests that have failed, from 0 to 1.
func (s Served) FailureRate() float64 { return float64(s.Failures) / float64(max(s.Requests, 1)) }

func (s *Served) add(o Served) {
	s.Requests += o.Requests
	s.Failures += o.Failures
}

// Counts is what was seen of a candidate, by one node or by all. A candidate is a change under test, either in a
// rehearsal, which replays live requests against it, or in a canary, which serves it to a share of them.
type Counts struct {
	// Requests counts all requests.
	Requests uint64 `json:"requests"`
	// Touched are those that the candidate affects: it serves them with other resources than the live table does.
	Touched uint64 `json:"touched"`
	// Decided are those that a rehearsal has replayed with both tables, or that the candidate does not affect.
	Decided uint64 `json:"decided"`
	// Changed are those that would be handled differently.
	Changed uint64 `json:"changed"`
	// ChangedUpstream are the changed requests with [ImpactUpstream]. Unverified is the part of ChangedUpstream whose
	// response is unknown.
	ChangedUpstream uint64 `json:"changedUpstream,omitempty"`
	Unverified      uint64 `json:"unverified,omitempty"`
	// Skipped are those that were not replayed because there were too many.
	Skipped uint64 `json:"skipped"`
	// Undecided counts, by reason, the requests whose outcome a replay cannot tell without a side effect.
	Undecided map[string]uint64 `json:"undecided"`
	// Findings are what would change, the most frequent first.
	Findings []Finding `json:"findings"`

	// Live and Canary count the touched requests that the live table and a canary have served.
	Live   Served `json:"live"`
	Canary Served `json:"canary"`
	// Rejected are the responses of both groups with a status of 4xx. They do not count as failures.
	Rejected ByGroup `json:"rejected,omitzero"`
	// Unanswered are the requests of both groups that are waiting for their response.
	Unanswered ByGroup `json:"unanswered,omitzero"`
	// Latency is that of the requests in Live and Canary, without cache hits.
	Latency Latencies `json:"latency,omitzero"`
	// Routes has both groups by route. Between nodes, it has all routes and begins with the total.
	Routes []RouteCounts `json:"routes,omitempty"`
	// Stopped is why a node has stopped a canary on its own.
	Stopped string `json:"stopped,omitempty"`
	// Unjudged has the routes of a canary, as NAMESPACE/NAME, on which something has happened that is not judged.
	Unjudged map[string]Unjudged `json:"unjudged,omitempty"`

	// TokenRequests have carried the canary's token, and the changes have affected TokenAffected of them. No other
	// count includes them.
	TokenRequests uint64 `json:"tokenRequests,omitempty"`
	TokenAffected uint64 `json:"tokenAffected,omitempty"`
	// TokenFailed are the TokenRequests that have failed, in the sense of [Served.Failures].
	TokenFailed uint64 `json:"tokenFailed,omitempty"`

	// Exercised are the positions in [Record.Changes] of the changes that decided requests have used.
	Exercised []int `json:"exercised,omitempty"`
	// Reached are the positions of the changes that other requests may have used. Only nodes exchange it.
	Reached []int `json:"reached,omitempty"`
	// InUse are the positions of the changes whose resources were in use before a rehearsal. Only nodes exchange it.
	InUse []int `json:"inUse,omitempty"`
	// Coverage is set for an unattended rehearsal.
	Coverage *Coverage `json:"coverage,omitempty"`
	// Trials has the results of each change and each affected route, by KIND/NAMESPACE/NAME.
	Trials map[string]Trial `json:"trials,omitempty"`
	// Restarted is set if a node has started after the candidate.
	Restarted bool `json:"restarted,omitempty"`
}

// ByGroup has one count for the baseline and one for the canary.
type ByGroup struct {
	Live   uint64 `json:"live"`
	Canary uint64 `json:"canary"`
}

func (g *ByGroup) add(o ByGroup) {
	g.Live += o.Live
	g.Canary += o.Canary
}

// Tally counts the requests of a candidate on one node. It is safe for concurrent use.
type Tally struct {
	// Judge decides on this node about a canary.
	Judge Judge

	requests, untouched, touched, skipped     atomic.Uint64
	tokenRequests, tokenAffected, tokenFailed atomic.Uint64
	pending                                   atomic.Int64 // between UnregisterRequest and DoneCounting
	routes                                    routeTallies
	stopped                                   atomic.Pointer[string]
	restarted                                 atomic.Bool

	openMu   sync.Mutex // taken before mu
	open     map[*OpenRequest]bool
	finished bool

	mu        sync.Mutex
	decided   uint64
	changed   uint64
	undecided map[string]uint64
	findings  map[Difference]*Finding
	exercised map[int]bool
	inUse     []int
	reached   map[int]bool
	coverage  *Coverage
	trials    trials
	unjudged  map[string]Unjudged

	changeRequests map[int]uint64    // see [Coverage.Requests]
	routeRequests  map[string]uint64 // see [Coverage.Routes]
	uncompared     map[string]uint64 // see [Coverage.Uncompared]
	openByRoute    map[string]uint64 // see [Coverage.Open]
	unlisted       map[Effect]bool   // see [Coverage.Unlisted]

	changedUpstream, unverified uint64
}

// NewTally returns an empty tally.
func NewTally() *Tally {
	return &Tally{
		undecided: map[string]uint64{},
		findings:  map[Difference]*Finding{},
		open:      map[*OpenRequest]bool{},
		exercised: map[int]bool{},
		reached:   map[int]bool{},
		trials:    trials{},
		unjudged:  map[string]Unjudged{},

		changeRequests: map[int]uint64{},
		routeRequests:  map[string]uint64{},
		uncompared:     map[string]uint64{},
		unlisted:       map[Effect]bool{},
	}
}

// CountUntouched counts a request that the candidate does not affect.
func (t *Tally) CountUntouched() {
	t.requests.Add(1)
	t.untouched.Add(1)
}

// CountTouched counts a request that the candidate affects.
func (t *Tally) CountTouched() {
	t.requests.Add(1)
	t.touched.Add(1)
}

// CountSkipped counts a request that there was no time to decide.
func (t *Tally) CountSkipped() { t.skipped.Add(1) }

// Stop makes this node serve all clients without the canary. It reports whether it is the first call.
func (t *Tally) Stop(reason string) bool { return t.stopped.CompareAndSwap(nil, &reason) }

// Stopped reports whether [Tally.Stop] was called.
func (t *Tally) Stopped() bool { return t.stopped.Load() != nil }

// MarkRestarted notes that the node may have counted for the candidate before.
func (t *Tally) MarkRestarted() { t.restarted.Store(true) }

// MarkExercised notes that a decided request has used the changes at these positions.
func (t *Tally) MarkExercised(positions []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, i := range positions {
		t.exercised[i] = true
	}
}

// SetChangesInUse provides [Counts.InUse].
func (t *Tally) SetChangesInUse(positions []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.inUse = positions
}

// CountSame counts a request that the candidate would handle in the same way.
func (t *Tally) CountSame() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.decided++
}

// CountUndecided counts a request whose outcome a replay cannot tell without a side effect.
func (t *Tally) CountUndecided(why string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.undecided[why]; !known && len(t.undecided) >= maxFindings {
		why = "other reasons"
	}
	t.undecided[why]++
}

// CountDifference counts a request that the candidate would handle differently, and keeps it as an example of the
// difference. Once there are too many distinct differences, a new one is counted in the totals, and only its
// [Effect] is kept.
func (t *Tally) CountDifference(d Difference, e Example) {
	// All nodes send each other their examples.
	e.URL = text.Truncate(e.URL, maxText)
	e.Detail = text.Truncate(e.Detail, maxText)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.decided++
	t.changed++
	findingLimit := maxFindings
	if d.Impact == ImpactUpstream {
		t.changedUpstream++
		findingLimit /= 2 // leave room for the findings that affect responses
	}
	if d.Unknown != "" {
		t.unverified++
	}

	f := t.findings[d]
	if f == nil {
		if len(t.findings) >= findingLimit {
			t.unlisted[d.effect()] = true
			return
		}
		f = &Finding{Difference: d, Text: d.String()}
		t.findings[d] = f
	}
	f.Count++
	f.addExamples(e)
}

// Counts returns a copy of what has been counted so far.
func (t *Tally) Counts() Counts {
	counts := Counts{
		Requests:  t.requests.Load(),
		Touched:   t.touched.Load(),
		Skipped:   t.skipped.Load(),
		Restarted: t.restarted.Load(),
		Latency:   t.routes.latencies(),

		TokenRequests: t.tokenRequests.Load(),
		TokenAffected: t.tokenAffected.Load(),
		TokenFailed:   t.tokenFailed.Load(),
	}

	counts.Routes = t.routes.totalAndRouteCounts(t.countUnanswered()) // the first entry is the total
	liveTotal := counts.Routes[0].Live
	canaryTotal := counts.Routes[0].Canary
	counts.Live = liveTotal.Served
	counts.Canary = canaryTotal.Served
	counts.Rejected = ByGroup{Live: liveTotal.Rejected, Canary: canaryTotal.Rejected}
	counts.Unanswered = ByGroup{Live: liveTotal.Unanswered, Canary: canaryTotal.Unanswered}
	if reason := t.stopped.Load(); reason != nil {
		counts.Stopped = *reason
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	counts.Exercised = slices.Collect(maps.Keys(t.exercised))
	counts.Reached = slices.Collect(maps.Keys(t.reached))
	counts.InUse = t.inUse
	if t.coverage != nil {
		counts.Coverage = t.coverage.union(&Coverage{
			Reached:  union(counts.Exercised, counts.Reached),
			Requests: t.changeRequests,
			Routes:   t.routeRequests,

			Uncompared: t.uncompared,
			Open:       t.openByRoute,
			Unlisted:   slices.Collect(maps.Keys(t.unlisted)),
		})
	}

	counts.Unjudged = maps.Clone(t.unjudged)
	counts.Trials = withTrials(nil, t.trials)
	counts.Decided = t.decided + t.untouched.Load()
	counts.Changed = t.changed
	counts.Undecided = maps.Clone(t.undecided)
	counts.ChangedUpstream = t.changedUpstream
	counts.Unverified = t.unverified

	for _, f := range t.findings {
		findingCopy := *f
		findingCopy.Examples = slices.Clone(f.Examples)
		counts.Findings = append(counts.Findings, findingCopy)
	}
	return counts
}

// Sum adds up what several nodes have counted. Equal findings are merged, and the most frequent come first.
func Sum(all ...Counts) Counts {
	sum := Counts{
		Undecided: map[string]uint64{},
		Findings:  sumFindings(all),
		Routes:    sumRoutes(all),
		Latency:   sumLatencies(all),
		Unjudged:  map[string]Unjudged{},
	}
	for _, c := range all {
		sum.Requests += c.Requests
		sum.Touched += c.Touched
		sum.Decided += c.Decided
		sum.Changed += c.Changed
		sum.ChangedUpstream += c.ChangedUpstream
		sum.Unverified += c.Unverified
		sum.Skipped += c.Skipped
		sum.TokenRequests += c.TokenRequests
		sum.TokenAffected += c.TokenAffected
		sum.TokenFailed += c.TokenFailed
		sum.Live.add(c.Live)
		sum.Canary.add(c.Canary)
		sum.Rejected.add(c.Rejected)
		sum.Unanswered.add(c.Unanswered)
		sum.Stopped = cmp.Or(sum.Stopped, c.Stopped)
		sum.Restarted = sum.Restarted || c.Restarted
		sum.Exercised = append(sum.Exercised, c.Exercised...)
		sum.Reached = append(sum.Reached, c.Reached...)
		sum.InUse = append(sum.InUse, c.InUse...)
		sum.Coverage = sum.Coverage.union(c.Coverage)
		sum.Trials = withTrials(sum.Trials, c.Trials)

		for route, counts := range c.Unjudged {
			sum.Unjudged[route] = sum.Unjudged[route].plus(counts)
		}
		for why, n := range c.Undecided {
			sum.Undecided[why] += n
		}
	}
	return sum
}

// sumFindings merges the equal findings of several nodes, and puts the most frequent first. The result is never nil.
func sumFindings(all []Counts) []Finding {
	sum := []Finding{}
	indexInSum := map[Difference]int{}
	for _, c := range all {
		for _, f := range c.Findings {
			f.Impact = cmp.Or(f.Impact, ImpactResponse) // see Difference.Impact
			if i, known := indexInSum[f.Difference]; known {
				sum[i].Count += f.Count
				sum[i].addExamples(f.Examples...)
				continue
			}
			indexInSum[f.Difference] = len(sum)
			f.Examples = slices.Clone(f.Examples) // the caller may edit the sum
			sum = append(sum, f)
		}
	}

	slices.SortFunc(sum, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Text, b.Text))
	})
	return sum
}
