package js

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const ms = time.Millisecond

// moment is what the watchdog is told at one tick.
type moment struct {
	passed, cpu time.Duration // since the last tick
	wanted      int           // processors, of which there are two
	waiting     bool          // a goroutine that had to give up its own still waits for the next
}

// alone is a tick during which nothing but a script has run.
var alone = moment{passed: tick, cpu: tick, wanted: 1}

// watched is a slot whose watchdog only ticks when it is told to.
type watched struct {
	watchSlot
	size heapSize
	kind Kind // what it was interrupted for
}

func newWatched(cpu time.Duration) *watched {
	w := &watched{
		watchdog:      newWatchdog(new(memory.Signal)),
		baseCPULimit:  cpu,
		timeout:       time.Hour,
		baseHeapLimit: 1 << 40,
	}
	w.interruptVM = func(k Kind) { w.kind = k }
	w.watchdog.running.Store(true)
	w.watchdog.slots = []*watchSlot{&w.watchSlot}
	return w
}

func (w *watched) tick(m moment) {
	now := w.watchdog.lastTick
	now.wall += m.passed
	now.cpu += m.cpu
	now.runnable, now.processors = m.wanted, 2
	now.roundDone = !m.waiting
	w.watchdog.inspectScripts(now, w.size)
}

// A script is charged for what it can have computed itself, and for no time of others.
func TestOnlyOwnComputingIsCharged(t *testing.T) {
	tests := map[string]struct {
		moment
		min, max time.Duration // after a hundred
	}{
		"alone":                      {alone, 500 * ms, 500 * ms},
		"beside another":             {moment{passed: 5 * ms, cpu: 10 * ms, wanted: 2}, 500 * ms, 500 * ms},
		"others take the processors": {moment{passed: 5 * ms, cpu: ms, wanted: 2}, 50 * ms, 50 * ms},
		"hundreds wait for their turn": {
			moment{passed: 5 * ms, cpu: 10 * ms, wanted: 300, waiting: true},
			0,
			timeSlice,
		},
		"the process is throttled": {moment{passed: 100 * ms, cpu: ms, wanted: 1}, 100 * ms, 100 * ms},
		"the process was stopped":  {moment{passed: time.Minute, wanted: 1}, 0, 0},
		"the machine was, unknown to us": {
			moment{passed: time.Minute, cpu: time.Minute, wanted: 1},
			0,
			100 * timeSlice,
		},
		"the watchdog is late": {moment{passed: 50 * ms, cpu: 100 * ms, wanted: 3}, 0, 100 * timeSlice},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWatched(time.Hour)
			w.enterScript()
			w.tick(alone) // which finds it
			for range 100 {
				w.tick(tt.moment)
			}
			if got := w.timing.spent; got < tt.min || got > tt.max {
				t.Errorf("charged %v, want %v to %v", got, tt.min, tt.max)
			}
		})
	}
}

// What has passed before a script began is not charged, however late the watchdog is.
func TestLateTickIsNotCharged(t *testing.T) {
	w := newWatched(ms)
	for range 100 {
		w.enterScript()
		w.tick(moment{passed: time.Second, cpu: 2 * time.Second, wanted: 1})
		if w.leaveScript() != 0 {
			t.Fatal("interrupted")
		}
	}
}

func TestOnlyWaitingRestartsCPULimit(t *testing.T) {
	const limit = 50 * ms
	pause := map[string]func(*watched){
		"none":           func(*watched) {},
		"a short break":  func(w *watched) { w.leaveScript(); w.resumeScript() },
		"waits":          func(w *watched) { w.leaveScript(); w.enterScript() },
		"work in Go":     func(w *watched) { w.runExempt(func() { w.tick(alone) }) },
		"only Go's work": nil,
	}

	for name, want := range map[string]Kind{
		"none": CPU, "a short break": CPU, "waits": 0, "work in Go": CPU, "only Go's work": 0,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatched(limit)
			w.enterScript()
			for range 2 * limit / tick {
				if pause[name] == nil {
					w.runExempt(func() { w.tick(alone) })
					continue
				}
				pause[name](w)
				w.tick(alone)
			}
			if w.kind != want || w.leaveScript() != want {
				t.Errorf("interrupted for %v, want %v", w.kind, want)
			}
		})
	}
}

// Among busy scripts, Go may leave the goroutine of a tick waiting for hundreds of milliseconds.
func TestWatchdogOutlastsDelayedTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		w := newWatched(time.Hour)
		w.ctx = ended
		w.enterScript()

		// A stopped timer stands for one whose goroutine is waiting. Only the last one gets through.
		dog := w.watchdog
		dog.mu.Lock()
		dog.lastTick = clocks{wall: time.Since(epoch), runnable: 32, processors: 2}
		dog.scheduleTick()
		dog.timer.Stop()
		for _, backup := range dog.backups[:backupTicks-1] {
			if backup != nil {
				backup.Stop()
			}
		}
		dog.mu.Unlock()

		time.Sleep(tick + backupTicks*backupInterval)
		synctest.Wait()
		if got, want := w.leaveScript(), contextKind(ended); got != want {
			t.Errorf("interrupted for %v, want %v", got, want)
		}
	})
}

// VM.RunBlocking measures time in ticks, so delayed ones must not count when they arrive together.
func TestOvertakenTickDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dog := newWatchdog(new(memory.Signal))
		dog.wake()
		time.Sleep(tick)
		synctest.Wait()

		dog.tick()
		if got := dog.ticks.Load(); got != 1 {
			t.Errorf("got %d ticks after %v, want 1", got, tick)
		}

		time.Sleep(time.Second)
		before := dog.ticks.Load()
		dog.tick()
		if got := dog.ticks.Load(); got != before {
			t.Errorf("a stopped watchdog went from %d to %d ticks, want no more", before, got)
		}
	})
}

// The garbage collector can suspend a goroutine that allocates, and then no script is stopped.
func TestInspectionDoesNotAllocate(t *testing.T) {
	signal := memory.Process
	signal.SetLimit(1 << 50)
	defer signal.SetLimit(0)

	w := newWatched(time.Hour)
	dog := w.watchdog
	dog.memory = signal
	w.enterScript()

	allocations := testing.AllocsPerRun(1000, func() { dog.inspectScripts(dog.readClocks(), dog.readHeap()) })
	if allocations != 0 {
		t.Errorf("got %v allocations, want none", allocations)
	}
}
