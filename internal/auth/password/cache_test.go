package password

import (
	"context"
	"errors"
	"strconv"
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
					got, err := cache.matches(
						t.Context(),
						NewQueue(),
						cache.keyOf(tt.hash, tt.user, []byte(tt.password)),
						compare,
					)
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

		go cache.matches(t.Context(), NewQueue(), cache.keyOf("takes the processor", "", nil), compare)
		synctest.Wait()

		go func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if _, err := cache.matches(
				ctx,
				NewQueue(),
				cacheKey{},
				compare,
			); !errors.Is(
				err,
				context.DeadlineExceeded,
			) {
				t.Errorf("the impatient call got the error %v, want its timeout", err)
			}
		}()
		synctest.Wait()

		if got, err := cache.matches(t.Context(), NewQueue(), cacheKey{}, compare); !got {
			t.Errorf("the call behind it got no match and the error %v, want a match", err)
		}
	})
}

func TestGuessesInOneQueueHardlyDelayAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, flooded := newCache(), NewQueue()
		compare := func() error {
			time.Sleep(time.Second)
			return nil
		}

		var guesses sync.WaitGroup
		defer guesses.Wait()
		for i := range 1000 {
			guesses.Go(
				func() { _, _ = cache.matches(t.Context(), flooded, cache.keyOf(strconv.Itoa(i), "", nil), compare) },
			)
		}
		synctest.Wait()

		began := time.Now()
		_, err := cache.matches(t.Context(), NewQueue(), cacheKey{}, compare)
		if took := time.Since(began); err != nil || took > 2*time.Second {
			t.Errorf("the login took %s, with the error %v; want at most two comparisons of 1s", took, err)
		}
	})
}

func TestGuessesDoNotPushOutAMatch(t *testing.T) {
	cache, queue := newCache(), NewQueue()
	comparisons := 0
	logIn := func() {
		_, _ = cache.matches(t.Context(), queue, cacheKey{}, func() error {
			comparisons++
			return nil
		})
	}

	logIn()
	for i := range 2 * maxCachedPasswords {
		key := cache.keyOf("hash", "ada", []byte(strconv.Itoa(i)))
		_, _ = cache.matches(t.Context(), queue, key, func() error { return errors.New("mismatch") })
	}
	logIn()

	if comparisons != 1 {
		t.Errorf("two logins made %d comparisons, want 1", comparisons)
	}
}
