package raftstorage

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// slowTerms is a disk on which the next new term takes as long as the test wants, once it is armed.
type slowTerms struct {
	raft.LogStore
	raft.StableStore
	armed       atomic.Bool
	begun, goOn chan struct{}
}

func (d *slowTerms) between(logs raft.LogStore, stable raft.StableStore) (raft.LogStore, raft.StableStore) {
	d.LogStore, d.StableStore = logs, stable
	return d, d
}

func (d *slowTerms) SetUint64(key []byte, v uint64) error {
	if bytes.Equal(key, currentTermKey) && d.armed.CompareAndSwap(true, false) {
		close(d.begun)
		<-d.goOn
	}
	return d.StableStore.SetUint64(key, v)
}

// A server that is given the leadership, and hears from the old leader before it has begun its own term,
// does not take that for its leader for ever.
func TestCandidateHasNoLeader(t *testing.T) {
	t.Parallel()
	disks := make([]*slowTerms, 3)
	c := newCluster(t, 3, func(i int, cfg *Config) {
		disks[i] = &slowTerms{begun: make(chan struct{}), goOn: make(chan struct{})}
		cfg.injectFaults = disks[i].between
	})

	l, f := c.awaitLeaderAmong(), c.follower()
	id, address := c.nodes[f].Status().ID, c.address(f)
	disks[f].armed.Store(true)

	// raft gives up if the server lags, and may have another leader then
	c.eventually("be given the leadership", func() bool {
		l = c.awaitLeaderAmong()
		over := make(chan struct{})
		given := c.raft(l).LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(address))
		go func() {
			defer close(over)
			_ = given.Error() // it is not given, or was: the other server can vote
		}()

		select {
		case <-disks[f].begun:
			return true
		case <-over:
			return false
		}
	})

	before := c.cuts.messages(l, address)
	c.eventually("hear from the old leader", func() bool { return c.cuts.messages(l, address) > before+4 })
	c.isolate(f, true)
	close(disks[f].goOn)
	c.eventually("know no leader", func() bool { return c.nodes[f].Status().Leader == "" && !c.nodes[f].Follows() })
	c.isolate(f, false)
	c.awaitLeaderAmong()
	c.awaitCaughtUp(f)
}
