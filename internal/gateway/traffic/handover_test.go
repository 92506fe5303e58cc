package traffic

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

func TestHandOverChangesNoReport(t *testing.T) {
	for _, coarse := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			nodes, start := newCluster("a", "b"), time.Now()
			stays, leaves := nodes["a"].Recorder, nodes["b"].Recorder
			nodes[coarse].Recorder.detailHistory.budget = 2000
			a, b, own := routeCounter("r"), routeCounter("r"), routeCounter("own")

			for range 180 {
				a.count(stays, 200, 0, 1)
				own.count(leaves, 404, 0, 2)
				b.count(leaves, 500, 0, 3)
				<-time.After(tick * time.Second)
				stays.Tick(time.Now())
				leaves.Tick(time.Now())
			}

			leaves.RecordFailure(&tail.Event{Time: start, Status: 500})
			stays.mergeKeyUses([]keyTime{{1, 20}, {2, 10}})
			leaves.mergeKeyUses([]keyTime{{1, 10}, {2, 20}})
			q := Query{From: start, To: time.Now(), Limit: 10, Kind: Route}
			rows, failures := nodes["a"].Ranking(t.Context(), q).Rows, nodes["a"].Failures(t.Context(), q).Events
			if len(rows) != 2 || len(failures) != 1 {
				t.Fatalf("before the handover: rows %v and failures %v, want 2 rows and 1 failure", rows, failures)
			}

			want := []any{rows, failures, nodes["a"].Series(t.Context(), q).Total, []int64{20, 20}}

			path := filepath.Join(t.TempDir(), "statistics")
			_, err := (&fileSaver{recorder: leaves, path: path}).write()
			err = errors.Join(err, leaves.HandOver("b", "B", path, stays.TakeOver))
			nodes["b"].Recorder = NewRecorder() // the node returns with its file
			if err := errors.Join(err, (&fileSaver{recorder: nodes["b"].Recorder, path: path}).read()); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, []any{
				nodes["a"].Ranking(t.Context(), q).Rows, nodes["a"].Failures(t.Context(), q).Events,
				nodes["a"].Series(t.Context(), q).Total, stays.keys.lastUses([]uint64{1, 2}),
			}); diff != "" {
				t.Errorf("reports after the handover, with coarse steps on node %s (-want +got):\n%s", coarse, diff)
			}
		})
	}
}
