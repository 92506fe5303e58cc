package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// simulation is a cluster in virtual time, one of whose nodes can be away for a while.
type simulation struct {
	began   time.Time
	nodes   []atomic.Pointer[Limiter]
	away    int           // which node, or -1
	from    time.Duration // since when
	until   time.Duration // the end of that, perhaps never
	silent  bool          // it is not only cut off, it does not run
	random  *rand.Rand
	latency time.Duration // at most
}

// Spans after which nodes know what others have let through: with a connection, and with one that begins.
const (
	known   = shareInterval + 60*time.Millisecond
	learned = known + retryDelay + sendTimeout + shareInterval
	never   = time.Duration(math.MaxInt64)
)

func (s *simulation) now() time.Duration { return time.Since(s.began) }

func (s *simulation) isAway(node int) bool {
	return node == s.away && s.now() >= s.from && s.now() < s.until
}

// view is a node's view of the others.
type view struct {
	*simulation
	self int
}

func (l *Limiter) emitSnapshot(tell func(message []byte) error) error {
	return l.encodeCountsOf(allProcesses, tell)
}

func (v view) Others() (names []string) {
	for i := range v.nodes {
		if i != v.self {
			names = append(names, string(rune('a'+i)))
		}
	}
	return names
}

func (v view) Tell(ctx context.Context, to string, message []byte) error {
	time.Sleep(time.Duration(len(message)) % v.latency)
	other := int(to[0] - 'a')
	node := v.nodes[other].Load()
	if node == nil || v.isAway(v.self) || v.isAway(other) {
		<-ctx.Done()
		return errors.New("cut off")
	}
	return node.Hear(string(rune('a'+v.self)), message)
}

// passed is a request that was let through.
type passed struct {
	at   time.Duration
	node int
}

// knownAt is when a node can be expected to know of it.
func (s *simulation) knownAt(p passed, node int) time.Duration {
	returned := s.silent && node == s.away && node == p.node && p.at < s.from && s.now() >= s.until
	touched := p.node == s.away || node == s.away
	switch {
	case p.node == node && !returned:
		return p.at
	case s.silent && p.node == s.away && p.at < s.from && p.at+known > s.from:
		return never // it had no time to tell anybody
	case !touched || (p.at+known <= s.from && s.now() < s.until):
		return p.at + known
	case s.until == never:
		return never
	}

	return max(p.at+known, s.until+learned)
}

// TestLimitHoldsAcrossNodes: whatever happens to a node, a request is only let through if fewer than the limit were in
// the window before that the node can know of. And what was too much is made up for later.
func TestLimitHoldsAcrossNodes(t *testing.T) {
	const limit, window, end = 40, 8 * time.Second, 56 * time.Second
	tests := map[string]simulation{
		"all well":  {away: -1},
		"cut off":   {away: 1, from: 21 * time.Second, until: 37 * time.Second},
		"briefly":   {away: 0, from: 23 * time.Second, until: 26 * time.Second},
		"killed":    {away: 1, from: 21 * time.Second, until: never, silent: true},
		"joins":     {away: 1, until: 21 * time.Second, silent: true},
		"restarted": {away: 1, from: 21 * time.Second, until: 23 * time.Second, silent: true},
	}

	for name, tt := range tests {
		for _, size := range []int{3, 5} {
			for _, load := range []float64{0.7, 3, 100} { // times the limit
				t.Run(fmt.Sprintf("%s/%d nodes/%gx", name, size, load), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := tt
						s.random = seedtest.Rand(uint64(size), uint64(load))
						all := s.run(t, size, limit, window, end, load)
						if most := limit*int(end/window+1) + (size-1)*limit; tt.away < 0 && len(all) > most {
							t.Errorf("%d passed in %s, want at most %d", len(all), end, most)
						}
					})
				})
			}
		}
	}
}

