package cache

import (
	"net/http"
	"sync"
)

// relay writes a buffered body at the client's pace, so that a slow client does not delay the requests that wait for
// the same response.
type relay struct {
	client http.ResponseWriter
	done   chan struct{} // closed when the client has the whole body, or has left

	mu          sync.Mutex
	changed     sync.Cond
	data        []byte // only the goroutine of the request changes it
	flushWanted bool
	ended       bool
}

func newRelay(client http.ResponseWriter) *relay {
	r := &relay{client: client, done: make(chan struct{})}
	r.changed.L = &r.mu
	go r.send()
	return r
}

// update runs fn under the lock and wakes the sender.
func (r *relay) update(fn func()) {
	r.mu.Lock()
	fn()
	r.mu.Unlock()
	r.changed.Signal()
}

func (r *relay) write(p []byte) { r.update(func() { r.data = append(r.data, p...) }) }
func (r *relay) flush()         { r.update(func() { r.flushWanted = true }) }
func (r *relay) end()           { r.update(func() { r.ended = true }) }

// send writes the data to the client as it arrives, until the body has ended or a write fails.
func (r *relay) send() {
	defer close(r.done)
	written := 0
	for {
		part, flush, isLastPart := r.awaitPart(written)
		if len(part) > 0 {
			if _, err := r.client.Write(part); err != nil {
				return
			}
			written += len(part)
		}
		if flush && http.NewResponseController(r.client).Flush() != nil {
			return
		}
		if isLastPart {
			return
		}
	}
}

// awaitPart waits until there is data after offset, a flush is wanted or the body has ended. It returns that data,
// which may be empty, and reports each request for a flush once.
func (r *relay) awaitPart(offset int) (part []byte, flush, isLastPart bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.data) == offset && !r.flushWanted && !r.ended {
		r.changed.Wait()
	}

	flush = r.flushWanted
	r.flushWanted = false
	return r.data[offset:], flush, r.ended
}
