package ratelimit

import (
	"context"
	"encoding/binary"

	"github.com/dgate-io/caddy-dgate/internal/clock"
)

// A message of the kind totalParts has the parts with the ID in its header. Each entry has the texts of the key, the
// plan and the time zone, each after its length. The date, the time of the terms, the limit and the amounts follow.

func (k *totalKey) texts(plan, zone *string) [11]*string {
	return [...]*string{
		&k.namespace, &k.Consumer, &k.Issuer, &k.User, &k.Quota, &k.By, &k.Model, &k.Window, &k.Count, plan, zone,
	}
}

// totalsEncoder collects parts in messages.
type totalsEncoder struct {
	open map[uint64][]byte // by the ID of the parts
	full [][]byte
}

func (e *totalsEncoder) add(key totalKey, part *totalPart) {
	message, zone := e.open[part.id], part.calendar.zone.String()
	if message == nil {
		message = newMessage(totalParts, part.id)
	}
	for _, text := range key.texts(&part.plan, &zone) {
		message = append(binary.AppendUvarint(message, uint64(len(*text))), *text...)
	}
	for _, n := range [...]int64{key.date, part.at, int64(part.limit)} {
		message = binary.AppendUvarint(message, uint64(n))
	}
	for _, n := range part.fields() {
		message = binary.AppendUvarint(message, uint64(*n))
	}
	if e.open[part.id] = message; len(message) >= maxMessage {
		e.full = append(e.full, message)
		delete(e.open, part.id)
	}
}

// readTotal takes in one entry of a message.
func (l *Limiter) readTotal(m *reader, id uint64) {
	var key totalKey
	var under terms
	var zone string
	for _, text := range key.texts(&under.plan, &zone) {
		*text = string(m.bytes(int(m.number(maxMessage))))
	}
	key.date, under.at, under.limit = int64(m.number(maxTime)), int64(m.number(maxTime)), int(m.number(MaxBudget))
	var amounts Amounts
	for _, n := range amounts.fields() {
		*n = int64(m.number(1 << 62))
	}
	if m.failed = m.failed || !IsPeriod(key.Window); m.failed {
		return
	}
	var err error
	if under.calendar, err = LoadCalendar(key.Window, zone); err != nil {
		m.failed = true
	} else if !key.expired(clock.Now()) {
		l.totals.merge(key, totalPart{id, under, amounts})
	}
}

// picker adds some parts of a locked shard to an encoder.
type picker func(*totalShard, *totalsEncoder)

func partsWhere(selected func(*totalKey, *totalPart) bool) picker {
	return func(s *totalShard, e *totalsEncoder) {
		for key, t := range s.all {
			for i := range t.parts {
				if selected(&key, &t.parts[i]) {
					e.add(key, &t.parts[i])
				}
			}
		}
	}
}

func allParts() picker { return partsWhere(func(*totalKey, *totalPart) bool { return true }) }

// encode tells of the parts that pick adds from each shard. No shard is locked while tell runs.
func (t *totals) encode(tell func(message []byte) error, pick picker) error {
	e, now := &totalsEncoder{open: map[uint64][]byte{}}, clock.Now()
	for i := range t.shards {
		s := &t.shards[i]
		t.lock(s, now)
		pick(s, e)
		s.mu.Unlock()
		if i == totalShards-1 {
			for _, message := range e.open {
				e.full = append(e.full, message)
			}
		}
		for _, message := range e.full {
			if err := tell(message); err != nil {
				return err
			}
		}
		e.full = nil
	}
	return nil
}

// tellTotals encodes parts in bundles. Without those, each plan of each node that ever ran would cost a round trip.
func (l *Limiter) tellTotals(tell func(message []byte) error, pick picker) error {
	all := newMessage(bundle, l.id)
	err := l.totals.encode(func(message []byte) (err error) {
		if all = append(binary.AppendUvarint(all, uint64(len(message))), message...); len(all) >= maxMessage {
			err = tell(all)
			all = newMessage(bundle, l.id)
		}
		return err
	}, pick)
	if err != nil || len(all) == headerSize {
		return err
	}
	return tell(all)
}

// unbundle calls use with each message of a bundle.
func unbundle(all []byte, use func(message []byte) error) error {
	for m := (reader{rest: all[headerSize:]}); len(m.rest) > 0; {
		message := m.bytes(int(m.number(uint64(len(all)))))
		if len(message) < headerSize || kind(message[0]) != totalParts {
			return errMessage
		}
		if err := use(message); err != nil {
			return err
		}
	}
	return nil
}

// compatible wraps tell, so that it gets only the kinds that 0.5.0 reads while the cluster may have such nodes.
func compatible(cluster Cluster, tell func(message []byte) error) func(message []byte) error {
	return func(message []byte) error {
		switch k := kind(message[0]); {
		case k <= totalParts || cluster.Upgraded():
			return tell(message)
		case k == bundle:
			return unbundle(message, tell)
		}
		return nil
	}
}

// SendTotals sends another node the totals that it needs for a report.
func (l *Limiter) SendTotals(ctx context.Context, cluster Cluster, to, namespace string, span Span) error {
	now := clock.Now()
	return l.tellTotals(
		compatible(cluster, func(message []byte) error { return cluster.Tell(ctx, to, message) }),
		partsWhere(func(key *totalKey, _ *totalPart) bool {
			return key.namespace == namespace && span.needs(key, now)
		}),
	)
}

// broadcastTotals queues parts for all other nodes.
func (l *Limiter) broadcastTotals(pick picker) {
	_ = l.tellTotals(func(message []byte) error { // only the callback can fail
		l.tellAll(message)
		return nil
	}, pick)
}

// shareTotals tells the other nodes of the totals that this one has added to since the last time.
func (l *Limiter) shareTotals() {
	l.broadcastTotals(func(s *totalShard, e *totalsEncoder) {
		for ref, key := range s.unsent {
			e.add(key, ref.of.part(ref.id))
		}
		clear(s.unsent)
	})
}
