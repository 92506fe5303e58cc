package raftstorage

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestAbandonedFuturesEnd(t *testing.T) {
	t.Parallel()
	m := start(t, Config{Dir: t.TempDir(), timing: quickTiming()}).store.raftNode.Load()
	must(t, m.raft.Shutdown().Error())
	for range 32 { // a stopped raft chooses at random between rejecting a future and queuing it
		for _, future := range []raft.Future{m.raft.VerifyLeader(), m.raft.LeadershipTransfer(), m.raft.Barrier(0)} {
			m.wg.Go(func() { // like the leader's loops, which end waits for
				if err := m.awaitFuture(future); !errors.Is(err, raft.ErrRaftShutdown) {
					t.Errorf("%T: got %v, want %v", future, err, raft.ErrRaftShutdown)
				}
			})
		}
	}

	must(t, m.shutdown())
}
