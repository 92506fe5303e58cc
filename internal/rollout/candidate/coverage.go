package candidate

import (
	"maps"
	"slices"
)

// Coverage relates the changes of an unattended rehearsal to the traffic. A rehearsal replays live requests against the
// changes, and an unattended one decides by itself whether they pass. The lists hold positions in [Record.Changes].
type Coverage struct {
	// Reached are the changes that a request has exercised, or may have if it could not be decided.
	Reached []int `json:"reached,omitempty"`
	// InUse are the changes whose resources were in use before the rehearsal.
	InUse []int `json:"inUse,omitempty"`
	// Scheduled are the edits of modules that a schedule runs, which no rehearsal or canary does.
	Scheduled []int `json:"scheduled,omitempty"`
	// Diverts is set if a route or a domain can take requests from one that is in use.
	Diverts bool `json:"diverts,omitempty"`
	// Shadowing are the routes that can take requests from one that is used too rarely for a rehearsal to show it.
	Shadowing []int `json:"shadowing,omitempty"`

	// Requests says how many requests have reached each change.
	Requests map[int]uint64 `json:"requests,omitempty"`
	// Routes has the routes that the changes affect, as NAMESPACE/NAME, with their affected requests.
	Routes map[string]uint64 `json:"routes,omitempty"`

	// Uncompared has the routes with affected requests whose responses were not compared, with the number of those.
	Uncompared map[string]uint64 `json:"uncompared,omitempty"`
	// Open has the changed routes with requests in flight, such as WebSockets, with the number of those.
	Open map[string]uint64 `json:"open,omitempty"`
	// Unlisted are the effects of the differences for which the list of findings had no room.
	Unlisted []Effect `json:"unlisted,omitempty"`
}

// union returns the union of two coverages, each of which may be nil.
func (c *Coverage) union(other *Coverage) *Coverage {
	if c == nil {
		return other
	}
	if other == nil {
		return c
	}
	return &Coverage{
		Reached:   union(c.Reached, other.Reached),
		InUse:     union(c.InUse, other.InUse),
		Scheduled: union(c.Scheduled, other.Scheduled),
		Diverts:   c.Diverts || other.Diverts,
		Shadowing: union(c.Shadowing, other.Shadowing),
		Requests:  sumByKey(c.Requests, other.Requests),
		Routes:    sumByKey(c.Routes, other.Routes),

		Uncompared: sumByKey(c.Uncompared, other.Uncompared),
		Open:       sumByKey(c.Open, other.Open),
		Unlisted:   distinct(c.Unlisted, other.Unlisted),
	}
}

func sumByKey[K comparable](a, b map[K]uint64) map[K]uint64 {
	sum := map[K]uint64{}
	maps.Copy(sum, a)
	for key, n := range b {
		sum[key] += n
	}
	return sum
}

func union(a, b []int) []int { return slices.Sorted(maps.Keys(setOf(slices.Concat(a, b)))) }

// SetCoverage provides what a node knows from the traffic before the rehearsal.
func (t *Tally) SetCoverage(c Coverage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.coverage = &c
}

// MarkReached notes that a request which cannot be decided may use the changes at these positions.
func (t *Tally) MarkReached(positions []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, i := range positions {
		t.reached[i] = true
	}
}

// CountCoverage counts a request for [Coverage.Requests] and [Coverage.Routes]. positions are the changes that it has
// reached.
func (t *Tally) CountCoverage(route Route, positions []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range setOf(positions) {
		t.changeRequests[i]++
	}
	if route.Name != "" {
		t.routeRequests[route.path()]++
	}
}

// CountUncompared counts a request for [Coverage.Uncompared].
func (t *Tally) CountUncompared(route Route) {
	if route.Name == "" {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.uncompared[route.path()]++
}

// SetOpenRequests provides [Coverage.Open].
func (t *Tally) SetOpenRequests(byRoute map[string]uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.openByRoute = byRoute
}

// path returns the route as NAMESPACE/NAME.
func (r Route) path() string { return r.Namespace + "/" + r.Name }