// run sends requests to all nodes, most to the first, and returns those that passed.
func (s *simulation) run(t *testing.T, size, limit int, window, end time.Duration, load float64) (all []passed) {
	ctx, cancel := context.WithCancel(t.Context())
	var sharing sync.WaitGroup
	defer sharing.Wait()
	defer cancel()
	s.began, s.latency = time.Now(), 50*time.Millisecond
	s.nodes = make([]atomic.Pointer[Limiter], size)

	start := func(i int) {
		node := New()
		node.epoch = node.epoch.Add(time.Duration(i) * 3601 * time.Second) // clocks an hour apart
		s.nodes[i].Store(node)
		sharing.Go(func() { node.Share(ctx, view{s, i}) })
	}

	for i := range s.nodes {
		if !s.silent || !s.isAway(i) {
			start(i)
		}
	}

	key, rule := NewKey("a"), NewRule(limit, 0, window)
	pause := float64(window) / float64(limit) / load
	restarted, over := false, false
	for s.now() < end {
		time.Sleep(time.Duration(pause * (0.5 + s.random.Float64())))
		if s.away >= 0 && s.silent && !restarted && s.now() >= s.until {
			restarted = true
			start(s.away)
		}

		node := min(s.random.IntN(size+2), size+1) % size // the first two get twice as much
		if s.silent && s.isAway(node) {
			continue
		}
		now, before, lately := s.now(), 0, 0

		for _, p := range all {
			if p.at > now-window && s.knownAt(p, node) <= now {
				before++
			}
			if p.at > now-window*5/4 {
				lately++
			}
		}

		over = over || lately > limit
		switch pass := s.nodes[node].Load().Take(key, rule).Pass; {
		case pass && before >= limit:
			t.Fatalf("after %s node %d lets a request through, and should know of %d", now, node, before)
		case !pass && lately < limit && !over:
			t.Fatalf("after %s node %d refuses a request, and there were %d", now, node, lately)
		case pass:
			all = append(all, passed{now, node})
		}
	}

	return all
}

// TestUnreachableNodeLearnsCountsLater: a node hears later of what was let through while it could not be told.
func TestUnreachableNodeLearnsCountsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var sharing sync.WaitGroup
		defer sharing.Wait()
		defer cancel()

		s := &simulation{
			began:   time.Now(),
			nodes:   make([]atomic.Pointer[Limiter], 2),
			away:    1,
			from:    time.Second,
			until:   5 * time.Second,
			latency: time.Millisecond,
		}

		for i := range s.nodes {
			node := New()
			s.nodes[i].Store(node)
			sharing.Go(func() { node.Share(ctx, view{s, i}) })
		}

		time.Sleep(2 * time.Second)
		key, rule := NewKey("a"), NewRule(9, 0, time.Hour)
		s.nodes[0].Load().Take(key, rule)
		s.nodes[0].Load().Take(key, rule)
		time.Sleep(3*time.Second + learned)
		if d := s.nodes[1].Load().Take(key, rule); d.Left != 6 {
			t.Errorf("%d are left, want 6", d.Left)
		}
	})
}

// FuzzHear: no message of another node brings this one down, or keeps anybody out for good.
func FuzzHear(f *testing.F) {
	key, rule := NewKey("a"), NewRule(9, 0, time.Hour)
	l := New()
	l.Take(key, rule)
	_ = l.emitSnapshot(func(message []byte) error {
		f.Add(message)
		return nil
	})

	f.Add(newMessage(kindLegacy, 1))
	f.Add(position{"route a rate-limit 1", 1, 1}.appendTo(newMessage(kindPositions, 1), key))
	f.Fuzz(func(t *testing.T, message []byte) {
		l := New()
		_ = l.Hear("a", message)

		d := l.Take(key, rule)
		if d.Left < 0 {
			t.Errorf("Take after the message = %+v, want 0 or more left", d)
		}
		if longest := (maxDebtWindows + 1) * time.Hour; d.More > longest {
			t.Errorf("Take after the message = %+v, want more within %s", d, longest)
		}

		_ = l.emitSnapshot(func(message []byte) error { return New().Hear("a", message) })
	})
}
