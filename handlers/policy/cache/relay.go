package cache

import (
	"net/http"
	"sync"
)

// relay writes a buffered body at the client's pace, so that a slow client does not delay waiting requests.
type relay struct {
	to   http.ResponseWriter
	sent chan struct{} // closed when the client has all, or has left

	mu      sync.Mutex
	more    sync.Cond
	data    []byte // only the goroutine of the request changes it
	flushed bool
	ended   bool
}

func newRelay(to http.ResponseWriter) *relay {
	b := &relay{to: to, sent: make(chan struct{})}
	b.more.L = &b.mu
	go b.send()
	return b
}

// change runs fn under the lock and wakes the sender.
func (b *relay) change(fn func()) {
	b.mu.Lock()
	fn()
	b.mu.Unlock()
	b.more.Signal()
}

func (b *relay) write(p []byte) { b.change(func() { b.data = append(b.data, p...) }) }
func (b *relay) flush()         { b.change(func() { b.flushed = true }) }
func (b *relay) end()           { b.change(func() { b.ended = true }) }

func (b *relay) send() {
	defer close(b.sent)
	for n := 0; ; {
		b.mu.Lock()
		for len(b.data) == n && !b.flushed && !b.ended {
			b.more.Wait()
		}
		part := b.data[n:]
		flush := b.flushed
		last := b.ended
		b.flushed = false
		b.mu.Unlock()
		if len(part) > 0 {
			if _, err := b.to.Write(part); err != nil {
				return
			}
			n += len(part)
		}
		if (flush && http.NewResponseController(b.to).Flush() != nil) || last {
			return
		}
	}
}
