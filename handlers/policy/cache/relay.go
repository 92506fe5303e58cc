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
	for written := 0; ; {
		r.mu.Lock()
		for len(r.data) == written && !r.flushWanted && !r.ended {
			r.changed.Wait()
		}
		part := r.data[written:]
		flush := r.flushWanted
		isLastPart := r.ended
		r.flushWanted = false
		r.mu.Unlock()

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
