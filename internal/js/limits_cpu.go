package js

import (
	"runtime"
	"runtime/metrics"
	"time"
)

// slice is the Go scheduler's time slice: how long a goroutine runs while others are runnable.
const slice = 10 * time.Millisecond

// epoch is the origin of the watchdog's clock. It lies one tick in the past, so that no reading is zero: callTiming.at
// uses zero to mean that no tick has seen the call.
var epoch = time.Now().Add(-tick) //nolint:gochecknoglobals // it never changes

// clocks holds the clock and scheduler readings that the watchdog takes at each tick.
type clocks struct {
	real       time.Duration // wall time since epoch
	cpu        time.Duration // CPU time that the process has used
	processors int           // GOMAXPROCS
	wanted     int           // goroutines that are running or waiting for a processor, excluding the watchdog's
	roundDone  bool          // whether a scheduler round has completed; see watchdog.queue
}

func (w *watchdog) readClocks() clocks {
	wanted := []metrics.Sample{
		{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"},
	}
	metrics.Read(wanted)
	return clocks{
		real:       time.Since(epoch),
		cpu:        cpuTime(),
		processors: runtime.GOMAXPROCS(0),
		wanted:     int(wanted[0].Value.Uint64()+wanted[1].Value.Uint64()) - 1,
		roundDone:  !w.queued.Load(),
	}
}

// queue yields the processor and clears w.queued when it runs again. The time in between is one scheduler round: about
// as long as a preempted script waits for a processor.
func (w *watchdog) queue() {
	runtime.Gosched()
	w.queued.Store(false)
}

// share estimates the CPU time that a script has used since the last tick, if it was active throughout. scripts is the
// number of active scripts. Go does not report CPU time per goroutine, so the estimate rests on three facts:
//
//   - While there are more runnable goroutines than processors, each runs for one slice per scheduler round. Among
//     hundreds, a script waits nearly all the time.
//   - The process may be stopped, throttled or starved while a goroutine holds a processor. The process's CPU time
//     shows how much it really ran.
//   - The clocks of a suspended machine may not show the suspension, so no tick charges more than one slice.
func (w *watchdog) share(now clocks, scripts int) time.Duration {
	passed := now.real - w.last.real
	cpu := now.cpu - w.last.cpu
	w.last = now
	wanted := max(now.wanted, scripts, 1)
	had := passed
	if wanted > now.processors {
		if now.roundDone {
			w.left = slice
		}
		had = min(passed, w.left)
		w.left -= had
	}
	given := float64(cpu) / float64(passed) / float64(min(wanted, now.processors))
	return min(time.Duration(min(given, 1)*float64(had)), slice)
}
