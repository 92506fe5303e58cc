package ratelimit

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// A total is what an account has used in one period. It consists of parts, each of which one process has counted under
// one plan. Once a total is sealed, only its sums by plan are left.
//
// A message of the kind kindTotalParts holds parts that have the ID in its header. Each entry has the strings of the
// key, the plan and the time zone, each after its length. The period's date, the time at which the plan and the limit
// were set, the limit and the amounts follow.
//
// A message of the kind kindTotalSums holds one sealed total, with such an entry for each plan.

// stringFields lists the strings of an entry in the order in which they are encoded.
func (k *totalKey) stringFields(plan, zone *string) [11]*string {
	return [...]*string{
		&k.namespace, &k.Consumer, &k.Issuer, &k.User, &k.Quota, &k.By, &k.Model, &k.Window, &k.Count, plan, zone,
	}
}

// totalsEncoder collects parts in messages.
type totalsEncoder struct {
	pending map[uint64][]byte // unfinished messages, by the ID of their parts
	full    [][]byte          // messages that are ready to be sent
	size    int               // bytes added since pending was last emptied
	now     time.Time
}

// add appends a part to the pending message for its ID.
func (e *totalsEncoder) add(key totalKey, part *totalPart) {
	before := e.pending[part.id]
	if before == nil {
		before = newMessage(kindTotalParts, part.id)
	}

	message := appendPart(before, key, part)
	e.size += len(message) - len(before)
	e.pending[part.id] = message
	if len(message) >= snapshotMessageSize {
		e.full = append(e.full, message)
		delete(e.pending, part.id)
	}
}

func (e *totalsEncoder) addSums(key totalKey, sums []totalPart) {
	message := newMessage(kindTotalSums, 0) // the sums belong to no process
	for i := range sums {
		message = appendPart(message, key, &sums[i])
	}
	e.full = append(e.full, message)
}

// appendPart appends the entry for a part to a message.
func appendPart(message []byte, key totalKey, part *totalPart) []byte {
	zone := part.calendar.zone.String()
	for _, text := range key.stringFields(&part.plan, &zone) {
		message = append(binary.AppendUvarint(message, uint64(len(*text))), *text...)
	}
	for _, n := range [...]int64{key.date, part.setAt, int64(part.limit)} {
		message = binary.AppendUvarint(message, uint64(n))
	}
	for _, n := range part.countFields() {
		message = binary.AppendUvarint(message, uint64(*n))
	}
	return message
}

// mergeTotalEntry decodes and merges one entry of a message.
func (l *Limiter) mergeTotalEntry(m *reader, id uint64) {
	if key, part := readPart(m); !m.failed && !key.isExpired(clock.Now()) {
		part.id = id
		l.totals.merge(key, part)
	}
}

// mergeSumEntries decodes and merges all entries of a message of the kind kindTotalSums.
func (l *Limiter) mergeSumEntries(m *reader) {
	key, first := readPart(m)
	sums := []totalPart{first}
	for len(m.rest) > 0 && !m.failed {
		_, sum := readPart(m)
		sums = append(sums, sum)
	}
	if !m.failed && !key.isExpired(clock.Now()) {
		l.totals.mergeSums(key, sums)
	}
}

// readPart decodes one entry, as written by appendPart. If it is invalid, m.failed is set.
func readPart(m *reader) (key totalKey, part totalPart) {
	var zone string
	part.allowance = new(allowance) // holds the plan, the limit and the calendar
	for _, text := range key.stringFields(&part.plan, &zone) {
		*text = string(m.bytes(int(m.numberAtMost(maxMessage))))
	}

	key.date = int64(m.numberAtMost(maxTime))
	part.setAt = int64(m.numberAtMost(maxTime))
	part.limit = int(m.numberAtMost(MaxBudget))
	for _, n := range part.countFields() {
		*n = int64(m.numberAtMost(1 << 62))
	}
	m.failed = m.failed || !IsCalendarPeriod(key.Window)
	if m.failed {
		return key, part
	}

	var err error
	part.calendar, err = LoadCalendar(key.Window, zone)
	m.failed = err != nil
	return key, part
}

// picker adds some parts of a locked shard to an encoder.
type picker func(*totalShard, *totalsEncoder)

// partsWhere picks the selected parts. The sums of a total are selected together, as a part of no process.
func partsWhere(selected func(*totalKey, *totalPart) bool) picker {
	return func(s *totalShard, e *totalsEncoder) {
		for key, stored := range s.totalsByKey {
			t := *stored
			if key.isPastNextPeriod(e.now) {
				t.seal() // otherwise, nodes would keep returning the parts to those that have dropped them
			}
			if t.sums != nil && selected(&key, &t.sums[0]) {
				e.addSums(key, t.sums)
			}
			for i := range t.parts {
				if selected(&key, &t.parts[i]) {
					e.add(key, &t.parts[i])
				}
			}
		}
	}
}

// partsOfProcess picks the parts of one process, or of [allProcesses].
func partsOfProcess(node uint64) picker {
	return partsWhere(func(_ *totalKey, p *totalPart) bool { return node == allProcesses || p.node() == node })
}

func allParts() picker { return partsOfProcess(allProcesses) }

// unsentParts picks the parts that this node has added to since the last time.
func unsentParts(s *totalShard, e *totalsEncoder) { e.takeAll(s.unsent) }

// unjournaledParts is like unsentParts, for the journal.
func unjournaledParts(s *totalShard, e *totalsEncoder) { e.takeAll(s.unjournaled) }

// takeAll adds the parts of a set, and empties it.
func (e *totalsEncoder) takeAll(parts map[partRef]totalKey) {
	for ref, key := range parts {
		e.add(key, ref.total.findOrAddPart(ref.id))
	}
	clear(parts)
}

// encode passes to emit the messages for the parts that pick adds from each shard. No shard is locked while emit runs.
func (t *totals) encode(emit func(message []byte) error, pick picker) error {
	e := &totalsEncoder{pending: map[uint64][]byte{}, now: clock.Now()}
	for i := range t.shards {
		s := &t.shards[i]
		t.lockAndDropExpired(s, e.now)
		pick(s, e)
		s.mu.Unlock()

		// Send the unfinished messages too, after the last shard or when they take too much memory.
		if i == totalShards-1 || e.size >= maxBuffered {
			e.full = slices.AppendSeq(e.full, maps.Values(e.pending))
			e.size = 0
			clear(e.pending)
		}

		for _, message := range e.full {
			if err := emit(message); err != nil {
				return err
			}
		}
		e.full = nil
	}
	return nil
}

// SendTotals sends another node the totals that it needs for a report.
func (l *Limiter) SendTotals(ctx context.Context, cluster Cluster, to, namespace string, span Span) error {
	now := clock.Now()
	b := l.newBundler(func(message []byte) error { return cluster.Tell(ctx, to, message) })
	inReport := partsWhere(func(key *totalKey, _ *totalPart) bool {
		return key.namespace == namespace && span.needsTotal(key, now)
	})
	return b.flushUnlessFailed(l.totals.encode(b.add, inReport))
}
