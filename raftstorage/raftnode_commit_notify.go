package raftstorage

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
)

// A follower that has forwarded a command must learn that the command is committed. In an idle cluster, raft's next
// message would take 20 to 40 ms. So the leader immediately sends a commit notice: an empty AppendEntries with the new
// commit index, like those that raft sends when idle.
//
// A notice is safe in any order with raft's own messages. The entry is committed, the follower checks that it has the
// entry, and the follower's log is not changed.

// commitNotices holds the commit notifications that have yet to be sent to followers.
type commitNotices struct {
	mu      sync.Mutex
	pending map[raft.ServerID]uint64 // commit index to send
	wake    chan struct{}
}

// add queues a notice that tells a server that index is committed.
func (n *commitNotices) add(id raft.ServerID, index uint64) {
	n.mu.Lock()
	if n.pending == nil {
		n.pending = map[raft.ServerID]uint64{}
	}
	n.pending[id] = max(n.pending[id], index)
	n.mu.Unlock()
	wake(n.wake)
}

// take removes and returns the pending commit indexes, by server. It skips the servers in busy, to which a notification
// is still being sent.
func (n *commitNotices) take(busy map[raft.ServerID]bool) map[raft.ServerID]uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := map[raft.ServerID]uint64{}
	for id, index := range n.pending {
		if !busy[id] {
			taken[id] = index
			delete(n.pending, id)
		}
	}
	return taken
}

// sendCommitNotices sends the notices queued in rn.commitNotices until ctx is done. At most one is in flight per
// follower.
func (rn *raftNode) sendCommitNotices(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()

	busy := map[raft.ServerID]bool{}
	sent := make(chan raft.ServerID)
	for {
		select {
		case <-rn.commitNotices.wake:
		case id := <-sent:
			delete(busy, id)
		case <-ctx.Done():
			return
		}

		for id, index := range rn.commitNotices.take(busy) {
			busy[id] = true
			sending.Go(func() {
				rn.sendCommitNotice(id, index)
				select {
				case sent <- id:
				case <-ctx.Done():
				}
			})
		}
	}
}

// sendCommitNotice tells a server that index is committed, if this node leads. Errors are ignored, because raft sends
// the commit index itself shortly after.
func (rn *raftNode) sendCommitNotice(id raft.ServerID, index uint64) {
	transport, ok := rn.transport.(*wire.Transport)
	server, found := findServer(rn.servers(), string(id))
	var entry raft.Log
	if !ok || !found || id == rn.store.id() || rn.logs.GetLog(index, &entry) != nil {
		return
	}

	// Terms only increase, so if the term is the same before and after the state check, this server led in that term.
	term := rn.raft.CurrentTerm()
	if rn.raft.State() != raft.Leader || rn.raft.CurrentTerm() != term {
		return
	}

	self := rn.store.id()
	request := &raft.AppendEntriesRequest{
		ProtocolVersion:   raft.ProtocolVersionMax,
		ID:                []byte(self),
		Addr:              transport.EncodePeer(self, transport.LocalAddr()),
		Term:              term,
		PrevLogEntry:      index,
		PrevLogTerm:       entry.Term,
		LeaderCommitIndex: index,
	}
	_ = transport.AppendOnce(id, server.Address, request, new(raft.AppendEntriesResponse))
}
