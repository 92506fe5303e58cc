package raftstorage

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func TestForwarding(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, patientCalls)
	var wg sync.WaitGroup
	for i, n := range c.nodes {
		for j := range 20 {
			wg.Go(func() {
				name := numbered("s"+strconv.Itoa(i), j)
				o, err := n.Propose(t.Context(), service(name, "http://a"))
				if err != nil {
					t.Error(err)
					return
				}

				switch {
				case len(o.Results) != 1:
					t.Errorf("Propose of %s gave the results %+v, want one", name, o.Results)
				case !o.Results[0].Created:
					t.Errorf("Propose of %s gave %+v, want it created", name, o.Results[0])
				case o.Results[0].Version != o.Index:
					t.Errorf("Propose of %s gave version %d, want its index %d", name, o.Results[0].Version, o.Index)
				case o.Results[0].Key.Name != name:
					t.Errorf("Propose gave the result for %s, want that for %s", o.Results[0].Key.Name, name)
				}

				if n.DB().AppliedIndex() < o.Index {
					t.Error("the node that was asked does not have it")
				}
			})
		}
	}

	wg.Wait()
	c.awaitSameState()
	if got := len(resourceNames(t, c.nodes[2], "service")); got != 60 {
		t.Errorf("%d services after all proposals, want 60", got)
	}
}

func TestForwardedRefusals(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, patientCalls)
	n := c.nodes[c.follower()]
	_, err := n.Propose(t.Context(), state.Delete(
		resource.Key{Kind: "service", Namespace: "default", Name: "x"}, state.Condition{},
	))
	if resource.CodeOf(err) != resource.NotFound {
		t.Fatalf("forwarded delete of a missing service = %v, want NotFound", err)
	}
	if want := "service not found: x"; err.Error() != want {
		t.Errorf("forwarded delete of a missing service says %q, want %q", err, want)
	}
	if op := new(state.OpError); !errors.As(err, &op) || op.Key.Name != "x" {
		t.Errorf("forwarded delete of a missing service = %#v, want an OpError for x", err)
	}

	route, err := state.Put(
		&resource.Route{
			Name: "r", Namespace: "default", Paths: []string{"/"}, Methods: []string{"GET"}, Service: "none",
		},
		state.Condition{},
	)
	if err != nil {
		t.Fatal(err)
	}

	_, err = n.Propose(t.Context(), route)
	if resource.CodeOf(err) != resource.ValidationFailed {
		t.Errorf("forwarded put of a route without its service = %v, want ValidationFailed", err)
	}
	if fields := resource.FieldErrors(err); len(fields) != 1 || fields[0].Field != "service" {
		t.Errorf("the refused route has the field errors %v, want one for service", fields)
	}
}

func TestLargeProposalIsForwarded(t *testing.T) {
	t.Parallel()
	c := newCluster(
		t,
		2,
		func(_ int, cfg *Config) { cfg.timing.proposeTimeout = time.Minute },
	) // the machine may be busy
	m := &resource.Module{Name: "m", Namespace: "default", Payload: make([]byte, 3<<20)}
	op, err := state.Put(m, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}
	write(t, c.nodes[c.follower()], op)
	c.awaitSameState()
}

// TestRepeatedCommandIsAppliedOnce sends every command three times, as a network that loses answers would have it.
func TestRepeatedCommandIsAppliedOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newCluster(t, 3)
	s := c.nodes[c.follower()].store
	var wg sync.WaitGroup

	for i := range 30 {
		op := service(numbered("s", i), "http://a")
		cmd := state.Command{ID: s.inFlight.nextID(s.session), Time: time.Now(), Proposer: "test", Ops: []state.Op{op}}
		data, err := cmd.Encode()
		if err != nil {
			t.Fatal(err)
		}

		indexes := make([]uint64, 3)
		for j := range indexes {
			wg.Go(func() {
				var answer commitResponse
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var last error
				if err := pollUntil(ctx, func() bool { // on a busy machine another one may lead by now
					last = s.rpc.callLeader(ctx, "propose", data, &answer)
					return last == nil
				}); err != nil {
					t.Error(last)
				}
				indexes[j] = answer.Index
			})
		}

		wg.Wait()
		if indexes[0] == 0 {
			t.Fatalf("command %d was answered with the indexes %v, want them above 0", i, indexes)
		}
		if indexes[0] != indexes[1] || indexes[1] != indexes[2] {
			t.Fatalf("command %d was answered with the indexes %v, want the same one three times", i, indexes)
		}
	}

	c.awaitSameState()
	for i, n := range c.nodes {
		if got := n.DB().Changelog().Count; got != 32 { // with namespace default, and the level
			t.Errorf("node %d has applied %d changes, want 32", i, got)
		}
	}
}

