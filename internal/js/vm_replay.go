package js

import (
	"crypto/rand"
	"encoding/binary"
	"io"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// replay returns the rehearsal run that the current call belongs to, or nil. A rehearsal replays live requests against
// a change. The result is nil for the top-level code of a module. That code runs only when a replay needs a new VM, so
// letting it consume the run's random numbers would make replays of the same request differ.
func (vm *VM) replay() *rehearsal.Run {
	if !vm.engine.isForReplay || !vm.inCall || vm.scope == nil {
		return nil
	}
	return rehearsal.RunOf(vm.ctx)
}

// Replaying reports whether the call is replayed by a rehearsal, and so has a fixed clock and repeatable random
// numbers.
func (vm *VM) Replaying() bool { return vm.replay() != nil }

// Now returns the current time as scripts see it. During a replay, the time is fixed at the start of the original
// request.
func (vm *VM) Now() time.Time {
	if run := vm.replay(); run != nil {
		return run.StartState.Time
	}
	return clock.Now()
}

// RandomReader returns a source of random bytes that never fails. All replays of a request get the same bytes for a
// given purpose.
func (vm *VM) RandomReader(purpose string) io.Reader {
	if run := vm.replay(); run != nil {
		return run.Random(purpose)
	}
	return rand.Reader
}

// setTimeAndRandSources sets the clock for Date and, in an engine for rehearsals, the source for Math.random.
func (vm *VM) setTimeAndRandSources() {
	if !vm.engine.isForReplay {
		vm.rt.SetTimeSource(clock.Now)
		return
	}
	vm.rt.SetTimeSource(vm.Now)
	vm.rt.SetRandSource(func() float64 {
		var b [8]byte
		_, _ = vm.RandomReader("Math.random").Read(b[:]) // it never fails
		// Use 53 random bits, the precision of a float64, for a number in [0, 1).
		return float64(binary.LittleEndian.Uint64(b[:])>>11) / (1 << 53)
	})
}
