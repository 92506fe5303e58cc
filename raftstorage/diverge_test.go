package raftstorage

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// TestMissedLastChangeIsDetected has a follower miss the last change there is, after which nothing happens.
func TestMissedLastChangeIsDetected(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, joining)
	f := c.follower()
	c.awaitSameState()
	s := c.nodes[f].store
	if o := s.db.Apply([]state.Entry{
		{Index: s.db.AppliedIndex() + 1, Term: s.db.AppliedTerm(), NoOp: true},
	}); o[0].Err != nil {
		t.Fatal(o[0].Err)
	}

	write(t, c.nodes[c.awaitLeaderAmong()], service("missed", "http://a"))
	c.awaitSameState()
	c.eventually("be well again", func() bool { return c.nodes[f].Status().Diverged == "" })
}

// TestStateIsComparedSoonAfterStart: a state is compared soon after a start, also if nothing changes any more.
func TestStateIsComparedSoonAfterStart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, joining)
	f := c.follower()
	write(t, c.nodes[f], service("s", "http://a"))
	c.awaitSameState()

	s := c.nodes[f].store
	data, err := (&state.Command{Time: time.Now(), Ops: []state.Op{service("wrong", "http://a")}}).Encode()
	must(t, err)
	s.db.Apply([]state.Entry{{Index: s.db.AppliedIndex() + 1, Term: s.db.AppliedTerm(), Data: data}})
	write(t, c.nodes[c.awaitLeaderAmong()], service("right", "http://a"))
	stop(t, c.nodes[f])
	c.open(f)
	c.awaitSameState()
}

// TestCompareStates: a leader tells what it knows, and says if it does not.
func TestCompareStates(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := New(withTestLogger(t, Config{Dir: dir}))
	must(t, n.Open(t.Context()))
	before, old := n.store.db.AppliedHash()
	write(t, n, service("s", "http://a"))

	index, hash := n.store.db.AppliedHash()
	stop(t, n)
	n = start(t, Config{Dir: dir}) // it remembers what its state is, not what it was
	must(t, n.Barrier(t.Context()))
	for what, test := range map[string]struct {
		index             uint64
		hash              string
		diverged, unknown bool
	}{
		"the same":              {index, hash, false, false},
		"one change behind":     {index, old, true, false},
		"another state":         {index, "0123", true, false},
		"before what it knows":  {before, old, false, true},
		"after what it applied": {index + 1000, hash, false, true},
	} {
		compared, diverged := compareStates(n.store.db, test.index, test.hash)
		if (diverged != "") != test.diverged {
			t.Errorf("%s: compareStates reports the difference %q, want one: %t", what, diverged, test.diverged)
		}
		if compared == test.unknown {
			t.Errorf("%s: compareStates could compare: %t, want %t", what, compared, !test.unknown)
		}
	}
}
