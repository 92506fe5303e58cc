package traffic

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

const (
	// MaxFailures is the number of failed requests that a node keeps.
	MaxFailures = 1000
	// floodSize is the size above which a group of repeated failures is a flood, which loses its entries before all
	// other groups.
	floodSize = 50

	// floodSamples is the number of older entries that a flood keeps beside its newest ones. The samples always include
	// the first floodStart entries of the flood.
	floodSamples = 40
	floodStart   = 3
)

// The indexes of failureLog.classes.
const (
	otherClass       = 0
	clientErrorClass = 1 // status 4xx
)

// failureLog keeps the last failed requests, in two classes: 4xx, and all others. When it is full, it evicts an entry
// from the class that has more than half of them. Within the class, that is an entry of the largest flood, or else the
// oldest.
type failureLog struct {
	mu         sync.Mutex
	classes    [2]failureClass // by otherClass and clientErrorClass
	groups     map[groupKey]*failureGroup
	spare      *failureEntry // the last evicted entry, for reuse
	addedCount uint64
}

// failureClass is a list of entries in the order of their arrival.
type failureClass struct {
	oldest, newest *failureEntry
	size           int
	floods         []*failureGroup
}

// groupKey is equal for failures that repeat each other.
type groupKey struct {
	namespace, route, client string
	status                   int
}

// failureGroup is a queue of the entries with one key.
type failureGroup struct {
	key            groupKey
	oldest, newest *failureEntry
	samples        []*failureEntry // older than the queue, oldest first
	size           int             // of samples and the queue together
}

type failureEntry struct {
	event        tail.Event
	endMillis    int64 // when the request ended, since the epoch
	group        *failureGroup
	older, newer *failureEntry // in its class
	nextInGroup  *failureEntry
}

// detachStrings truncates the strings that come from a client or a script, and copies them into one allocation.
// Otherwise a short path could keep a long request line in memory. It also drops the event's steps.
func detachStrings(e *tail.Event) {
	fields := [...]struct {
		value *string
		limit int
	}{
		{&e.Method, 32},
		{&e.Host, 128},
		{&e.Path, 256},
		{&e.Reason, 512},
		{&e.Client, 64},
		{&e.Consumer, 256},
		{&e.User, 128},
		{&e.Upstream, 128},
		{&e.FailedUpstream, 256},
	}

	size := 0
	for _, f := range &fields {
		if len(*f.value) > f.limit {
			*f.value = text.Truncate(*f.value, f.limit-len("…"))
		}
		size += len(*f.value)
	}

	var all strings.Builder
	all.Grow(size)
	for _, f := range &fields {
		if *f.value != "" {
			start := all.Len()
			all.WriteString(*f.value)
			*f.value = all.String()[start:]
		}
	}
	e.Steps = nil
}

