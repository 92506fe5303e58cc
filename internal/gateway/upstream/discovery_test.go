package upstream

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestIntervalCountsFromStartOfLookup(t *testing.T) {
	for _, tt := range []struct {
		took   time.Duration
		failed bool
		want   time.Duration // between the starts of two lookups
	}{
		{took: 0, want: lookupInterval},
		{took: 3 * time.Second, want: lookupInterval},
		{took: lookupTimeout, want: lookupTimeout},
		{took: 0, failed: true, want: minLookupInterval},
		{took: lookupTimeout, failed: true, want: lookupTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &lookup{wake: make(chan struct{}, 1)}
			began := time.Now()
			time.Sleep(tt.took)
			if tt.failed {
				l.refreshSoon()
			}

			l.sleep(t.Context(), began)
			if got := time.Since(began); got != tt.want {
				t.Errorf("%+v: the next lookup began after %s", tt, got)
			}
		})
	}
}
