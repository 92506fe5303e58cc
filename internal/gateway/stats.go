package gateway

import (
	"iter"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// Counters belong to compiled resources, and are passed on when those are compiled again. They end with their resource.

// RouteStats counts the requests of one route.
type RouteStats struct {
	// Durations is how long requests took, until the end of the response.
	Durations telemetry.Durations
	// InFlight counts the requests that have not ended.
	InFlight atomic.Int64
	// Messages counts the messages that the policy websocket has seen.
	Messages telemetry.Counters[MessageClass]
	// Sockets counts the connections of that policy that have ended, by their result.
	Sockets telemetry.Counters[string]

	splitTurns          atomic.Uint64 // see [Match.PickSplitShare]
	sessionTurns        atomic.Uint64 // like splitTurns, for the requests of sticky sessions
	responses, policies telemetry.Counters[Response]
	policyCounters      telemetry.Counters[Series]
	meter               traffic.Meter
	consumers           traffic.ConsumerMeter
}

// Response is a class of responses: a status, and the policy that responded if one did.
type Response struct {
	Policy string
	Status int
}

// MessageClass is a class of WebSocket messages: the end that sent them, and what became of them.
type MessageClass struct{ Direction, Result string }

// Series is a counter that a policy has declared, with the value of its label.
type Series struct{ Counter, Label string }

// maxLabels is the number of label values that a route counts separately for one counter.
const maxLabels = 50

// Count increments a policy's counter. s may be nil.
func (s *RouteStats) Count(counter, label string) { s.Add(counter, label, 1) }

// Add is [RouteStats.Count] with an amount. A label that is not valid UTF-8 is counted as "(other)", and so is a new
// label of a counter that already has maxLabels values.
func (s *RouteStats) Add(counter, label string, n uint64) {
	if s == nil {
		return
	}

	labelCount := 0
	for series := range s.policyCounters.All {
		if series == (Series{counter, label}) {
			s.policyCounters.CounterOf(series).Add(n)
			return
		}
		if series.Counter == counter {
			labelCount++
		}
	}

	if labelCount >= maxLabels || !utf8.ValidString(label) {
		label = "(other)"
	}
	s.policyCounters.CounterOf(Series{counter, label}).Add(n)
}

// observe counts a request.
func (s *RouteStats) observe(status int, took time.Duration) {
	s.Durations.Observe(took)
	s.responses.Increment(Response{Status: status})
}

// Responses yields the number of responses with each status.
func (s *RouteStats) Responses() iter.Seq2[Response, uint64] { return s.responses.All }

// PolicyResponses yields the number of responses that policies gave themselves, such as rejections.
func (s *RouteStats) PolicyResponses() iter.Seq2[Response, uint64] { return s.policies.All }

// PolicyCounters yields the values of the policies' counters.
func (s *RouteStats) PolicyCounters() iter.Seq2[Series, uint64] { return s.policyCounters.All }

// CountRouted counts a request of a route that has ended with status.
func (g *Gateway) CountRouted(m *Match, status int, took time.Duration) {
	s := m.Route.stats
	s.observe(status, took)
	key := traffic.Key{Kind: traffic.Route, Namespace: m.Route.Names.Namespace, Name: m.Route.Names.Route}
	g.Traffic.Count(key, &s.meter, status, took)
}

// CountConsumer counts a request of a route for its consumer. service is the one that it has reached, or "".
func (g *Gateway) CountConsumer(m *Match, consumer, service string) {
	route := traffic.Key{Namespace: m.Route.Names.Namespace, Name: m.Route.Names.Route}
	g.Traffic.CountConsumer(route, &m.Route.stats.consumers, consumer, service)
}

// Stats returns the counters of the route.
func (m Match) Stats() *RouteStats { return m.Route.stats }

// CountPolicy counts a response that a policy has sent itself, unless name is empty.
func (m Match) CountPolicy(name string, status int) {
	if name != "" {
		m.Route.stats.policies.Increment(Response{Policy: name, Status: status})
	}
}

// CountUnmatched counts a request that no route took. Metrics have one series for all such requests, and traffic
// statistics have one for each namespace.
func (g *Gateway) CountUnmatched(m *Match, status int, took time.Duration) {
	g.unmatched.observe(status, took)
	s := &g.noNamespace
	if m.namespace != nil {
		s = m.namespace.unmatchedStats
	}
	s.observe(status, took)
	g.Traffic.Count(traffic.Key{Kind: traffic.Route, Namespace: m.Namespace()}, &s.meter, status, took)
}

// Routes yields the counters of each route, and last, without names, those of unmatched requests.
func (g *Gateway) Routes() iter.Seq2[telemetry.Names, *RouteStats] {
	return func(yield func(telemetry.Names, *RouteStats) bool) {
		for _, n := range g.namespaces() {
			for _, route := range n.Routes {
				if !yield(telemetry.Names{Namespace: route.Names.Namespace, Route: route.Names.Route}, route.stats) {
					return
				}
			}
		}
		yield(telemetry.Names{}, &g.unmatched)
	}
}

// Services yields the counters of each service.
func (g *Gateway) Services() iter.Seq2[telemetry.Names, *upstream.Stats] {
	return func(yield func(telemetry.Names, *upstream.Stats) bool) {
		for _, n := range g.namespaces() {
			for name, s := range n.Services {
				if !yield(telemetry.Names{Namespace: n.Resource.Name, Service: name}, s.Stats) {
					return
				}
			}
		}
	}
}

// namespaces returns the namespaces of the current table, or nil if there is none.
func (g *Gateway) namespaces() map[string]*Namespace {
	if t := g.table.Load(); t != nil {
		return t.Namespaces
	}
	return nil
}

// BuildDurations returns the durations of the compilations of tables.
func (g *Gateway) BuildDurations() *telemetry.Durations { return &g.buildDurations }
