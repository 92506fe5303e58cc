package ratelimit

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/clock"
)

const (
	// interval is between two messages to another node.
	interval = 200 * time.Millisecond
	// retry is how long to leave a node alone that cannot be told.
	retry = time.Second
	// timeout is how long a message may take.
	timeout = 2 * time.Second
	// maxWaiting is how many messages wait for a slow node. Then it is told everything instead.
	maxWaiting = 32
)

// Cluster is how nodes talk.
type Cluster interface {
	// Others are the names of the other nodes.
	Others() []string
	// Tell has another node call [Limiter.Hear].
	Tell(ctx context.Context, to string, message []byte) error
	// Upgraded reports whether all nodes are newer than 0.5.0.
	Upgraded() bool
}

// other is another node.
type other struct {
	id       uint64      // of its start, when it has greeted this one; mu of the limiter holds for it
	stopped  bool        // whether a farewell has followed its last greeting; mu holds for it too
	down     atomic.Bool // whether the last message to it failed
	messages chan []byte
	lost     chan struct{}   // has a value when it must be told everything
	ctx      context.Context // ends when it is gone
	cancel   context.CancelFunc
}

func newOther() *other {
	ctx, cancel := context.WithCancel(context.Background())
	return &other{messages: make(chan []byte, maxWaiting), lost: make(chan struct{}, 1), ctx: ctx, cancel: cancel}
}

// forget has the node told everything.
func (o *other) forget() {
	select {
	case o.lost <- struct{}{}:
	default:
	}
}

// Share tells the other nodes what this one lets through, until ctx ends.
func (l *Limiter) Share(ctx context.Context, cluster Cluster) {
	var informing sync.WaitGroup
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		names := cluster.Others()
		l.sharing.Store(len(names) > 0)
		for name, o := range l.meet(names) {
			informing.Go(func() {
				l.inform(o, compatible(cluster, func(message []byte) error {
					if kind(message[0]) == totalParts && l.lacksTotals(o) {
						return nil
					}
					ctx, cancel := context.WithTimeout(o.ctx, timeout)
					defer cancel()
					return cluster.Tell(ctx, name, message)
				}))
			})
		}
		l.changes(l.tellAll)
		l.shareTotals()
		if l.relayDue.Swap(false) {
			l.relay()
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	l.sharing.Store(false)
	l.meet(nil)
	informing.Wait()
}

// lacksTotals reports whether a node is known to be of an older release. After its upgrade, it is told everything.
func (l *Limiter) lacksTotals(o *other) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return o.id != 0 && !keepsTotals(o.id)
}

// meet gives the nodes that are new, and has those end that are gone.
func (l *Limiter) meet(names []string) map[string]*other {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, o := range l.others {
		if !slices.Contains(names, name) {
			o.cancel()
			delete(l.others, name)
			l.relayDue.Store(true)
		}
	}
	added := map[string]*other{}
	for _, name := range names {
		if l.others[name] == nil {
			o := newOther()
			l.others[name], added[name] = o, o
		}
	}
	return added
}

// tellAll has all other nodes told.
func (l *Limiter) tellAll(message []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.others {
		select {
		case o.messages <- message:
		default:
			o.forget()
		}
	}
}

// relay runs after a node has restarted, left or become unreachable, because its last messages may have reached only
// some nodes. It sends everything except the counts of running nodes, which send their own.
func (l *Limiter) relay() {
	running := map[uint64]bool{}
	l.mu.Lock()
	for _, o := range l.others {
		running[o.id] = !o.down.Load()
	}
	l.mu.Unlock()
	_ = l.allCounters(func(message []byte) error { // only the callback can fail
		if !running[binary.LittleEndian.Uint64(message[1:])] {
			l.tellAll(message)
		}
		return nil
	})
	if now := clock.Now(); !l.Mixed() {
		l.broadcastTotals(partsWhere(func(k *totalKey, p *totalPart) bool { return !k.old(now) && !running[p.node()] }))
	}
}

