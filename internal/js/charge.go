package js

import (
	"runtime"
	"runtime/metrics"
	"time"
)

// slice is how long the scheduler of Go lets a goroutine run while others wait.
const slice = 10 * time.Millisecond

// epoch is a moment before the first reading.
var epoch = time.Now().Add(-tick) //nolint:gochecknoglobals // it never changes

// clocks are what the watchdog sees of the process at a tick.
type clocks struct {
	real       time.Duration // since epoch
	cpu        time.Duration // that the process has used since it began
	processors int           // that it may have at a time
	wanted     int           // goroutines that have or want one, the watchdog's not counted
	turned     bool          // whether each of them has had its turn since that was last so
}

func (w *watchdog) readClocks() clocks {
	wanted := []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(wanted)
	return clocks{
		real:       time.Since(epoch),
		cpu:        cpuTime(),
		processors: runtime.GOMAXPROCS(0),
		wanted:     int(wanted[0].Value.Uint64()+wanted[1].Value.Uint64()) - 1,
		turned:     !w.queued.Load(),
	}
}

// queue waits for one turn of the scheduler, as a script does that has to give up its processor.
func (w *watchdog) queue() {
	runtime.Gosched()
	w.queued.Store(false)
}

// share returns how much of the time since the last tick a script can have computed,
// if it was running all the time. scripts is how many are. Nothing tells how long one
// goroutine has had a processor, but three things are known:
//
//   - While more want one than there are, each has it for one slice in a turn of the
//     scheduler. Among hundreds a script waits nearly all the time.
//   - A processor that a goroutine has is not always given to the process, which may
//     be stopped, throttled or starved by others: its CPU time tells how much was.
//   - A machine that was stopped may not know it: no tick charges more than a slice.
func (w *watchdog) share(now clocks, scripts int) time.Duration {
	passed, cpu := now.real-w.last.real, now.cpu-w.last.cpu
	w.last = now
	wanted := max(now.wanted, scripts, 1)
	had := passed
	if wanted > now.processors {
		if now.turned {
			w.left = slice
		}
		had = min(passed, w.left)
		w.left -= had
	}
	given := float64(cpu) / float64(passed) / float64(min(wanted, now.processors))
	return min(time.Duration(min(given, 1)*float64(had)), slice)
}
