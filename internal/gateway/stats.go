package gateway

import (
	"iter"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/hook"
)

// What is counted hangs on the compiled resources, and is handed on when they are compiled again.
// So it goes when its resource goes, and what is still in flight then counts for nobody.

// RouteStats counts the requests of one route.
type RouteStats struct {
	// Took is how long requests took, until the end of the response.
	Took Durations
	// InFlight counts the requests that have not ended.
	InFlight atomic.Int64

	responses, policies counts[Response]
	labeled             counts[Series]
	meter               traffic.Meter
}

// Totals implements [traffic.Source].
func (s *RouteStats) Totals(c *traffic.Counts) {
	s.Took.addTo(c)
	for response, n := range s.responses.all {
		c.AddStatus(response.Status, n)
	}
}

// Response is a class of responses: a status, and the policy that responded if one did.
type Response struct {
	Policy string
	Status int
}

// Series is a counter that a policy has declared, with the value of its label.
type Series struct{ Counter, Label string }

// maxLabels is the number of label values that a route counts separately for one counter.
const maxLabels = 50

// Count increments a policy's counter. s may be nil.
func (s *RouteStats) Count(counter, label string) { s.Add(counter, label, 1) }

// Add is Count with an amount.
func (s *RouteStats) Add(counter, label string, n uint64) {
	if s == nil {
		return
	}
	labels := 0
	for c := s.labeled.first.Load(); c != nil; c = c.next {
		if c.key == (Series{counter, label}) {
			c.value.Add(n)
			return
		} else if c.key.Counter == counter {
			labels++
		}
	}
	if labels >= maxLabels || !utf8.ValidString(label) {
		label = "(other)"
	}
	s.labeled.of(Series{counter, label}).Add(n)
}

// counts is a lock-free list of counters, for keys of which few are ever used.
type counts[K comparable] struct{ first atomic.Pointer[count[K]] }

type count[K comparable] struct {
	key   K
	value atomic.Uint64
	next  *count[K]
}

func (l *counts[K]) add(key K) { l.of(key).Add(1) }

// of finds or adds the counter of a key.
func (l *counts[K]) of(key K) *atomic.Uint64 {
	for {
		first := l.first.Load()
		for c := first; c != nil; c = c.next {
			if c.key == key {
				return &c.value
			}
		}
		l.first.CompareAndSwap(first, &count[K]{key: key, next: first})
	}
}

func (l *counts[K]) all(yield func(K, uint64) bool) {
	for c := l.first.Load(); c != nil && yield(c.key, c.value.Load()); {
		c = c.next
	}
}

// observe counts a request.
func (s *RouteStats) observe(status int, took time.Duration) {
	s.Took.Observe(took)
	s.responses.add(Response{Status: status})
}

// Responses yields the number of responses with each status.
func (s *RouteStats) Responses() iter.Seq2[Response, uint64] { return s.responses.all }

// PolicyResponses yields the number of responses that policies gave themselves, such as rejections.
func (s *RouteStats) PolicyResponses() iter.Seq2[Response, uint64] { return s.policies.all }

// Counters yields the values of the policies' counters.
func (s *RouteStats) Counters() iter.Seq2[Series, uint64] { return s.labeled.all }

// ServiceStats counts the attempts to reach the upstreams of one service.
type ServiceStats struct {
	// Took is how long attempts took, until the headers of the answer or the failure.
	Took Durations
	// Failures counts attempts without an answer, those of clients that left excepted.
	Failures atomic.Uint64

	used     atomic.Bool // an attempt has begun
	statuses counts[int]
	meter    traffic.Meter
}

// Totals implements [traffic.Source].
func (s *ServiceStats) Totals(c *traffic.Counts) {
	s.Took.addTo(c)
	for status, n := range s.statuses.all {
		c.AddStatus(status, n)
	}
}

// HookStats counts the calls of one hook of one module.
type HookStats struct {
	// Took is how long calls took, waiting included.
	Took Durations
	// Failures counts calls that failed, those of clients that left excepted.
	Failures atomic.Uint64
}

