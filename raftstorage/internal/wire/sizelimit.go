package wire

import (
	"errors"
	"os"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// Limits on the total size of the entries in one request, in bytes. Raft itself limits only the number of entries.
const (
	maxAppendBytes = 4 << 20
	// minAppendBytes can be sent within raftTimeout at 250 kbit/s. The largest single entry is only slightly bigger.
	minAppendBytes = 256 << 10
)

// sizeLimits tracks the request size limit per server. The limit shrinks on a slow link, where a request of
// maxAppendBytes would time out on every retry.
type sizeLimits struct {
	mu    sync.Mutex
	bytes map[raft.ServerID]int // servers that are not listed have the limit maxAppendBytes
}

// of returns the limit for a server.
func (r *sizeLimits) of(id raft.ServerID) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n, ok := r.bytes[id]; ok {
		return n
	}
	return maxAppendBytes
}

func (r *sizeLimits) forget(id raft.ServerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.bytes, id)
}

// adjust adjusts a server's size limit after a request. A timeout halves the limit. A successful request that used more
// than half of the limit doubles it.
func (r *sizeLimits) adjust(id raft.ServerID, sent int, err error) {
	slow := sent > 0 && isTimeout(err)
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
		r.bytes[id] = 2 * now
		if r.bytes[id] >= maxAppendBytes {
			delete(r.bytes, id)
		}
	}
}

// isTimeout reports whether err is a connection timeout. It also compares the message, because raft's encoder copies an
// error's text without wrapping the error.
func isTimeout(err error) bool {
	return err != nil &&
		(errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(err.Error(), os.ErrDeadlineExceeded.Error()))
}

// shorten truncates args.Entries to at most maxBytes, but keeps at least one entry. It returns the size of the entries
// that it kept. Raft sends the others in later requests.
func shorten(args *raft.AppendEntriesRequest, maxBytes int) (size int) {
	for i, e := range args.Entries {
		next := size + len(e.Data) + len(e.Extensions)
		if next > maxBytes && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
		size = next
	}
	return size
}
