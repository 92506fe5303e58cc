package telemetry

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestDurations(t *testing.T) {
	var d Durations
	for _, took := range []time.Duration{0, DurationBounds[0], DurationBounds[0] + 1, 3 * time.Millisecond, time.Hour} {
		d.Observe(took)
	}

	atMost, count, sum := d.Read()
	var want [len(DurationBounds)]uint64
	for i, bound := range DurationBounds {
		switch {
		case bound == DurationBounds[0]:
			want[i] = 2
		case bound < 3*time.Millisecond:
			want[i] = 3
		default:
			want[i] = 4
		}
	}

	if diff := cmp.Diff(want, atMost); diff != "" {
		t.Errorf("buckets (-want +got):\n%s", diff)
	}
	if wantSum := time.Hour + 3*time.Millisecond + 2*DurationBounds[0] + 1; count != 5 || sum != wantSum {
		t.Errorf("%d of %s, want 5 of %s", count, sum, wantSum)
	}
}
