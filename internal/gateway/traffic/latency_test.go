package traffic

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

func TestPercentilesAreWithinTenPercent(t *testing.T) {
	random := seedtest.Rand(1, 0)
	for range 500 {
		var m Meter
		least, spread := math.Pow(10, 3+8*random.Float64()), float64(random.IntN(3))
		all := make([]time.Duration, 1+random.IntN(200))
		for i := range all {
			all[i] = time.Duration(least * math.Pow(10, spread*random.Float64()))
			m.add(200, bucketOf(all[i]), 1)
		}

		slices.Sort(all)
		var c Counts
		m.drainTo(&c)
		for _, q := range []float64{.5, .95, .99} {
			if got, want := c.quantile(q), all[int(math.Ceil(q*float64(len(all))))-1]; (got - want).Abs() > want/10 {
				t.Fatalf("quantile %v: %s, want %s", q, got, want)
			}
		}
	}
}

func TestCoarseCountsSurviveConversion(t *testing.T) {
	random := seedtest.Rand(1, 0)
	for range 200 {
		var c coarseCounts
		for i := range c {
			c[i] = random.Uint64N(1 << random.IntN(40))
		}
		if fine := c.toFine(); fine.toCoarse() != c {
			t.Fatalf("%v became %v", c, fine.toCoarse())
		}
	}
}
