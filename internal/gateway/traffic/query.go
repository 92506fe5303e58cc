package traffic

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

const (
	// Retention is how far back statistics reach.
	Retention = day * time.Second
	// MaxStep is the largest step of a time series.
	MaxStep = 12 * time.Hour
	// MaxRows bounds the length of lists.
	MaxRows = 1000
	// maxPoints is the number of steps in a range, if the data allows it.
	maxPoints = 360
	// noRoute is the [Query.Route] of unmatched requests. No route can have this name.
	noRoute = "(none)"
)

// Query selects statistics or failed requests. Empty fields select everything.
type Query struct {
	// Namespaces are those that the caller has asked for and may see.
	Namespaces []string
	// From and To are the time range, which excludes To.
	From, To time.Time
	// Route and Service are names. A time series has at most one of them.
	Route, Service string
	// Step is the smallest step that a time series may have.
	Step time.Duration
	// Limit is the maximum length of a list.
	Limit int

	// Kind is what to rank, and ByRequests ranks by requests instead of failures.
	Kind       Kind
	ByRequests bool
	// ByAddress ranks the upstreams of services.
	ByAddress bool
	// Only restricts a ranking to these series.
	Only []Key

	// MinStatus and MaxStatus are an inclusive range for failed requests, and Consumer is a consumer or a user.
	MinStatus, MaxStatus int
	Consumer             string
	// RequestID selects one failed request.
	RequestID string

	// APIKey is the name of an API key, and KeyIDs are the keys whose last use a node is asked for.
	APIKey string
	KeyIDs []uint64

	// NodeEvents includes the problems of nodes, which belong to no namespace.
	NodeEvents bool
	// Module is the name of a scheduled module, for its runs.
	Module string
}

// SelectsNamespace reports whether the query selects a namespace.
func (q *Query) SelectsNamespace(namespace string) bool {
	return len(q.Namespaces) == 0 || slices.Contains(q.Namespaces, namespace)
}

// unixRange returns the range in Unix seconds. The end is rounded up.
func (q *Query) unixRange() (from, to int64) {
	return q.From.Unix(), q.To.Add(time.Second - 1).Unix()
}

// scan calls visit for each record in frames that belongs to a selected series. visit may call the reader's addTo, but
// must not advance it in any other way.
func (h *history) scan(frames []frame, selected func(Key) bool, visit func(*frame, *recordReader)) {
	wanted := make([]bool, len(h.series))
	lastID := -1
	for id, s := range h.series {
		if s.Last != 0 && selected(s.Key) { // Last is 0 for a series that has no counts
			wanted[id] = true
			lastID = id
		}
	}

	for i := range frames {
		// Records are ordered by ID, so a frame has nothing of interest after lastID.
		r := &recordReader{rest: frames[i].Data}
		for r.next() && int(r.id) <= lastID {
			if wanted[r.id] {
				visit(&frames[i], r)
			}
		}
	}
}

// timeline is a time series of one node.
type timeline struct {
	Start, Step int64
	Points      []Counts
}

// timeline returns this node's time series for a query. A frame holds the stored counts of one interval, and older
// frames are wider. The step is at least the width of the widest frame in the range.
func (r *Recorder) timeline(q *Query, now time.Time) timeline {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushMeters(now.Unix())

	h := r.namespaceHistory
	kind := Namespace
	name := ""
	if q.Route != "" {
		h = r.detailHistory
		kind = Route
		name = q.Route
	} else if q.Service != "" {
		h = r.detailHistory
		kind = Service
		name = q.Service
	}

	from, to := q.unixRange()
	step := h.stepFor(from, to, q.Step)
	from = roundDown(from, step)
	to = roundUp(to, step)
	out := timeline{Start: from, Step: step, Points: make([]Counts, max(to-from, 0)/step)}

	selected := func(k Key) bool {
		return k.Kind == kind && matchesFilter(name, cmp.Or(k.Name, noRoute)) && q.SelectsNamespace(k.Namespace)
	}
	first, end := h.framesOverlapping(from, to)
	h.scan(h.frames[first:end], selected, func(f *frame, record *recordReader) {
		record.addTo(&out.Points[(f.Start-from)/step])
	})
	return out
}

// stepFor returns the step of a time series between two Unix times, in seconds. It is the smallest frame width that is
// at least wanted, keeps the points near maxPoints, and is no narrower than the stored frames. If there is none, it is
// the largest width.
func (h *history) stepFor(from, to int64, wanted time.Duration) int64 {
	wantedSeconds := int64((wanted + time.Second - 1) / time.Second) // rounded up
	minStep := max(wantedSeconds, (to-from-1)/maxPoints)
	first, end := h.framesOverlapping(from, to)
	for _, f := range h.frames[first:end] {
		minStep = max(minStep, f.Width)
	}

	for _, width := range frameWidths {
		if width >= minStep {
			return width
		}
	}
	return frameWidths[len(frameWidths)-1]
}

