package wire

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// returnWait bounds how long one request waits for a server that cannot be reached.
const returnWait = 30 * time.Second

// The returns type holds back entries for an unreachable server until the server responds to a heartbeat. Raft's own
// retries back off to ten seconds, so a restarted server would serve stale data for that long despite hearing from its
// leader.
type returns struct {
	mu      sync.Mutex
	waiting map[raft.ServerID]chan struct{} // closed when the server responds
}

// heard records a successful heartbeat.
func (r *returns) heard(id raft.ServerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if back := r.waiting[id]; back != nil {
		close(back)
		delete(r.waiting, id)
	}
}

// await waits for a successful heartbeat. It returns false on timeout or when done is closed.
func (r *returns) await(id raft.ServerID, done <-chan struct{}) bool {
	r.mu.Lock()
	back := r.waiting[id]
	if back == nil {
		back = make(chan struct{})
		if r.waiting == nil {
			r.waiting = map[raft.ServerID]chan struct{}{}
		}
		r.waiting[id] = back
	}
	r.mu.Unlock()
	bound := time.NewTimer(returnWait)
	defer bound.Stop()
	select {
	case <-back:
		return true
	case <-bound.C:
	case <-done:
	}
	return false
}

// isHeartbeat reports whether a request has no entries, log position or commit index.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0 && len(args.Entries) == 0
}
