package memory

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitsFollowTheSize(t *testing.T) {
	const initialSoftLimit = 7000
	tests := map[string]struct {
		configured        int64
		isSoftLimitChosen bool
		newSize           uint64
		readErr           error

		wantLimit     uint64
		wantSoftLimit int64
	}{
		"lowered":    {newSize: 1000, wantLimit: 900, wantSoftLimit: 900},
		"raised":     {newSize: 20000, wantLimit: 18000, wantSoftLimit: 18000},
		"unreadable": {newSize: 20000, readErr: syscall.EMFILE, wantLimit: 4500, wantSoftLimit: 4500},
		"off":        {configured: Off, newSize: 1000, wantLimit: 0, wantSoftLimit: initialSoftLimit},

		"above the configured size": {configured: 2000, newSize: 3000, wantLimit: 1800, wantSoftLimit: 1800},
		"below the configured size": {configured: 2000, newSize: 1000, wantLimit: 900, wantSoftLimit: 900},

		"with GOMEMLIMIT": {isSoftLimitChosen: true, newSize: 1000, wantLimit: 900, wantSoftLimit: initialSoftLimit},
		"with GOMEMLIMIT and a configured size": {
			isSoftLimitChosen: true, configured: 2000, newSize: 3000, wantLimit: 1800, wantSoftLimit: 1800,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var softLimit atomic.Int64
				softLimit.Store(initialSoftLimit)
				began := time.Now()

				f := &Follower{
					Signal:            NewSignal(func() Heap { return Heap{} }, func() {}),
					IsSoftLimitChosen: test.isSoftLimitChosen,
					ReadSize: func() (uint64, error) {
						if time.Since(began) <= followInterval {
							return 5000, nil
						}
						return test.newSize, test.readErr
					},
					SetSoftLimit: func(limit int64) int64 {
						if limit < 0 {
							return softLimit.Load()
						}
						return softLimit.Swap(limit)
					},
				}
				f.Configure(test.configured)
				defer f.Signal.SetLimit(0)
				defer f.timer.Stop()

				time.Sleep(2 * followInterval)
				synctest.Wait()
				if got := f.Signal.Limit(); got != test.wantLimit {
					t.Errorf("got the limit %d, want %d", got, test.wantLimit)
				}
				if got := softLimit.Load(); got != test.wantSoftLimit {
					t.Errorf("got the soft limit %d, want %d", got, test.wantSoftLimit)
				}
			})
		})
	}
}

func TestWindow(t *testing.T) {
	for size, want := range map[uint64]int{
		0:         4 << 20, // the signal is off
		128 << 20: 256 << 10,
		512 << 20: 256 << 10,
		1 << 30:   512 << 10,
		8 << 30:   4 << 20,
		64 << 30:  4 << 20,
	} {
		var s Signal
		s.limit.Store(usablePart(size))
		if got := s.Window(); got != want {
			t.Errorf("with %d MiB: got a window of %d bytes, want %d", size>>20, got, want)
		}
	}
}

func TestSoftLimitLeavesRoomForSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var softLimit atomic.Int64
		f := &Follower{
			Signal:       NewSignal(func() Heap { return Heap{Used: 100} }, func() {}),
			ReadSize:     func() (uint64, error) { return 10000, nil },
			SetSoftLimit: softLimit.Swap,
		}
		f.Signal.sockets.measure = func() (bytes uint64, descriptors int) { return 4000, 1 }
		f.Configure(0)
		defer f.Signal.SetLimit(0)
		defer f.timer.Stop()

		synctest.Wait()
		if got := softLimit.Load(); got != 5000 {
			t.Errorf("got the soft limit %d, want 5000", got)
		}
		if got := f.Signal.Read().Used; got != 4100 {
			t.Errorf("the node uses %d bytes, want 4100", got)
		}
	})
}
