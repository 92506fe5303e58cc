package ratelimit

import (
	"encoding/binary"

	"github.com/dgate-io/caddy-dgate/internal/clock"
)

// A message of the kind totalParts has the parts of the node in its header. Each entry has the texts of the key, the
// plan and the time zone, each after its length. The date, the time of the terms, the limit and the amounts follow.

func (k *totalKey) texts(plan, zone *string) [11]*string {
	return [...]*string{
		&k.namespace, &k.Consumer, &k.Issuer, &k.User, &k.Quota, &k.By, &k.Model, &k.Window, &k.Count, plan, zone,
	}
}

// totalsEncoder collects parts in messages.
type totalsEncoder struct {
	open map[uint64][]byte // by node
	full [][]byte
}

func (e *totalsEncoder) add(key totalKey, under terms, part totalPart) {
	message, zone := e.open[part.node], under.calendar.zone.String()
	if message == nil {
		message = newMessage(totalParts, part.node)
	}
	for _, text := range key.texts(&under.plan, &zone) {
		message = append(binary.AppendUvarint(message, uint64(len(*text))), *text...)
	}
	for _, n := range [...]int64{key.date, under.at, int64(under.limit)} {
		message = binary.AppendUvarint(message, uint64(n))
	}
	for _, n := range part.fields() {
		message = binary.AppendUvarint(message, uint64(*n))
	}
	if e.open[part.node] = message; len(message) >= maxMessage {
		e.full = append(e.full, message)
		delete(e.open, part.node)
	}
}

// readTotal takes in one entry of a message.
func (l *Limiter) readTotal(m *reader, node uint64) {
	var key totalKey
	var under terms
	var zone string
	for _, text := range key.texts(&under.plan, &zone) {
		*text = string(m.bytes(int(m.number(maxMessage))))
	}
	key.date, under.at, under.limit = int64(m.number(maxTime)), int64(m.number(maxTime)), int(m.number(MaxBudget))
	part := totalPart{node: node}
	for _, n := range part.fields() {
		*n = int64(m.number(1 << 62))
	}
	if m.failed = m.failed || !IsPeriod(key.Window); m.failed {
		return
	}
	var err error
	if under.calendar, err = LoadCalendar(key.Window, zone); err != nil {
		m.failed = true
	} else if !key.expired(clock.Now()) {
		l.totals.merge(key, under, part)
	}
}

// encode tells of the parts that pick adds from each shard. No shard is locked while tell runs.
func (t *totals) encode(tell func(message []byte) error, pick func(*totalShard, *totalsEncoder)) error {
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

// TellTotals encodes the totals of a namespace, or of all if it is "", as messages for [Limiter.Hear].
func (l *Limiter) TellTotals(namespace string, tell func(message []byte) error) error {
	return l.totals.encode(tell, func(s *totalShard, e *totalsEncoder) {
		for key, t := range s.all {
			if namespace == "" || key.namespace == namespace {
				for _, part := range t.parts {
					e.add(key, t.terms, part)
				}
			}
		}
	})
}

// shareTotals tells the other nodes of the totals that this one has added to since the last time.
func (l *Limiter) shareTotals() {
	tell := func(message []byte) error {
		l.tellAll(message)
		return nil
	}
	_ = l.totals.encode(tell, func(s *totalShard, e *totalsEncoder) { // only tell could fail
		for key, t := range s.unsent {
			e.add(key, t.terms, totalPart{l.id, *t.part(l.id)})
		}
		clear(s.unsent)
	})
}