func TestNoLeader(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newCluster(t, 3)
	f := c.follower()

	for i, n := range c.nodes {
		if i != f {
			stop(t, n)
		}
	}

	var err error
	c.eventually("say that nobody leads", func() bool { // it may have been elected by the others just before
		_, err = c.nodes[f].Propose(t.Context(), service("s", "http://a"))
		return resource.CodeOf(err) != resource.OutcomeUnknown
	})
	if resource.CodeOf(err) != resource.NoLeader {
		t.Errorf("Propose on the last of three nodes = %v, want NoLeader", err)
	}
	if err := c.nodes[f].Barrier(t.Context()); resource.CodeOf(err) != resource.NoLeader {
		t.Errorf("Barrier on the last of three nodes = %v, want NoLeader", err)
	}

	if names := resourceNames(t, c.nodes[f], "namespace"); len(names) != 1 {
		t.Errorf("namespaces read without a leader = %v, want one", names)
	}
}

// TestUnknownOutcome cuts the leader off when it has a command that nobody else has.
func TestUnknownOutcome(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	l := c.awaitLeaderAmong()
	c.isolate(l, true)
	_, err := c.nodes[l].Propose(t.Context(), service("lost", "http://a"))
	if resource.CodeOf(err) != resource.OutcomeUnknown {
		t.Errorf("Propose on an isolated leader = %v, want OutcomeUnknown", err)
	}

	other := (l + 1) % 3
	write(t, c.nodes[other], service("s", "http://a"))
	c.isolate(l, false)
	c.awaitCaughtUp(l)
	c.awaitSameState()
	if got := resourceNames(t, c.nodes[l], "service"); len(got) != 1 || got[0] != "s" {
		t.Errorf("services of the reconnected leader = %v, want only s", got)
	}
}

func TestBarrierOnFollowers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, patientCalls)
	l, f := c.awaitLeaderAmong(), c.follower()
	for i := range 30 {
		o := write(t, c.nodes[l], service("s", "http://a"+strconv.Itoa(i)))
		if err := c.nodes[f].Barrier(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := c.nodes[f].DB().AppliedIndex(); got < o.Index {
			t.Fatalf("behind the barrier: %d of %d", got, o.Index)
		}
	}
}

func TestClusterRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, func(_ int, cfg *Config) { cfg.timing.catchUpTimeout = time.Hour }) // nobody waits for it
	write(t, c.nodes[0], service("s0", "http://a"))
	for i := range c.nodes { // one after the other
		stop(t, c.nodes[i])
		write(t, c.nodes[(i+1)%3], service(numbered("while", i), "http://a"))
		c.open(i)
		c.awaitCaughtUp(i)
	}

	c.awaitSameState()
	for _, n := range c.nodes { // all at once
		stop(t, n)
	}
	for i := range c.nodes {
		c.open(i)
		if got := len(resourceNames(t, c.nodes[i], "service")); got != 4 {
			t.Errorf("node %d serves %d services", i, got)
		}
	}

	write(t, c.nodes[0], service("after", "http://a"))
	c.awaitSameState()
}

// TestStepDown gives leadership away under writes, and none of them fails.
func TestStepDown(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, patientCalls)
	l := c.awaitLeaderAmong()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var mu sync.Mutex
	var longest time.Duration

	for i := range 20 {
		wg.Go(func() {
			for j := 0; ctx.Err() == nil; j++ {
				began := time.Now()
				_, err := c.nodes[(l+1)%3].Propose(
					context.Background(), service(numbered("s", i), "http://a"+strconv.Itoa(j)),
				)
				if err != nil {
					t.Errorf("Propose while the leader steps down = %v, want no error", err)
				}
				mu.Lock()
				longest = max(longest, time.Since(began))
				mu.Unlock()
			}
		})
	}

	c.eventually("write", func() bool { return c.nodes[l].DB().Changelog().Count > 200 })
	// An attempt times out on a busy machine.
	c.eventually("step down", func() bool { return c.nodes[l].StepDown(t.Context()) == nil })
	stop(t, c.nodes[l])
	c.nodes[l] = New(Config{Dir: t.TempDir()})
	other := c.awaitLeaderAmong()
	count := c.nodes[other].DB().Changelog().Count
	c.eventually("write", func() bool { return c.nodes[other].DB().Changelog().Count > count+200 })
	cancel()
	wg.Wait()
	t.Logf("longest write: %v", longest)
}
