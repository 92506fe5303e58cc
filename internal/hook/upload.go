package hook

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

const (
	// uploadPause is how long a client may send nothing before it is taken to wait for the response.
	uploadPause = time.Second
	// smallUpload is the size up to which a body can be read a second time, and that of a rejected request is
	// received for background work.
	smallUpload = 64 << 10
)

var errUploadGone = errors.New("the response ended before the body had arrived")

// upload is a request body that background work can read. net/http takes a body away when its handler returns, so the
// handler first receives what is left of it.
type upload struct {
	io.ReadCloser
	touched, arrived atomic.Bool

	mu      sync.Mutex
	changed sync.Cond
	reading bool         // a goroutine reads from the client
	ahead   bytes.Buffer // received and not yet read
	err     error        // follows ahead
	size    int64        // -1 if unknown
	seen    []byte       // what has been received, until that exceeds smallUpload

	// Set by keep.
	progress chan struct{} // receives when bytes have arrived
	work     <-chan struct{}
}

func newUpload(r *http.Request) *upload {
	u := &upload{ReadCloser: r.Body, size: r.ContentLength}
	u.changed.L = &u.mu
	return u
}

// Read implements [io.Reader].
func (u *upload) Read(p []byte) (int, error) {
	u.touched.Store(true)
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.reading && u.ahead.Len() == 0 && u.err == nil {
		u.changed.Wait()
	}
	switch {
	case u.ahead.Len() > 0:
		u.changed.Broadcast()
		return u.ahead.Read(p)
	case u.err != nil:
		return 0, u.err
	}
	n := u.receive(p)
	return n, u.err
}

// receive reads from the client. u.mu is held, except during the read.
func (u *upload) receive(p []byte) int {
	u.reading = true
	u.mu.Unlock()
	n, err := u.ReadCloser.Read(p)
	u.mu.Lock()
	u.reading = false
	u.changed.Broadcast()
	if u.err != nil { // the server may have discarded bytes by now
		return 0
	}
	if u.err = err; max(u.size, int64(len(u.seen))) <= smallUpload {
		u.seen = append(u.seen, p[:min(n, smallUpload+1)]...)
	}
	u.arrived.Store(err != nil)
	select {
	case u.progress <- struct{}{}:
	default:
	}
	return n
}

// whole returns the body if it is small and has arrived. u.mu is held.
func (u *upload) whole() ([]byte, bool) {
	n := int64(len(u.seen))
	return u.seen, n <= smallUpload && (n == u.size || u.size < 0 && errors.Is(u.err, io.EOF))
}

// pending reports whether the client may still send. u may be nil.
func (u *upload) pending() bool { return u != nil && !u.arrived.Load() }

// keep starts to receive the body for the background work of a call, at most limit bytes ahead of it.
func (u *upload) keep(call context.Context, bodies *js.Bodies, limit int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.progress, u.work = make(chan struct{}, 1), call.Done()
	go func() {
		buf, counted := make([]byte, 16<<10), 0
		u.mu.Lock()
		defer u.mu.Unlock()
		for u.err == nil && call.Err() == nil {
			if u.reading || int64(u.ahead.Len()) > limit {
				u.changed.Wait()
				continue
			}
			n := u.receive(buf)
			u.ahead.Write(buf[:n])
			if more := u.ahead.Len() - counted; more > 0 {
				counted += more
				u.mu.Unlock()
				bodies.Add(more)
				u.mu.Lock()
			}
		}
	}()
}

// await waits until a kept body has arrived or its background work has ended. With untilPause, it also returns when
// the client stops sending, and then reports true. u may be nil.
func (u *upload) await(untilPause bool) (paused bool) {
	for u.pending() && u.work != nil {
		var pause <-chan time.Time
		if untilPause {
			pause = time.After(uploadPause)
		}
		select {
		case <-u.progress:
		case <-u.work:
			return false
		case <-pause:
			return true
		}
	}
	return false
}

// end makes reads fail beyond what has been received.
func (u *upload) end() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == nil {
		u.err = errUploadGone
	}
	u.changed.Broadcast()
}

// keepUpload receives the request body for background work, unless a large one was rejected unread.
func (f *frame) keepUpload(failed bool) {
	s, u := f.s, f.s.upload
	if f.hook != RequestHandler || !u.pending() {
		return
	}
	small := s.r.ContentLength >= 0 && s.r.ContentLength <= smallUpload && s.r.Header["Expect"] == nil
	if rejected := failed || s.status >= http.StatusBadRequest; !rejected || small || u.touched.Load() {
		u.keep(f.vm.Context(), f.vm.Bodies(), f.vm.Limits().Body)
	}
}
