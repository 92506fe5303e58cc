package js

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowUpload is the body of a client that sends 96 KiB in a second.
type slowUpload struct {
	slowBody
	clock *callClock
}

func (u *slowUpload) Read(p []byte) (int, error) {
	u.clock.pause()
	defer u.clock.resume()

	n, err := u.slowBody.Read(p)
	time.Sleep(time.Duration(n) * time.Second / (96 << 10))
	return n, err
}

// Each upload takes longer than the timeout, and together they need twice the budget.
func TestSlowUploadsFinishInTurn(t *testing.T) {
	const (
		code    = `export const requestHandler = (size, isUpload) => isUpload ? upload(size) : read(size)`
		clients = 40
	)
	lim := Limits{Heap: 64 * mib, Body: 4 * mib, Timeout: 30 * time.Second, VMs: clients + 1}

	withBodies(t, lim, code, nil, func(t *testing.T, _ *Engine, call func(...int) error) {
		var uploads sync.WaitGroup
		for i := range clients {
			uploads.Go(func() {
				if err := call(3*mib, 1); err != nil {
					t.Errorf("upload %d: got the error %v, want none", i, err)
				}
			})
		}

		time.Sleep(20 * time.Second)
		if err := call(mib, 0); err != nil {
			t.Errorf("another body beside the queue: got the error %v, want none", err)
		}
		uploads.Wait()
	})
}

func TestUploadLeavesAQueueThatHasStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns uploadTurns
		turns.init(32*mib, 4*mib)
		turns.await(t.Context(), turns.capacity, maxQueueWait)

		began := time.Now()
		gotTurn := turns.await(t.Context(), mib, maxQueueWait)
		if waited := time.Since(began); gotTurn || waited > maxQueueWait {
			t.Errorf("got a turn: %t, after %v; want none, within %v", gotTurn, waited, maxQueueWait)
		}
	})
}
