package raftstorage

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// slowLink is a proxy in front of a port that lets bytes through at a certain rate.
func slowLink(t *testing.T, to string, bytesPerSecond int) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var wg sync.WaitGroup
	var mu sync.Mutex
	var open []net.Conn
	t.Cleanup(func() {
		l.Close()
		mu.Lock()
		for _, c := range open {
			c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})

	copySlowly := func(dst, src net.Conn) {
		defer dst.Close()
		buf := make([]byte, 32<<10)
		for {
			n, err := src.Read(buf)
			if n > 0 {
				time.Sleep(time.Duration(n) * time.Second / time.Duration(bytesPerSecond)) // this is what it is for
				if _, err := dst.Write(buf[:n]); err != nil {
					return
				}
			}
			if err != nil {
				return
			}
		}
	}

	wg.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}

			out, err := net.Dial("tcp", to)
			if err != nil {
				in.Close()
				continue
			}

			mu.Lock()
			open = append(open, in, out)
			mu.Unlock()
			wg.Go(func() { copySlowly(out, in) })
			wg.Go(func() { copySlowly(in, out) })
		}
	})

	return l.Addr().String()
}

// TestSlowLink lets a new member catch up over a link that needs longer for what raft would send at
// once than raft waits for an answer.
func TestSlowLink(t *testing.T) {
	mark.Bulky(t)
	mark.Faults(t)
	takesLong(t)
	t.Parallel()
	c := newCluster(t, 1)

	for i := range 100 {
		m := &resource.Module{
			Name: numbered("m", i), Namespace: "default", Payload: []byte(strings.Repeat("x", 700<<10)),
		}
		op, err := state.Put(m, state.Condition{})
		must(t, err)
		write(t, c.nodes[0], op)
	}

	i := c.add()
	st := c.nodes[i].Status()
	link := slowLink(t, st.Address, 8<<20)
	c.retryOnLeader(func(r *raft.Raft) error {
		return r.AddNonvoter(raft.ServerID(st.ID), raft.ServerAddress(link), 0, time.Second).Error()
	})

	began := time.Now()
	for c.nodes[i].DB().AppliedIndex() < c.nodes[0].DB().AppliedIndex() {
		time.Sleep(10 * time.Millisecond) // it is a matter of time
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("at %d of %d", c.nodes[i].DB().AppliedIndex(), c.nodes[0].DB().AppliedIndex())
		}
	}

	t.Logf("caught up in %v", time.Since(began))
	c.awaitSameState()
}

// TestMemberCatchesUpFromSnapshot lets a member catch up that needs a snapshot, and restarts it.
func TestMemberCatchesUpFromSnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	l := c.awaitLeaderAmong()
	f := c.follower()
	stop(t, c.nodes[f])
	for i := range 50 {
		write(t, c.nodes[l], service(numbered("s", i), "http://a"))
	}

	for i := range c.nodes { // whoever leads then
		if i != f {
			c.awaitCaughtUp(i)
			settings := c.raft(i).ReloadableConfig()
			settings.TrailingLogs = 1
			must(t, c.raft(i).ReloadConfig(settings))
			must(t, c.nodes[i].Snapshot())
		}
	}

	c.open(f)
	c.awaitSameState()
	c.eventually("have the snapshot", func() bool {
		st := c.nodes[f].Status()
		return st.SnapshotIndex >= 50 && st.ClusterID == c.nodes[l].Status().ClusterID
	})

	stop(t, c.nodes[f])
	c.open(f)
	write(t, c.nodes[f], service("after", "http://a"))
	c.awaitSameState()
}

// TestDivergedFollowerIsDetected changes the state of a follower behind everybody's back.
func TestDivergedFollowerIsDetected(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, joining)
	f := c.follower()
	write(t, c.nodes[f], service("s", "http://a"))
	c.awaitSameState()

	// Another entry at the same index as the next one of the log.
	s := c.nodes[f].store
	op := service("wrong", "http://a")
	cmd := state.Command{ID: s.inFlight.nextID(s.session), Time: time.Now(), Ops: []state.Op{op}}
	data, err := cmd.Encode()
	must(t, err)
	if o := s.db.Apply([]state.Entry{
		{Index: s.db.AppliedIndex() + 1, Term: s.db.AppliedTerm(), Data: data},
	}); o[0].Err != nil {
		t.Fatal(o[0].Err)
	}

	write(t, c.nodes[c.awaitLeaderAmong()], service("right", "http://a"))
	c.awaitSameState()
	if got := resourceNames(t, c.nodes[f], "service"); len(got) != 2 || got[0] != "right" {
		t.Errorf("services %v", got)
	}

	c.eventually("be well again", func() bool { return c.nodes[f].Status().Diverged == "" })
}

// TestOtherClusterCannotTakeOver has a member of another cluster with the same secret try to take over.
func TestOtherClusterCannotTakeOver(t *testing.T) {
	t.Parallel()
	a := newCluster(t, 2)
	b := &cluster{t: t, secret: a.secret, cuts: &cuts{}}
	b.add()
	st := a.nodes[1].Status()
	b.retryOnLeader(func(r *raft.Raft) error {
		return r.AddNonvoter(raft.ServerID(st.ID), raft.ServerAddress(st.Address), 0, time.Second).Error()
	})

	for i := range 20 {
		write(t, b.nodes[0], service(numbered("b", i), "http://a"))
		write(t, a.nodes[0], service(numbered("a", i), "http://a"))
	}
	a.awaitSameState()
	if got := resourceNames(t, a.nodes[1], "service"); len(got) != 20 ||
		a.nodes[1].Status().ClusterID == b.nodes[0].Status().ClusterID {
		t.Errorf("%d services, status %+v", len(got), a.nodes[1].Status())
	}

	err := b.nodes[0].store.rpc.callPeer(t.Context(), st.Address, "barrier", nil, nil)
	if resource.CodeOf(err) != resource.Conflict || !strings.Contains(err.Error(), b.nodes[0].Status().ClusterID) {
		t.Errorf("a call from the other cluster: got %v, want a conflict that names that cluster's ID", err)
	}
}

// TestStrayCommitNoticesAreHarmless tells followers what is agreed on at wrong times, and from servers that do not
// lead.
func TestStrayCommitNoticesAreHarmless(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	l := c.awaitLeaderAmong()
	for i := range 20 {
		o := write(t, c.nodes[l], service(numbered("s", i), "http://a"))
		for j, n := range c.nodes {
			m := c.nodes[l].store.raftNode.Load()
			for _, index := range []uint64{0, 1, o.Index - 1, o.Index, o.Index + 1, o.Index + 100} {
				m.sendCommitNotice(n.store.id(), index)
				c.nodes[(l+1)%3].store.raftNode.Load().sendCommitNotice(n.store.id(), index)
			}
			if j != l {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				if err := n.DB().Wait(ctx, o.Index); err != nil {
					t.Error(err)
				}
				cancel()
			}
		}
	}

	c.awaitSameState()
	write(t, c.nodes[l], service("after", "http://a"))
}
