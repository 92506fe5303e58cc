package traffic

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// member is a node of a cluster in memory. The node "old" rejects queries, and "hung" never responds.
type member struct {
	Node
	*Reporter
	id        string
	all       map[string]*member
	unhealthy []Upstream
}

func newCluster(ids ...string) map[string]*member {
	all := map[string]*member{}
	for _, id := range ids {
		m := &member{id: id, all: all}
		m.Reporter, all[id] = &Reporter{Recorder: NewRecorder(), Cluster: m, Node: m}, m
	}
	return all
}

func (m *member) Self() string { return m.id }

func (m *member) Others() []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.all)), func(id string) bool { return id == m.id })
}

func (*member) NameOf(id string) string { return strings.ToUpper(id) }

func (m *member) Ask(ctx context.Context, id string, request []byte) ([]byte, error) {
	switch id {
	case "old":
		return nil, errors.ErrUnsupported
	case "hung":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return m.all[id].Respond(request)
}

func (*member) Keys(context.Context, *Query) ([]KeyUse, error) { return nil, nil }

func (m *member) UnhealthyUpstreams(func(string) bool) iter.Seq[Upstream] {
	return slices.Values(m.unhealthy)
}

func TestSeriesOfNodesWithDifferentSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, start := newCluster("a", "b", "old", "hung"), time.Now()
		nodes["b"].Recorder.detailHistory.budget = 2000
		a, b := routeCounter("r"), routeCounter("r")
		for range 180 {
			a.count(nodes["a"].Recorder, 200, 0, 1)
			b.count(nodes["b"].Recorder, 500, 0, 1)
			<-time.After(tick * time.Second)
			nodes["a"].Recorder.Tick(time.Now())
			nodes["b"].Recorder.Tick(time.Now())
		}

		began := time.Now()
		got := nodes["a"].Series(t.Context(), Query{Route: "r", From: start.Add(90 * time.Second), To: began})
		perStep := uint64(got.Step / (tick * time.Second))
		if perStep == 1 {
			t.Errorf("step of the merged series = %s, want the coarser one of node b", got.Step)
		}
		if !slices.Equal(got.Missing, []string{"HUNG", "OLD"}) {
			t.Errorf("nodes missing from the series = %v, want [HUNG OLD]", got.Missing)
		}
		if took := time.Since(began); took > askTimeout {
			t.Errorf("Series with a hung node took %s, want at most %s", took, askTimeout)
		}

		for _, p := range got.Points[:len(got.Points)-1] {
			if p.Status.Successful != perStep || p.Status.ServerError != perStep {
				t.Errorf("want %d of each node: %+v", perStep, p)
			}
		}
	})
}

// A route that fails on one node has all its requests, although it is last on another.
func TestRankingIsExact(t *testing.T) {
	nodes := newCluster("a", "b")
	routeCounter("r").count(nodes["a"].Recorder, 500, 0, 5)
	routeCounter("r").count(nodes["b"].Recorder, 200, 0, 1)
	for i := range MaxRows {
		routeCounter(fmt.Sprint(i)).count(nodes["b"].Recorder, 404, 0, 1)
	}
	got := nodes["a"].Ranking(t.Context(), Query{Kind: Route, To: time.Now().Add(time.Hour), Limit: 2}).Rows
	if len(got) != 2 {
		t.Fatalf("Ranking with a limit of 2 = %+v, want 2 rows", got)
	}
	if got[0].Name != "r" || got[0].Requests != 6 {
		t.Errorf("first row = %+v, want route r with the 6 requests of both nodes", got[0])
	}
	if got[1].Name != "0" {
		t.Errorf("second row = %+v, want route 0", got[1])
	}
}

func TestFailuresOfNodes(t *testing.T) {
	nodes := newCluster("a", "b")
	for i, id := range []string{"a", "b", "b", "a", "b", "a"} {
		nodes[id].Recorder.RecordFailure(
			&tail.Event{Time: unixTime(epoch), Took: time.Duration(i) * time.Second, Status: 500 + i},
		)
	}
	got := nodes["a"].Failures(t.Context(), Query{From: unixTime(epoch + 1), To: unixTime(epoch + 5), Limit: 2})
	if len(got.Events) != 2 {
		t.Fatalf("Failures with a limit of 2 = %+v, want 2 events", got)
	}
	if e := got.Events[0]; e.Status != 504 || e.Node != "b" {
		t.Errorf("first failure = %+v, want the 504 of node b", e)
	}
	if e := got.Events[1]; e.Status != 503 || e.Node != "a" {
		t.Errorf("second failure = %+v, want the 503 of node a", e)
	}
	if got.More != 2 {
		t.Errorf("Failures reports %d more beyond the limit, want 2", got.More)
	}
}

func TestFailureByRequestID(t *testing.T) {
	nodes := newCluster("a", "b")
	for _, id := range []string{"wanted", "other"} {
		nodes["b"].Recorder.RecordFailure(&tail.Event{ID: id, Status: 500})
	}

	got := nodes["a"].Failures(t.Context(), Query{RequestID: "wanted", Limit: 1})
	if len(got.Events) != 1 || got.Events[0].ID != "wanted" || got.More != 0 {
		t.Errorf("Failures by ID = %+v, want only the wanted request", got)
	}
}

func TestUpstreamsOfNodes(t *testing.T) {
	nodes := newCluster("a", "b")
	nodes["a"].unhealthy = []Upstream{{Address: "x", Since: unixTime(2), Healthy: 1, Total: 2}}
	nodes["b"].unhealthy = []Upstream{{Address: "y", Total: 2}, {Address: "x", Since: unixTime(1), Total: 2}}
	want := []Upstream{
		{Address: "x", Since: unixTime(1), Total: 2, Nodes: []string{"A", "B"}},
		{Address: "y", Total: 2, Nodes: []string{"B"}},
	}
	if diff := cmp.Diff(want, nodes["a"].Upstreams(t.Context(), Query{}).Upstreams); diff != "" {
		t.Errorf("unhealthy upstreams of both nodes (-want +got):\n%s", diff)
	}
}

func TestFullestQuotasComeFirst(t *testing.T) {
	var q Quotas
	for _, use := range [][2]int{{900, 1000}, {12, 10}, {8, 10}, {100, 100}} {
		q.Quotas = append(q.Quotas, Quota{Used: int64(use[0]), Limit: use[1]})
	}
	q.Truncate(3)
	q.Truncate(2)

	if len(q.Quotas) != 2 {
		t.Fatalf("after Truncate(2): %+v, want 2 quotas", q)
	}
	if q.Quotas[0].Used != 12 || q.Quotas[1].Used != 100 {
		t.Errorf("Truncate kept %+v, want 12 of 10, then 100 of 100", q.Quotas)
	}
	if q.More != 2 {
		t.Errorf("truncating twice counted %d omitted quotas, want 2", q.More)
	}
}
