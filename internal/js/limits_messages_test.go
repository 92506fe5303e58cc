package js

import (
	"testing"
	"time"
)

// A message takes nothing from the budget for bodies, and waits longer for a processor than a request does. That wait
// is not a part of the hook's own time.
func TestMessageWaitsForAProcessor(t *testing.T) {
	const code = `export async function requestHandler() {
		compute();
		await new Promise((done) => setTimeout(done, 20_000));
	}`
	readMessage := func(vm *VM) {
		CountMessage(vm, 1<<20)
		if got := vm.bodies.reserved; got != 0 {
			t.Errorf("the message has reserved %d bytes for bodies, want 0", got)
		}
	}

	for busyFor, want := range map[time.Duration]Kind{25 * time.Second: 0, 35 * time.Second: Busy} {
		withBodies(t, Limits{}, code, readMessage, func(t *testing.T, e *Engine, call func(...int) error) {
			var taken int64
			for e.bodyPermits.TryAcquire(1) {
				taken++
			}
			timer := time.AfterFunc(busyFor, func() { e.bodyPermits.Release(taken) })
			defer timer.Stop()

			if err := call(); KindOf(err) != want {
				t.Errorf("with processors busy for %s: got %v, want the kind %v", busyFor, err, want)
			}
		})
	}
}
