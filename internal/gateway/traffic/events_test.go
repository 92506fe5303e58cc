package traffic

import (
	"slices"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// A job that fails on one node recovers when it succeeds on another.
func TestJobMovesBetweenNodes(t *testing.T) {
	nodes, began, q := newCluster("a", "b", "old"), time.Now(), Query{Limit: 10}
	run := event.Run{Namespace: "shop", Module: "rates", Time: began, Error: "no feed"}
	nodes["a"].Recorder.Events.RecordRun(run, time.Time{}, false)
	got := nodes["b"].Events(t.Context(), q)
	if len(got.Failing) != 1 || got.Failing[0].Node != "A" {
		t.Errorf("failing jobs after the failure = %+v, want one on node A", got.Failing)
	}
	if !slices.Equal(got.Missing, []string{"OLD"}) {
		t.Errorf("nodes missing from the events = %v, want [OLD]", got.Missing)
	}

	run.Time, run.Error = began.Add(time.Second), ""
	nodes["b"].Recorder.Events.RecordRun(run, began, true)
	got = nodes["a"].Events(t.Context(), q)
	if len(got.Failing) != 0 {
		t.Errorf("failing jobs after the success = %+v, want none", got.Failing)
	}
	if len(got.Events) != 2 || got.Events[0].Type != event.Recovered {
		t.Errorf("events after the success = %+v, want two, the recovery first", got.Events)
	}
	if runs := nodes["a"].Runs(t.Context(), q).Runs; len(runs) != 2 || runs[0].Node != "B" {
		t.Errorf("Runs = %+v, want two, that of node B first", runs)
	}
}
