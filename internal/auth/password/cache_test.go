package password

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
)

func TestParallelCallsShareOneComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := newCache()
		mismatch := errors.New("mismatch")

		for _, tt := range []struct {
			hash, user, password string
			result               error
		}{
			{hash: "hash", password: "right"},
			{hash: "hash", password: "wrong", result: mismatch},
			{hash: "changed", password: "right", result: mismatch},
			{hash: "hash", user: "ada", password: "right"},
			{hash: "hash", user: "adar", password: "ight", result: mismatch},
			{hash: "hashr", password: "ight", result: mismatch},
		} {
			var comparisons atomic.Int32
			compare := func() error {
				comparisons.Add(1)
				time.Sleep(time.Second)
				return tt.result
			}

			var calls sync.WaitGroup
			for range 30 {
				calls.Go(func() {
					got, err := cache.matches(t.Context(), cache.keyOf(tt.hash, tt.user, []byte(tt.password)), compare)
					if want := tt.result == nil; got != want || err != nil {
						t.Errorf("%+v: got %t and the error %v, want %t", tt, got, err, want)
					}
				})
			}
			calls.Wait()

			if got := comparisons.Load(); got != 1 {
				t.Errorf("%+v: 30 calls made %d comparisons, want 1", tt, got)
			}
		}
	})
}

func TestCanceledCallLeavesComparisonToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := newCache()
		cache.processors = semaphore.NewWeighted(1)
		compare := func() error {
			time.Sleep(time.Second)
			return nil
		}

		go cache.matches(t.Context(), cache.keyOf("takes the processor", "", nil), compare)
		synctest.Wait()

		go func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if _, err := cache.matches(ctx, cacheKey{}, compare); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the impatient call got the error %v, want its timeout", err)
			}
		}()
		synctest.Wait()

		if got, err := cache.matches(t.Context(), cacheKey{}, compare); !got {
			t.Errorf("the call behind it got no match and the error %v, want a match", err)
		}
	})
}
