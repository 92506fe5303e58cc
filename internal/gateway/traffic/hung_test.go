package traffic

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHungNodeDelaysOnlyTheFirstQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newCluster("a", "b", "hung")["a"]
		wantWait := func(when string, want time.Duration) {
			t.Helper()
			began := time.Now()
			missing := node.Events(t.Context(), Query{}).Missing
			if got := time.Since(began); got != want || !slices.Equal(missing, []string{"HUNG"}) {
				t.Errorf("%s took %s and lacks %v, want %s and [HUNG]", when, got, missing, want)
			}
		}

		wantWait("the first query", askTimeout)
		wantWait("the second query", hungTimeout)
		wantWait("the third query", hungTimeout)

		<-time.After(hungPeriod)
		wantWait("a later query, which a distant node must be able to serve,", askTimeout)
	})
}