// add stores a copy of an event, and evicts another if the log is full. See [failureLog] for which one.
func (l *failureLog) add(event *tail.Event) {
	stored := *event
	detachStrings(&stored)
	key := groupKey{
		namespace: stored.Namespace,
		route:     stored.Route,
		client:    cmp.Or(stored.Consumer, stored.User),
		status:    stored.Status,
	}
	class := &l.classes[otherClass]
	if key.status/100 == 4 {
		class = &l.classes[clientErrorClass]
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	entry := l.spare // reusing an entry saves an allocation
	l.spare = nil
	if entry == nil {
		entry = new(failureEntry)
	}
	entry.event = stored
	entry.endMillis = stored.End().UnixMilli()
	entry.group = l.groupFor(key)
	class.push(entry)
	l.addedCount++
	if l.classes[otherClass].size+l.classes[clientErrorClass].size > MaxFailures {
		l.evictOne()
	}
}

// groupFor returns the group with a key, which it creates if necessary. The caller holds l.mu.
func (l *failureLog) groupFor(key groupKey) *failureGroup {
	if group := l.groups[key]; group != nil {
		return group
	}

	if l.groups == nil {
		l.groups = map[groupKey]*failureGroup{}
	}
	group := &failureGroup{key: key}
	l.groups[key] = group
	return group
}

// evictOne removes an entry from the larger class, and keeps it in l.spare. The caller holds l.mu.
func (l *failureLog) evictOne() {
	largerClass := &l.classes[otherClass]
	if largerClass.size <= MaxFailures/2 {
		largerClass = &l.classes[clientErrorClass]
	}

	evicted := largerClass.evict()
	if evicted.group.size == 0 {
		delete(l.groups, evicted.group.key)
	}
	l.spare = evicted
}

// push appends an entry to the class and to its group.
func (c *failureClass) push(e *failureEntry) {
	e.older = c.newest
	e.newer = nil
	e.nextInGroup = nil
	c.size++
	if c.size == 1 {
		c.oldest = e
	} else {
		c.newest.newer = e
	}

	g := e.group
	g.size++
	if g.size == 1 {
		g.oldest = e
	} else {
		g.newest.nextInGroup = e
	}

	c.newest = e
	g.newest = e
	if g.size == floodSize+1 {
		c.floods = append(c.floods, g)
	}
}

// evict removes and returns an entry of the largest flood, or else the oldest. The class must have several entries.
func (c *failureClass) evict() *failureEntry {
	// A group that is not a flood is smaller than any flood, so it is chosen only if there is none.
	g := c.oldest.group
	for _, flood := range c.floods {
		if flood.size > g.size {
			g = flood
		}
	}

	e := g.removeOne()
	g.size--
	if g.size == floodSize {
		c.floods = slices.DeleteFunc(c.floods, func(flood *failureGroup) bool { return flood == g })
	}

	c.size--
	if e.older == nil {
		c.oldest = e.newer
	} else {
		e.older.newer = e.newer
	}
	if e.newer == nil {
		c.newest = e.older
	} else {
		e.newer.older = e.older
	}
	return e
}

// removeOne removes and returns the group's oldest entry, or one of its samples if the group is a flood. The caller
// updates g.size.
func (g *failureGroup) removeOne() *failureEntry {
	isFlood := g.size > floodSize
	// Move entries from the queue to the samples, until there is one, or for a flood one more than it may keep.
	for len(g.samples) == 0 || (isFlood && len(g.samples) <= floodSamples) {
		g.samples = append(g.samples, g.oldest)
		g.oldest = g.oldest.nextInGroup
	}

	chosen := 0
	if isFlood {
		chosen = g.mostRedundantSample()
	}
	e := g.samples[chosen]
	g.samples = slices.Delete(g.samples, chosen, chosen+1)
	return e
}

// mostRedundantSample returns the index of the sample that is closest in time to the sample before it, relative to its
// age. Removing that one keeps the first failure after a pause, and spreads the remaining samples over time.
func (g *failureGroup) mostRedundantSample() (index int) {
	smallestGap := math.Inf(1)
	for i := floodStart; i < len(g.samples); i++ {
		end := g.samples[i].endMillis
		age := max(g.newest.endMillis-end, 1)
		if gap := float64(end-g.samples[i-1].endMillis) / float64(age); gap <= smallestGap {
			index = i
			smallestGap = gap
		}
	}
	return index
}

// list returns the selected events, oldest first.
func (l *failureLog) list(selected func(*tail.Event) bool) (events []tail.Event) {
	l.mu.Lock()
	for i := range l.classes {
		for e := l.classes[i].oldest; e != nil; e = e.newer {
			if selected(&e.event) {
				events = append(events, e.event)
			}
		}
	}
	l.mu.Unlock()

	slices.SortStableFunc(events, compareEndTimes)
	return events
}

func (l *failureLog) all() []tail.Event { return l.list(func(*tail.Event) bool { return true }) }

func compareEndTimes(a, b tail.Event) int { return a.End().Compare(b.End()) }

// version increases with each entry.
func (l *failureLog) version() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addedCount
}
