package ratelimit

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// Key is whose requests are counted together. It is the same on all nodes.
type Key [16]byte

// NewKey makes the key of whoever is counted for a purpose. Other texts make other keys.
func NewKey(purpose ...string) Key {
	text := make([]byte, 0, 512) // on the stack, if that is enough
	for _, s := range purpose {
		text = append(binary.AppendUvarint(text, uint64(len(s))), s...)
	}
	sum := sha256.Sum256(text)
	return Key(sum[:len(Key{})])
}

// Limiter counts requests by key.
type Limiter struct {
	id       uint64    // of this start of the node
	began    time.Time // long before any window, and the same after a restart; see [Limiter.load]
	shards   [shards]shard
	sharing  atomic.Bool   // there are other nodes to tell
	urgent   chan struct{} // has a value if the file should be saved now
	upgrade  upgrade
	models   modelNames
	totals   totals
	unbilled unbilled

	reservations reservations
	formerNames  atomic.Pointer[func() bool]
	skipOwners   atomic.Pointer[func() bool]
	fileError    atomic.Pointer[error] // see [Limiter.FileError]
	totalsUnread atomic.Bool           // the file of the totals exists, but cannot be read

	mu     sync.Mutex
	others map[string]*other // by name
}

// Process has the counters of this process, which stay when its configuration changes.
var Process = New() //nolint:gochecknoglobals // see above

// New makes a limiter that has counted nothing.
func New() *Limiter {
	now := time.Now()
	return &Limiter{
		id:     totalsMark<<randomIDBits | rand.Uint64N(1<<randomIDBits), //nolint:gosec // it only has to be new
		totals: totals{seed: maphash.MakeSeed()},
		began:  now.Add(-time.Duration(now.UnixNano()) - 3*MaxWindow),
		urgent: make(chan struct{}, 1),
		others: map[string]*other{},
	}
}

// now is the time in nanoseconds, by a clock that nobody sets.
func (l *Limiter) now() int64 { return int64(time.Since(l.began) + clock.Ahead()) }

// Forget forgets all that was counted here, as if the limiter were new.
func (l *Limiter) Forget() {
	l.totals.each(func(s *totalShard) { s.all, s.unsent = nil, nil })
	l.totals.ofUsers.Store(0)
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		for _, c := range s.counters {
			s.remove(c)
		}
		s.news = nil
		s.mu.Unlock()
	}
}

func (l *Limiter) shard(key Key) *shard { return &l.shards[key[0]] }

// Take decides about a request with the cost 1.
func (l *Limiter) Take(key Key, r Rule) Decision { return l.Decide(&Claim{Key: key, Rule: r, Cost: 1}) }

// Decide admits a claim or not.
func (l *Limiter) Decide(q *Claim) Decision {
	now := l.now()
	var also tally
	for _, key := range q.Also {
		key, _, _ = q.Rule.locate(key, now)
		l.addCounts(&also, key, now)
	}
	key, periodLeft, expires := q.Rule.locate(q.Key, now)
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.Mode != Count && q.Mode != Charge && s.counters[key] == nil {
		return newCounter(key, q.Rule.length, expires, now).decide(q, &also, periodLeft, now)
	}
	c := s.counter(key, q.Rule.length, expires, q.Pool, now)
	d := c.decide(q, &also, periodLeft, now)
	if d.Receipt.cost > 0 {
		l.changed(s, c, int64(d.Receipt.cost))
	}
	return d
}

// addCounts adds the counts of all nodes for a key to a tally.
func (l *Limiter) addCounts(to *tally, key Key, now int64) {
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.counters[key]; c != nil {
		c.move(now)
		for part := range int64(kept) {
			to.add(part, c.inPart(part))
		}
	}
}

// Refund takes back what a claim has counted. It must be called at most once for a receipt.
func (l *Limiter) Refund(r Receipt) {
	s := l.shard(r.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.counters[r.key]; c != nil && r.cost > 0 && c.refund(r, l.now()) {
		l.changed(s, c, -int64(r.cost))
	}
}

// changed has a counter saved and sent, after this node has changed it by an amount. s.mu is held.
func (l *Limiter) changed(s *shard, c *counter, by int64) {
	if c.durable() {
		s.changes++
	}
	if !l.sharing.Load() {
		return
	}
	c.unsent += by
	if !c.queued {
		c.queued = true
		s.news = append(s.news, c.key)
	}
}

// hear takes in what a node said of a key at a time. See [counter.hear].
func (l *Limiter) hear(from *header, t *told, at, before int64) {
	if from.node == l.id {
		return
	}
	s := l.shard(t.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.counters[t.key]; known != nil && from.kind == legacy {
		t.pool = known.pool
	}
	now := l.now()
	c := s.counter(t.key, t.length, t.expires, t.pool, now)
	if c.durable() {
		s.changes++
	}
	c.hear(from, t, min(at, now), before, now)
	if t.expires != 0 && !keepsTotals(from.node) {
		l.totals.uncarried.Store(true)
	}
}