// moduleStats has the stats of each hook, in the order of [hook.Hooks].
type moduleStats struct {
	hooks [len(hook.Hooks)]HookStats
	users int
}

// modules has the stats of modules that a route or a site begins with. Both can have one of the
// same name.
type modules struct {
	mu     sync.Mutex
	byName map[Names]*moduleStats
}

// use gives the stats of a module to one more user.
func (m *modules) use(name Names) *moduleStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.byName[name]
	if s == nil {
		s = new(moduleStats)
		m.byName[name] = s
	}
	s.users++
	return s
}

// drop takes what use has given back.
func (m *modules) drop(name Names) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.byName[name]
	if s.users--; s.users == 0 {
		delete(m.byName, name)
	}
}

// Count counts a request of a route that has ended with status.
func (g *Gateway) Count(m *Match, status int, took time.Duration) {
	s := m.Plan.stats
	s.observe(status, took)
	g.Traffic.Changed(traffic.Key{Kind: traffic.Route, Namespace: m.Plan.names.Namespace, Name: m.Plan.names.Route}, &s.meter, s)
}

// Stats are those of the route.
func (m Match) Stats() *RouteStats { return m.Plan.stats }

// CountPolicy counts a request that a policy has answered itself. An empty name means that none has.
func (m Match) CountPolicy(name string, status int) {
	if name != "" {
		m.Plan.stats.policies.add(Response{name, status})
	}
}

// CountUnmatched counts a request that no route took.
// Metrics have one series for all of them, and statistics one for each namespace.
func (g *Gateway) CountUnmatched(m *Match, status int, took time.Duration) {
	g.unmatched.observe(status, took)
	s := &g.homeless
	if m.namespace != nil {
		s = m.namespace.unmatched
	}
	s.observe(status, took)
	g.Traffic.Changed(traffic.Key{Kind: traffic.Route, Namespace: m.Namespace()}, &s.meter, s)
}

// Namespace returns the name of the request's namespace, or "" if it has none.
func (m Match) Namespace() string {
	if m.namespace == nil {
		return ""
	}
	return m.namespace.res.Name
}

// Routes gives what was counted of each route that there is. Last are the requests that no route
// took, without names.
func (g *Gateway) Routes() iter.Seq2[Names, *RouteStats] {
	return func(yield func(Names, *RouteStats) bool) {
		for _, n := range g.namespaces() {
			for _, p := range n.plans {
				if !yield(Names{Namespace: p.names.Namespace, Route: p.names.Route}, p.stats) {
					return
				}
			}
		}
		yield(Names{}, &g.unmatched)
	}
}

// Services gives what was counted of each service that there is.
func (g *Gateway) Services() iter.Seq2[Names, *ServiceStats] {
	return func(yield func(Names, *ServiceStats) bool) {
		for _, n := range g.namespaces() {
			for name, s := range n.services {
				if !yield(Names{Namespace: n.res.Name, Service: name}, s.stats) {
					return
				}
			}
		}
	}
}

// namespaces are those of the table, if there is one.
func (g *Gateway) namespaces() map[string]*namespace {
	if t := g.table.Load(); t != nil {
		return t.namespaces
	}
	return nil
}

// HookName names a hook of a module.
type HookName struct{ Namespace, Module, Hook string }

// Hooks gives what was counted of each hook of each module that a route or a site begins with.
func (g *Gateway) Hooks() iter.Seq2[HookName, *HookStats] {
	return func(yield func(HookName, *HookStats) bool) {
		g.modules.mu.Lock()
		defer g.modules.mu.Unlock()
		for name, s := range g.modules.byName {
			for i := range s.hooks {
				if !yield(HookName{name.Namespace, name.Module, hook.Hooks[i].Name}, &s.hooks[i]) {
					return
				}
			}
		}
	}
}

// Builds is how long it took to compile tables.
func (g *Gateway) Builds() *Durations { return &g.builds }
