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

// limitFor returns the limit for a server.
func (l *sizeLimits) limitFor(id raft.ServerID) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.bytes[id]; ok {
		return n
	}
	return maxAppendBytes
}

func (l *sizeLimits) forget(id raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.bytes, id)
}

// adjustAfterRequest adjusts a server's size limit after a request that carried entries of sent bytes and ended with
// err. A timeout halves the limit, or the size of that request if it was smaller. A successful request that used more
// than half of the limit doubles it.
func (l *sizeLimits) adjustAfterRequest(id raft.ServerID, sent int, err error) {
	timedOut := sent > 0 && isTimeout(err)
	l.mu.Lock()
	defer l.mu.Unlock()
	limit, isReduced := l.bytes[id]
	if !isReduced {
		limit = maxAppendBytes
	}

	switch {
	case timedOut:
		if l.bytes == nil {
			l.bytes = map[raft.ServerID]int{}
		}
		l.bytes[id] = max(min(limit, sent)/2, minAppendBytes)
	case err == nil && isReduced && sent > limit/2:
		l.bytes[id] = 2 * limit
		if l.bytes[id] >= maxAppendBytes {
			delete(l.bytes, id)
		}
	}
}

// isTimeout reports whether err is a connection timeout. It also compares the message, because raft's encoder copies an
// error's text without wrapping the error.
func isTimeout(err error) bool {
	return err != nil &&
		(errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(err.Error(), os.ErrDeadlineExceeded.Error()))
}

// truncateEntries truncates args.Entries to at most maxBytes, but keeps at least one entry. It returns the size of the
// entries that it kept. Raft sends the others in later requests.
func truncateEntries(args *raft.AppendEntriesRequest, maxBytes int) (size int) {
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