// inform tells a node everything, and then what changes. If that fails it begins again.
func (l *Limiter) inform(o *other, tell func(message []byte) error) {
	o.forget()
	for {
		var err error
		updates := o.messages
		if len(o.lost) > 0 {
			updates = nil
		}
		select {
		case <-o.ctx.Done():
			return
		case <-o.lost:
			for len(o.messages) > 0 { // too old to be updates, and included in the snapshot
				<-o.messages
			}
			if err = tell(newMessage(legacy, l.id)); err == nil { // a greeting
				err = l.everything(tell)
			}
		case message := <-updates:
			err = tell(message)
		}
		if wasDown := o.down.Swap(err != nil); err != nil && !wasDown {
			l.relayDue.Store(true)
		}
		if err != nil {
			o.forget()
			select {
			case <-time.After(retry):
			case <-o.ctx.Done():
			}
		}
	}
}

// Hear takes in what another node tells. One that has started again knows nothing, so it is told everything.
func (l *Limiter) Hear(from string, message []byte) error {
	h, err := l.read(message, math.MaxInt64, 1)
	if err != nil || len(message) > headerSize { // neither a greeting nor a farewell
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.kind == farewell {
		l.saveSoon() // the sender's disk may be discarded
	}
	o := l.others[from]
	if o == nil {
		return nil
	}
	if o.stopped = h.kind == farewell; o.id != h.node {
		o.id = h.node
		l.relayDue.Store(true)
		o.forget()
	}
	return nil
}

// changes tells of the keys that this node has changed since the last time.
func (l *Limiter) changes(tell func(message []byte)) {
	k := update
	if l.Mixed() {
		k = legacy
	}
	message := newMessage(k, l.id)
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		for _, key := range s.news {
			if c := s.counters[key]; c != nil && c.queued {
				if c.move(l.now()); k != legacy || c.fitsLegacy() {
					message = c.appendTally(message, &c.own)
				}
				c.queued, c.exposed, c.unsent = false, false, 0
			}
		}
		s.news = s.news[:0]
		s.mu.Unlock()
		if len(message) >= maxMessage || i == shards-1 && len(message) > headerSize {
			tell(message)
			message = newMessage(k, l.id)
		}
	}
}

// everything tells of all that the other nodes can read.
func (l *Limiter) everything(tell func(message []byte) error) error {
	if err := l.allCounters(tell); err != nil || l.Mixed() {
		return err
	}
	return l.tellTotals(tell, allParts())
}

func (l *Limiter) allCounters(tell func(message []byte) error) error {
	if l.Mixed() {
		return l.snapshot(legacy, (*counter).fitsLegacy, tell)
	}
	return l.snapshot(snapshot, func(*counter) bool { return true }, tell)
}

// snapshot tells of the selected counters, with the counts of all nodes, and drops finished ones. Unless the kind is
// legacy, it begins with the positions and the names of models.
func (l *Limiter) snapshot(k kind, selected func(*counter) bool, tell func(message []byte) error) error {
	if k != legacy {
		for _, message := range append(l.positionMessages(), l.modelMessages()...) {
			if err := tell(message); err != nil {
				return err
			}
		}
	}
	messages := map[uint64][]byte{}
	add := func(node uint64, c *counter, t *tally) {
		if messages[node] == nil {
			messages[node] = newMessage(k, node)
		}
		messages[node] = c.appendTally(messages[node], t)
	}
	for i := range l.shards {
		l.visit(&l.shards[i], func(c *counter) {
			if !selected(c) {
				return
			}
			if c.own.sum > 0 || c.refunded || c.reset != 0 {
				c.exposed = c.queued
				add(l.id, c, &c.own)
			}
			for j := range c.others {
				if other := &c.others[j]; other.sum > 0 {
					add(other.node, c, &other.tally)
				}
			}
		})
		for node, message := range messages {
			if len(message) >= maxMessage || i == shards-1 {
				if err := tell(message); err != nil {
					return err
				}
				delete(messages, node)
			}
		}
	}
	return nil
}

// visit calls f for the unfinished counters of a shard, and drops the others.
func (l *Limiter) visit(s *shard, f func(*counter)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := l.now()
	for p := range s.pools {
		for c := s.pools[p].oldest; c != nil; c = c.newer {
			if c.idle(now) {
				s.remove(c)
			} else {
				f(c)
			}
		}
	}
}
