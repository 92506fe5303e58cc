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
func (w *heartbeatWaiters) notify(id raft.ServerID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if responded := w.waiting[id]; responded != nil {
		close(responded)
		delete(w.waiting, id)
	}
}

// await waits for a successful heartbeat to the server id. It returns false after heartbeatWait, or when done is
// closed.
func (w *heartbeatWaiters) await(id raft.ServerID, done <-chan struct{}) bool {
	w.mu.Lock()
	responded := w.waiting[id]
	if responded == nil {
		responded = make(chan struct{})
		if w.waiting == nil {
			w.waiting = map[raft.ServerID]chan struct{}{}
		}
		w.waiting[id] = responded
	}
	w.mu.Unlock()

	timeout := time.NewTimer(heartbeatWait)
	defer timeout.Stop()
	select {
	case <-responded:
		return true
	case <-timeout.C:
	case <-done:
	}
	return false
}

// isHeartbeat reports whether a request has no entries, log position or commit index.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0 && len(args.Entries) == 0
}
