package gateway

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

func routeChange(name, path string) change.Change {
	return change.Change{
		Object: &resource.Route{
			Name: name, Namespace: "default", Service: "s", Paths: []string{path}, Methods: []string{"GET"},
		},
	}
}

// The table of a candidate has all that is live, as the same objects, but for what the candidate changes.
func TestCandidateTableSharesUnchangedRoutes(t *testing.T) {
	g, w := newFollowingGateway(t, 3)
	if len(g.Table().Candidates()) > 0 {
		t.Fatal("a new gateway has a candidate, want none")
	}

	c := &candidate.Record{Mode: candidate.Canary}
	if _, err := w.StartCandidate(
		t.Context(), c, routeChange("r1", "/changed"), routeChange("new", "/new"),
	); err != nil {
		t.Fatal(err)
	}
	plans := func(name string) (live, tried *Route) {
		t.Helper()
		table := g.Table()
		if !table.Candidate(c.ID).GetsRequests() {
			t.Fatalf("the candidate is not tried: %+v", table.Candidate(c.ID))
		}
		return table.Namespaces["default"].Routes[name], table.Candidate(c.ID).table.Namespaces["default"].Routes[name]
	}

	if _, err := w.Apply(t.Context(), routeChange("r2", "/later")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"r0", "r2"} {
		if live, tried := plans(name); live != tried || live == nil {
			t.Errorf("unchanged route %s is %p live and %p in the candidate, want one shared object", name, live, tried)
		}
	}

	live, tried := plans("r1")
	if live == tried {
		t.Error("the candidate shares the changed route r1 with the live table, want its own")
	}
	if got := live.Resource.Paths[0]; got != "/r1" {
		t.Errorf("live path of r1 = %q, want /r1", got)
	}
	if got := tried.Resource.Paths[0]; got != "/changed" {
		t.Errorf("the candidate's path of r1 = %q, want /changed", got)
	}

	if live, tried := plans("new"); live != nil || tried == nil {
		t.Errorf("the new route is %p live and %p in the candidate, want it only in the candidate", live, tried)
	}

	core, logs := observer.New(zap.WarnLevel)
	g.Configure(Options{Logger: zap.New(core)})
	for _, path := range []string{"/other", "/another"} {
		if _, err := w.Apply(t.Context(), routeChange("r1", path)); err != nil {
			t.Fatal(err)
		}
	}
	if logs.Len() != 1 {
		t.Errorf("two live changes of r1 logged %d warnings, want 1: %v", logs.Len(), logs.All())
	}

	trial := g.Table().Candidate(c.ID)
	if trial.GetsRequests() {
		t.Errorf("the candidate gets requests after a live change of r1, want it stopped: %+v", trial)
	}
	if trial.TableError == nil || !strings.Contains(trial.TableError.Error(), "r1 has changed") {
		t.Errorf("the candidate's error = %v, want it to say that r1 has changed", trial.TableError)
	}

	restarted := newGateway()
	_, err := restarted.CompileStored(w.Store.DB())
	if err != nil ||
		restarted.Table().Candidate(c.ID).TableError == nil {
		t.Errorf("after a restart: %+v, %v; want only the candidate to fail", restarted.Table().Candidate(c.ID), err)
	}
	if _, err := w.EndCandidate(t.Context(), c.ID); err != nil {
		t.Fatal(err)
	}
	if g.Table().Candidate(c.ID) != nil {
		t.Error("the table has the candidate after EndCandidate, want it removed")
	}
}

// A rehearsal ends by itself, without a change.
func TestRehearsalEndsByItself(t *testing.T) {
	g, w := newFollowingGateway(t, 1)
	c := &candidate.Record{Mode: candidate.Rehearsal, Ends: time.Now().Add(20 * time.Millisecond)}
	if _, err := w.StartCandidate(t.Context(), c, routeChange("r0", "/changed")); err != nil {
		t.Fatal(err)
	}

	for {
		g.liveProgress.mu.Lock()
		changed := g.liveProgress.changed
		g.liveProgress.mu.Unlock()
		if trial := g.Table().Candidate(c.ID); trial != nil && !trial.GetsRequests() {
			return
		}
		<-changed
	}
}

// A candidate that has lost a resource does not resume when that comes back.
func TestBrokenCandidateStaysBroken(t *testing.T) {
	g, w := newFollowingGateway(t, 1)
	service, route := &resource.Service{
		Name: "new", Namespace: "default", URLs: []string{"http://a"},
	}, routeChange("r0", "/r0")

	route.Object.(*resource.Route).Service = service.Name
	if _, err := w.Apply(t.Context(), change.Change{Object: service}); err != nil {
		t.Fatal(err)
	}
	c := &candidate.Record{Mode: candidate.Canary}
	if _, err := w.StartCandidate(t.Context(), c, route); err != nil {
		t.Fatal(err)
	}

	for _, one := range []change.Change{{Key: service.Key()}, {Object: service}} {
		if _, err := w.Apply(t.Context(), one); err != nil {
			t.Fatal(err)
		}
		if got := g.Table().Candidate(c.ID); got.GetsRequests() || !got.IsBroken {
			t.Errorf("after %+v: %+v", one, got)
		}
	}
}
