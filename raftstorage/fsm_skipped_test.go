package raftstorage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/waittest"
)

// dirWithUnappliedLog writes services, and gives back the directory with the log of all of them and a state that
// has only the first.
func dirWithUnappliedLog(t *testing.T, services int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	n := New(withTestLogger(t, Config{Dir: dir}))
	must(t, n.Open(t.Context()))
	write(t, n, service(numbered("s", 0), "http://a"))
	stop(t, n)

	before, err := os.ReadFile(filepath.Join(dir, state.FileName))
	must(t, err)
	n = New(withTestLogger(t, Config{Dir: dir}))
	must(t, n.Open(t.Context()))
	for i := 1; i < services; i++ {
		write(t, n, service(numbered("s", i), "http://a"))
	}

	stop(t, n)
	must(t, os.WriteFile(filepath.Join(dir, state.FileName), before, 0o600))
	return dir
}

// TestStoppedWhileStateFails ends a member whose state cannot be written, at the moment in which there
// is space again. Raft gives up the batch that failed, and brings the next one.
func TestStoppedWhileStateFails(t *testing.T) {
	t.Parallel()
	dir := dirWithUnappliedLog(t, 5)
	plugged := simulateFullDisk(t, dir, "dirty")
	f := openFSM(t, dir)
	ctx, end := context.WithCancel(t.Context())
	f.node.ctx, f.node.retryingLog = ctx, f.node.store.newRetryingStore(ctx.Done())
	f.node.retryingLog.RetryDelay = time.Hour
	newest := lastLogIndex(t, f)
	gaveUp := make(chan struct{})
	go func() {
		defer close(gaveUp)
		f.Apply(f.entry(t, newest-1))
	}()

	waittest.Until(t, "fail to write", func() bool { return f.node.retryingLog.CurrentFailures() != nil })
	must(t, os.Remove(plugged))
	end()
	<-gaveUp
	before := f.node.store.db.AppliedIndex()
	f.Apply(f.entry(t, newest))
	if got := f.node.store.db.AppliedIndex(); got != before {
		t.Errorf("applied %d after %d: there is a hole", got, before)
	}
}

// TestFollowerStoppedWhileStateFails is the same story with raft: what a follower misses it never
// gets again.
func TestFollowerStoppedWhileStateFails(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newCluster(t, 3)
	f := c.follower()
	c.awaitSameState()
	stop(t, c.nodes[f])
	for i := range 300 {
		write(t, c.nodes[c.awaitLeaderAmong()], service(numbered("s", i), "http://a"))
	}

	usual := c.cfgs[f].timing
	for range 6 { // raft takes one of two ways each time
		plugged := simulateFullDisk(t, c.cfgs[f].Dir, "dirty")
		slow := *usual
		slow.retryBackoff = time.Hour
		c.cfgs[f].timing = &slow
		c.open(f)

		m := c.nodes[f].store.raftNode.Load()
		c.eventually("have batches that wait", func() bool {
			waiting, err := strconv.Atoi(m.raft.Stats()["fsm_pending"])
			return err == nil && waiting > 0 && m.retryingLog.CurrentFailures() != nil
		})

		must(t, os.Remove(plugged))
		stop(t, c.nodes[f])
	}

	c.cfgs[f].timing = usual
	c.open(f)
	c.awaitSameState()
}

// openFSM is what raft applies to, without raft: a store of a directory with a member.
func openFSM(t *testing.T, dir string) *fsm {
	t.Helper()
	s := &store{
		cfg:  withTestLogger(t, Config{Dir: dir, timing: quickTiming()}).withDefaults(),
		stop: make(chan struct{}),
	}
	must(t, s.openFiles(nil))
	t.Cleanup(func() { must(t, s.close()) })
	m := &raftNode{store: s, ctx: t.Context(), retryingLog: s.newRetryingStore(s.stop)}
	m.logs = disk.NewLogCache(m.retryingLog)
	return &fsm{m}
}

// entry reads one of the log.
func (f *fsm) entry(t *testing.T, index uint64) *raft.Log {
	t.Helper()
	var l raft.Log
	must(t, f.node.logs.GetLog(index, &l))
	return &l
}

func lastLogIndex(t *testing.T, f *fsm) uint64 {
	t.Helper()
	last, err := f.node.logs.LastIndex()
	must(t, err)
	return last
}

// TestSkippedEntriesAreAppliedFromLog has raft bring the last entry of the log and none of those before.
func TestSkippedEntriesAreAppliedFromLog(t *testing.T) {
	t.Parallel()
	f := openFSM(t, dirWithUnappliedLog(t, 150))
	f.Apply(f.entry(t, lastLogIndex(t, f)))
	n := &Node{store: f.node.store}
	if got := len(resourceNames(t, n, "service")); got != 150 {
		t.Errorf("%d services", got)
	}
}

// TestNothingIsAppliedAfterMissingEntry: nothing is applied after an entry that is nowhere.
func TestNothingIsAppliedAfterMissingEntry(t *testing.T) {
	t.Parallel()
	f := openFSM(t, dirWithUnappliedLog(t, 5))
	applied := f.node.store.db.AppliedIndex()
	l := f.entry(t, lastLogIndex(t, f))
	err := f.applySkippedCommands(l.Index + 3)
	if err == nil || !strings.Contains(err.Error(), "neither in the log nor in a snapshot") {
		t.Errorf("got %v", err)
	}
	if got := f.node.store.db.AppliedIndex(); got > l.Index {
		t.Errorf("applied %d, before it was %d", got, applied)
	}
}

// TestEndingAppliesNothing: what raft brings after its member was told to end may have a gap.
func TestEndingAppliesNothing(t *testing.T) {
	t.Parallel()
	n := start(t, Config{Dir: t.TempDir()})
	m := n.store.raftNode.Load()
	must(t, n.Barrier(t.Context()))
	f, applied := &fsm{m}, n.store.db.AppliedIndex()
	m.cancel()

	cmd := state.Command{ID: [16]byte{1}, Time: time.Now(), Ops: []state.Op{service("late", "http://a")}}
	data, err := cmd.Encode()
	must(t, err)
	o, ok := f.Apply(&raft.Log{Index: applied + 10, Term: 1, Data: data}).(state.Outcome)
	if !ok {
		t.Fatal("Apply on an ending node returned no state.Outcome")
	}
	if !errors.Is(o.Err, state.ErrClosed) {
		t.Errorf("Apply on an ending node = %+v, want ErrClosed", o)
	}
	if got := n.store.db.AppliedIndex(); got != applied {
		t.Errorf("applied index of an ending node = %d, want it to stay %d", got, applied)
	}

	if _, err := f.Snapshot(); !errors.Is(err, ErrClosed) {
		t.Errorf("Snapshot on an ending node = %v, want ErrClosed", err)
	}
}
