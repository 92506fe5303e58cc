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

// Key identifies requests that are counted together. It is the same on all nodes.
type Key [16]byte

// NewKey hashes the strings that say who is counted, and for what. Different lists of strings give different keys.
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
	processID  uint64    // identifies this start of the node
	epoch      time.Time // the origin of now: long before any window, and the same after a restart
	shards     [shardCount]shard
	hasPeers   atomic.Bool   // whether there are other nodes to send counts to
	hasJournal atomic.Bool   // whether the counts are kept in files
	saveNow    chan struct{} // has a value if the file should be saved now
	old        oldPositions
	models     modelNames
	totals     totals
	unbilled   unbilled

	reservations reservations
	fileError    atomic.Pointer[error] // see [Limiter.FileError]
	totalsUnread atomic.Bool           // the file of the totals exists, but cannot be read

	mu    sync.Mutex
	peers map[string]*peer // by name
}

// Process has the counters of this process, which stay when its configuration changes.
var Process = New() //nolint:gochecknoglobals // see above

// New makes a limiter that has counted nothing.
func New() *Limiter {
	now := time.Now()
	randomID := rand.Uint64N(1 << randomIDBits) //nolint:gosec // it only has to be new
	return &Limiter{
		processID: keepsTotalsMark<<randomIDBits | randomID,
		totals:    totals{seed: maphash.MakeSeed()},
		epoch:     now.Add(-time.Duration(now.UnixNano()) - 3*MaxWindow),
		saveNow:   make(chan struct{}, 1),
		peers:     map[string]*peer{},
	}
}

// now returns the nanoseconds since l.epoch, on the monotonic clock.
func (l *Limiter) now() int64 { return int64(time.Since(l.epoch) + clock.Ahead()) }

// Forget forgets all that was counted here, as if the limiter were new.
func (l *Limiter) Forget() {
	l.totals.eachShard(func(s *totalShard) { s.totalsByKey, s.unsent, s.unjournaled = nil, nil, nil })
	l.totals.userTotals.Store(0)
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		for _, c := range s.counters {
			s.remove(c)
		}
		s.unsentKeys = nil
		s.unjournaledKeys = nil
		s.mu.Unlock()
	}
}

func (l *Limiter) shard(key Key) *shard { return &l.shards[key[0]] }

// Take decides about a request with the cost 1.
func (l *Limiter) Take(key Key, r Rule) Decision { return l.Decide(&Claim{Key: key, Rule: r, Cost: 1}) }

// Decide admits or rejects a claim, which asks for an amount of a limit, and counts it if its mode says so. The
// counters of claim.Also count toward the limit too, but are not changed.
func (l *Limiter) Decide(claim *Claim) Decision {
	now := l.now()
	var otherKeysCounts tally
	for _, key := range claim.Also {
		key, _, _ = claim.Rule.currentKey(key, now)
		l.addCounts(&otherKeysCounts, key, now)
	}

	// With a calendar, each period has its own counter key. Otherwise periodLeft and expires are 0.
	key, periodLeft, expires := claim.Rule.currentKey(claim.Key, now)
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()

	// A claim that counts nothing must not create a counter.
	if claim.Mode != ModeCount && claim.Mode != ModeCharge && s.counters[key] == nil {
		return newCounter(key, claim.Rule.partLength, expires, now).decide(claim, &otherKeysCounts, periodLeft, now)
	}

	c := s.findOrCreateCounter(key, claim.Rule.partLength, expires, claim.Pool, now)
	d := c.decide(claim, &otherKeysCounts, periodLeft, now)
	if d.Receipt.cost > 0 { // the claim was counted
		l.markChanged(s, c, int64(d.Receipt.cost))
	}
	return d
}

// addCounts adds the counts of all nodes for a key to a tally.
func (l *Limiter) addCounts(to *tally, key Key, now int64) {
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.counters[key]; c != nil {
		c.advanceWindowTo(now)
		for part := range int64(keptParts) {
			to.add(part, c.usedInPart(part))
		}
	}
}

// Refund takes back what a claim has counted. It must be called at most once for a receipt.
func (l *Limiter) Refund(r Receipt) {
	s := l.shard(r.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.counters[r.key]; c != nil && r.cost > 0 && c.refund(r, l.now()) {
		l.markChanged(s, c, -int64(r.cost))
	}
}

// markChanged schedules a counter to be saved and sent, after this node has changed it by delta. s.mu must be held.
func (l *Limiter) markChanged(s *shard, c *counter, delta int64) {
	if c.isDurable() {
		s.changes++
		if !c.isUnjournaled && l.hasJournal.Load() {
			c.isUnjournaled = true
			s.unjournaledKeys = append(s.unjournaledKeys, c.key)
		}
	}

	if !l.hasPeers.Load() {
		return
	}
	c.unsentCount += delta
	if !c.isQueued {
		c.isQueued = true
		s.unsentKeys = append(s.unsentKeys, c.key)
	}
}

// mergeRemote merges an entry of another node's message into its counter. The sender's window parts may begin up to
// skew parts before this node's. See [counter.mergeRemote].
func (l *Limiter) mergeRemote(sender *header, entry *counterEntry, writtenAt, skew int64) {
	if sender.node == l.processID { // this node's own message
		return
	}

	s := l.shard(entry.key)
	s.mu.Lock()
	defer s.mu.Unlock()

	now := l.now()
	c := s.findOrCreateCounter(entry.key, entry.partLength, entry.expires, entry.pool, now)
	if c.isDurable() {
		s.changes++
	}

	c.mergeRemote(sender, entry, min(writtenAt, now), skew, now)
	// Only the counters of calendar periods expire. If an old release without billing totals has counted them, they
	// must be copied to the totals; see olddata_totals.go.
	if entry.expires != 0 && !keepsTotals(sender.node) {
		l.totals.carryDue.Store(true)
	}
}
