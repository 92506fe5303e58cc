package traffic

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// listSize is the number of counters that a route has for its consumers in one minute.
	listSize = 32
	// maxLists limits the lists that a node keeps. If all are full, they take about 12 MiB.
	maxLists = 8192
)

// ConsumerMeter counts the requests of one route by consumer. The zero value is ready to use.
type ConsumerMeter struct{ current atomic.Pointer[consumerList] }

// consumerList has the busiest consumers of one route in one minute. It is a Misra-Gries summary: a request that finds
// no free counter is not counted, and decrements all counters instead. A count is therefore never too high, and too low
// by at most the number of decrements, which is at most one in listSize+1 requests. Such lists can be added up.
type consumerList struct {
	route Key
	start int64 // in Unix seconds

	mu         sync.Mutex
	counters   []consumerCounter
	services   []string // all that have had a request; a consumer can be undercounted once for each
	decrements uint64
}

type consumerCounter struct {
	consumer, service string
	requests          uint64
}

// add counts one request of a consumer, or decrements all counters if none is free.
func (l *consumerList) add(consumer, service string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for i := range l.counters {
		if c := &l.counters[i]; c.consumer == consumer && c.service == service {
			c.requests++
			return
		}
	}

	if !slices.Contains(l.services, service) {
		l.services = append(l.services, service)
	}

	if len(l.counters) < listSize {
		l.counters = append(l.counters, consumerCounter{consumer: consumer, service: service, requests: 1})
		return
	}

	l.decrements++
	for i := range l.counters {
		l.counters[i].requests--
	}
	l.counters = slices.DeleteFunc(l.counters, func(c consumerCounter) bool { return c.requests == 0 })
}

// consumerLog has the newest lists of all routes, oldest first.
type consumerLog struct {
	mu           sync.Mutex
	lists        []*consumerList
	completeFrom int64 // when the node started, or the end of the last list that was dropped
}

func (cl *consumerLog) add(l *consumerList) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.lists = append(cl.lists, l)
	if len(cl.lists) > maxLists {
		cl.completeFrom = cl.lists[0].start + minute
		cl.lists[0] = nil
		cl.lists = cl.lists[1:]
	}
}

// CountConsumer counts a consumer's request to a route. service is empty unless the request has reached one. A meter
// must always be used with the same route. The recorder may be nil.
func (r *Recorder) CountConsumer(route Key, m *ConsumerMeter, consumer, service string) {
	if r == nil {
		return
	}

	l := m.current.Load()
	start := roundDown(time.Now().Unix(), minute)
	if l == nil || l.start != start {
		next := &consumerList{route: route, start: start}
		if m.current.CompareAndSwap(l, next) {
			r.consumers.add(next)
		}
	}
	m.current.Load().add(consumer, service)
}

// Consumers lists the busiest consumers, in descending order.
type Consumers struct {
	Range
	Rows []ConsumerRow `json:"rows"`
	// Undercount is the most requests that any consumer, listed or not, has sent beyond its count.
	Undercount uint64 `json:"undercount"`
	// CompleteFrom is the time before which some node has no counts. Undercount does not cover those.
	CompleteFrom time.Time `json:"completeFrom"`
}

// ConsumerRow has a lower bound of the number of requests that a consumer has sent.
type ConsumerRow struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Requests  uint64 `json:"requests"`
}

// setRows lists the MaxRows largest counts. The largest of the others adds to the undercount.
func (c *Consumers) setRows(counts map[Key]uint64) {
	c.Rows = make([]ConsumerRow, 0, len(counts))
	for key, n := range counts {
		c.Rows = append(c.Rows, ConsumerRow{Namespace: key.Namespace, Name: key.Name, Requests: n})
	}

	slices.SortFunc(c.Rows, func(a, b ConsumerRow) int {
		return cmp.Or(
			cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name),
		)
	})

	if len(c.Rows) > MaxRows {
		c.Undercount += c.Rows[MaxRows].Requests
		c.Rows = c.Rows[:MaxRows]
	}
}

// busiestConsumers adds up those of this node's lists that a query selects, and returns the consumers with the most
// requests.
func (cl *consumerLog) busiestConsumers(q *Query) Consumers {
	cl.mu.Lock()
	lists := slices.Clone(cl.lists)
	out := Consumers{CompleteFrom: unixTime(cl.completeFrom)}
	cl.mu.Unlock()

	from, to := q.unixRange()
	counts := map[Key]uint64{}
	for _, l := range lists {
		inRange := l.start >= from && l.start < to
		if !inRange || !q.SelectsNamespace(l.route.Namespace) || !matchesFilter(q.Route, l.route.Name) {
			continue
		}

		out.Undercount += l.addCountsTo(counts, q.Service)
	}

	out.setRows(counts)
	return out
}

// addCountsTo adds the list's counts for the services that match a filter to counts, by consumer. It returns by how
// much that may undercount a consumer.
func (l *consumerList) addCountsTo(counts map[Key]uint64, serviceFilter string) (undercount uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, c := range l.counters {
		if matchesFilter(serviceFilter, c.service) {
			counts[Key{Namespace: l.route.Namespace, Name: c.consumer}] += c.requests
		}
	}
	for _, service := range l.services {
		if matchesFilter(serviceFilter, service) {
			undercount += l.decrements
		}
	}
	return undercount
}

// Consumers returns the consumers that have sent the most requests, in a range that is extended to whole minutes.
func (r *Reporter) Consumers(ctx context.Context, q Query) (out Consumers) {
	from, to := q.unixRange()
	q.From = unixTime(roundDown(from, minute))
	q.To = unixTime(roundUp(to, minute))

	cq := r.newClusterQuery()
	counts := map[Key]uint64{}
	for _, response := range cq.askNodes(ctx, topicConsumers, q) {
		for _, row := range response.Consumers.Rows {
			counts[Key{Namespace: row.Namespace, Name: row.Name}] += row.Requests
		}
		out.Undercount += response.Consumers.Undercount
		if response.Consumers.CompleteFrom.After(out.CompleteFrom) {
			out.CompleteFrom = response.Consumers.CompleteFrom
		}
	}

	out.Range = Range{From: q.From, To: q.To, Missing: cq.missingNodes}
	out.setRows(counts)
	return out
}
