package wire

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatWait bounds how long one request waits for a server that cannot be reached.
const heartbeatWait = 30 * time.Second

// heartbeatWaiters lets a failed AppendEntries call wait until its server responds to a heartbeat again, so that
// replication resumes immediately. Without it, raft would back off for up to ten seconds, during which a restarted
// server would serve stale data.
type heartbeatWaiters struct {
	mu      sync.Mutex
	waiting map[raft.ServerID]chan struct{} // closed when the server responds
}

// notify wakes the calls that are waiting for a server. It is called after each successful heartbeat.
func (r *heartbeatWaiters) notify(id raft.ServerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if back := r.waiting[id]; back != nil {
		close(back)
		delete(r.waiting, id)
	}
}

// await waits for a successful heartbeat. It returns false on timeout or when done is closed.
func (r *heartbeatWaiters) await(id raft.ServerID, done <-chan struct{}) bool {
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
	bound := time.NewTimer(heartbeatWait)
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
