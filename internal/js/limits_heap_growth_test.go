package js

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const mib = 1 << 20

// crowded is a heap and some calls, whose watchdog ticks when it is told to.
type crowded struct {
	dog   *watchdog
	calls []*watched
	heap  uint64
}

func newCrowded(calls int) *crowded {
	c := &crowded{dog: newWatchdog(new(memory.Signal)), heap: 100 * mib}
	c.dog.running.Store(true)
	c.dog.heapBaseline.Store(c.heap)
	for range calls {
		w := newWatched(time.Hour)
		w.watchdog, w.baseHeapLimit = c.dog, DefaultHeap
		w.begin(nil) //nolint:staticcheck // a slot may have no context
		c.dog.slots, c.calls = append(c.dog.slots, &w.watchSlot), append(c.calls, w)
	}
	return c
}

// tick grows the heap, and lets the watchdog look.
func (c *crowded) tick(grow uint64, wanted int) {
	c.heap += grow
	now := c.dog.lastTick
	now.wall, now.cpu, now.runnable, now.processors = now.wall+tick, now.cpu+tick, wanted, 2
	c.dog.inspectScripts(now, heapSize{objects: c.heap, baseline: c.heap})
}

// A call is stopped for the growth that it may have caused, and for no other.
func TestGrowthIsAttributed(t *testing.T) {
	for name, tt := range map[string]struct {
		calls, wanted int
		steps         []uint64 // in MiB, one per tick
		want          Kind
	}{
		"alone, below the limit":        {1, 1, repeat(25, 10), 0},
		"alone, above the limit":        {1, 1, repeat(27, 10), Heap},
		"doubling":                      {1, 1, []uint64{64, 128, 256}, Heap},
		"64 calls of 20 MiB":            {64, 64, repeat(128, 10), 0},
		"other goroutines allocate":     {1, 100, repeat(200, 10), 0},
		"one huge allocation":           {1, 1, []uint64{1, 4000, 1}, 0},
		"a runaway call hides among 16": {16, 16, repeat(210, 10), Busy},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCrowded(tt.calls)
			for _, w := range c.calls {
				w.enterScript()
			}
			c.tick(0, tt.wanted)
			for _, step := range tt.steps {
				c.tick(step*mib, tt.wanted)
			}
			if got := c.calls[0].kind; got != tt.want {
				t.Errorf("stopped as %v, want %v", got, tt.want)
			}
		})
	}
}

func repeat(n int, step uint64) (steps []uint64) {
	for range n {
		steps = append(steps, step)
	}
	return steps
}

// What the heap gains while a call waits is not the call's, although a runaway one is stopped beside it.
func TestWaitingCallIsNotCharged(t *testing.T) {
	c := newCrowded(2)
	runaway, innocent := c.calls[0], c.calls[1]
	runaway.enterScript()
	for range 200 {
		c.tick(10*mib, 1)
		innocent.enterScript()
		c.tick(mib, 2)
		innocent.leaveScript()
	}
	if runaway.kind != Heap || innocent.kind != 0 {
		t.Errorf("stopped as %v and %v, want only the first, as heap", runaway.kind, innocent.kind)
	}
}

// A long call does not collect charges from bursts that are over.
func TestFreedMemoryIsForgiven(t *testing.T) {
	c := newCrowded(1)
	c.calls[0].enterScript()
	for range 10 {
		for range 20 {
			c.tick(10*mib, 1)
		}
		c.heap = 100 * mib
		c.tick(0, 1)
	}

	if kind := c.calls[0].kind; kind != 0 {
		t.Errorf("stopped as %v", kind)
	}
}

// Bodies arrive while a call waits. They count if the heap grows with them, as it does when the call keeps them.
func TestKeptBodiesAreCharged(t *testing.T) {
	for kept, want := range map[uint64]Kind{9 * mib: Heap, 0: 0} {
		g, heap := newGrowth(100*mib), uint64(100*mib)
		for i := range uint64(40) {
			heap += kept
			g.chargeBodies((i + 1) * 9 * mib)
			g.observe(heapSize{objects: heap, baseline: heap}, 0)
		}
		if got := g.checkLimit(DefaultHeap); got != want {
			t.Errorf("keeping %d bytes of each body: stopped as %v, want %v", kept, got, want)
		}
	}
}
