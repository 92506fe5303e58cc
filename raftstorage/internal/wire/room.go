package wire

import (
	"errors"
	"os"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// Bounds of the entries in one request, in bytes; raft itself only counts them.
const (
	maxAppendBytes = 4 << 20
	// minAppendBytes gets through within raftTimeout at 250 kbit/s. One entry is hardly larger.
	minAppendBytes = 256 << 10
)

// rooms tracks the request size limit per server. On a slow link a full-size request would time out on every retry.
type rooms struct {
	mu    sync.Mutex
	bytes map[raft.ServerID]int // less than maxAppendBytes
}

// of returns the limit for a server.
func (r *rooms) of(id raft.ServerID) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n, ok := r.bytes[id]; ok {
		return n
	}
	return maxAppendBytes
}

// learn halves the bound when a request took too long, and doubles it when one that filled it arrived.
func (r *rooms) learn(id raft.ServerID, sent int, err error) {
	slow := sent > 0 && tookTooLong(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	now, bounded := r.bytes[id]
	if !bounded {
		now = maxAppendBytes
	}
	switch {
	case slow:
		if r.bytes == nil {
			r.bytes = map[raft.ServerID]int{}
		}
		r.bytes[id] = max(min(now, sent)/2, minAppendBytes)
	case err == nil && bounded && sent > now/2:
		if r.bytes[id] = 2 * now; r.bytes[id] >= maxAppendBytes {
			delete(r.bytes, id)
		}
	}
}

// tookTooLong reports whether err is a connection timeout. Raft's encoder preserves only the error text.
func tookTooLong(err error) bool {
	return err != nil && (errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(err.Error(), os.ErrDeadlineExceeded.Error()))
}

// shorten drops the entries that exceed room, keeping at least one, and returns the size of the rest. Raft continues
// after the last entry sent.
func shorten(args *raft.AppendEntriesRequest, room int) (size int) {
	for i, e := range args.Entries {
		next := size + len(e.Data) + len(e.Extensions)
		if next > room && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
		size = next
	}
	return size
}