// ranking has the highest ranking series of one node.
type ranking struct {
	From, To  int64 // the range, extended to whole frames
	Rows      []rankedRow
	Truncated bool
}

type rankedRow struct {
	Key    Key
	Counts Counts
}

// score holds the counts by which series are ranked, the most significant first.
type score [3]uint64

func (s *score) add(other score) {
	for i, n := range other {
		s[i] += n
	}
}

func (q *Query) score(c *Counts) score {
	if q.ByRequests {
		return score{c.requests(), c[status5xx], c.clientErrors()}
	}
	return score{c[status5xx], c.clientErrors(), c.requests()}
}

// compareRanks orders by descending score, and then by key.
func compareRanks(a, b *score, keyA, keyB *Key) int {
	if order := slices.Compare(b[:], a[:]); order != 0 {
		return order
	}
	return cmp.Or(
		cmp.Compare(keyA.Namespace, keyB.Namespace),
		cmp.Compare(keyA.Name, keyB.Name),
		cmp.Compare(keyA.Address, keyB.Address),
	)
}

// rowKey returns the key of the row that a series adds to.
func (q *Query) rowKey(k Key) Key {
	if !q.ByAddress {
		k.Address = ""
	}
	return k
}

// isRanked reports whether a series is part of the ranking.
func (q *Query) isRanked(k Key) bool {
	if k.Kind != q.Kind || !q.SelectsNamespace(k.Namespace) {
		return false
	}
	return !q.ByAddress || (k.Address != "" && matchesFilter(q.Service, k.Name))
}

// ranking returns the highest ranking series for a query, at most MaxRows, or else those that q.Only lists. It reads
// the frames twice, first for the scores and then for the rows, so that it needs no histogram for the series that are
// left out.
func (r *Recorder) ranking(q *Query, now time.Time) ranking {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushMeters(now.Unix())

	h := r.detailHistory
	var out ranking
	out.From, out.To = q.unixRange()
	first, end := h.framesOverlapping(out.From, out.To)
	frames := h.frames[first:end]
	if len(frames) > 0 {
		out.From = min(out.From, frames[0].Start)
		out.To = max(out.To, frames[len(frames)-1].end())
	}

	keys := q.Only
	if keys == nil {
		keys = h.topKeys(frames, q)
	}

	out.Rows = make([]rankedRow, min(len(keys), MaxRows))
	out.Truncated = len(keys) > MaxRows
	byKey := make(map[Key]*Counts, len(out.Rows))
	for i := range out.Rows {
		out.Rows[i].Key = keys[i]
		byKey[keys[i]] = &out.Rows[i].Counts
	}

	// Several series can add to one row. A series without a row gets nil.
	countsByID := make([]*Counts, len(h.series))
	for id, s := range h.series {
		countsByID[id] = byKey[q.rowKey(s.Key)]
	}
	hasRow := func(k Key) bool { return countsByID[h.ids[k]] != nil }
	h.scan(frames, hasRow, func(_ *frame, record *recordReader) { record.addTo(countsByID[record.id]) })
	return out
}

// topKeys returns the keys of the rows that have requests in frames, best first. It returns up to MaxRows+1 keys, so
// that the caller can tell whether the ranking is truncated.
func (h *history) topKeys(frames []frame, q *Query) []Key {
	scores := make([]score, len(h.series))
	h.scan(frames, q.isRanked, func(_ *frame, record *recordReader) {
		var c Counts
		record.addTo(&c)
		scores[record.id].add(q.score(&c))
	})

	// Add up the scores of the series that share a row.
	rows := map[Key]*score{}
	for id := range scores {
		key := q.rowKey(h.series[id].Key)
		if total := rows[key]; total != nil {
			total.add(scores[id])
		} else if scores[id] != (score{}) {
			rows[key] = &scores[id]
		}
	}

	keys := slices.SortedFunc(maps.Keys(rows), func(a, b Key) int { return compareRanks(rows[a], rows[b], &a, &b) })
	return keys[:min(len(keys), MaxRows+1)]
}

// selectsFailure reports whether a failed request matches the query. As in the counts, the time of a request is that of
// its end.
func (q *Query) selectsFailure(e *tail.Event) bool {
	inPeriod := !e.End().Before(q.From) && (q.To.IsZero() || e.End().Before(q.To))
	inScope := q.SelectsNamespace(e.Namespace) &&
		matchesFilter(q.Route, cmp.Or(e.Route, noRoute)) &&
		matchesFilter(q.Service, e.Service)
	byClient := matchesFilter(q.Consumer, e.Consumer) || matchesFilter(q.Consumer, e.User)
	inStatusRange := e.Status >= q.MinStatus && (q.MaxStatus == 0 || e.Status <= q.MaxStatus)
	return inPeriod && inScope && byClient && inStatusRange && matchesFilter(q.RequestID, e.ID)
}

// matchesFilter reports whether a name passes a filter of a query. An empty filter selects all names.
func matchesFilter(filter, name string) bool { return filter == "" || filter == name }
