package js

import (
	"runtime"
	"runtime/metrics"
	"time"
)

// timeSlice is the Go scheduler's time slice: how long a goroutine runs while others are runnable.
const timeSlice = 10 * time.Millisecond

// epoch is the origin of the watchdog's clock.
var epoch = time.Now() //nolint:gochecknoglobals // it never changes

// clocks holds the clock and scheduler readings that the watchdog takes at each tick.
type clocks struct {
	wall       time.Duration // wall time since epoch
	cpu        time.Duration // CPU time that the process has used
	processors int           // GOMAXPROCS
	runnable   int           // goroutines that are running or waiting for a processor, excluding the watchdog's
	roundDone  bool          // whether a scheduler round has completed; see timeSchedulerRound
}

// readClocks takes the readings of a tick. w.mu must be held.
func (w *watchdog) readClocks() clocks {
	samples := w.scheduler[:] // a local array would be allocated on the heap
	samples[0].Name = "/sched/goroutines/running:goroutines"
	samples[1].Name = "/sched/goroutines/runnable:goroutines"
	metrics.Read(samples)

	return clocks{
		wall:       time.Since(epoch),
		cpu:        cpuTime(),
		processors: runtime.GOMAXPROCS(0),
		runnable:   int(samples[0].Value.Uint64()+samples[1].Value.Uint64()) - 1,
		roundDone:  !w.inRound.Load(),
	}
}

// timeSchedulerRound yields the processor and clears w.inRound when it runs again. The time in between is one scheduler
// round: about as long as a preempted script waits for a processor.
func (w *watchdog) timeSchedulerRound() {
	runtime.Gosched()
	w.inRound.Store(false)
}

// estimateScriptCPU estimates the CPU time that a script has used since the last tick, if it was active throughout.
// scripts is the number of active scripts. Go does not report CPU time per goroutine, so the estimate rests on three
// facts:
//
//   - While there are more runnable goroutines than processors, each runs for one slice per scheduler round. Among
//     hundreds, a script waits nearly all the time.
//   - The process may be stopped, throttled or starved while a goroutine holds a processor. The process's CPU time
//     shows how much it really ran.
//   - The clocks of a suspended machine may not show the suspension, so no tick charges more than one slice.
func (w *watchdog) estimateScriptCPU(now clocks, scripts int) time.Duration {
	elapsed := now.wall - w.lastTick.wall
	cpu := now.cpu - w.lastTick.cpu
	w.lastTick = now

	runnable := max(now.runnable, scripts, 1)
	onProcessor := elapsed
	if runnable > now.processors {
		if now.roundDone {
			w.sliceLeft = timeSlice
		}
		onProcessor = min(elapsed, w.sliceLeft)
		w.sliceLeft -= onProcessor
	}

	// cpuFraction is how much of the elapsed time the busy processors really spent on this process.
	cpuFraction := float64(cpu) / float64(elapsed) / float64(min(runnable, now.processors))
	return min(time.Duration(min(cpuFraction, 1)*float64(onProcessor)), timeSlice)
}
