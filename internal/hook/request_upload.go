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
	// uploadPause is how long an upload may stall before the client is assumed to be waiting for the response.
	uploadPause = time.Second
	// maxCopiedBody is the largest request body, in bytes, that is copied so that a later hook can read it again. It is
	// also the largest unread body that is buffered for ctx.waitUntil work after a hook has rejected the request.
	maxCopiedBody = 64 << 10
)

var errUploadGone = errors.New("the response ended before the body had arrived")

// upload wraps a request body for two purposes. It keeps a copy of a small body, so that later hooks can read the body
// again. It can also buffer the unread part for background work (ctx.waitUntil), which must happen before the HTTP
// handler returns and net/http closes the body.
type upload struct {
	io.ReadCloser
	readStarted atomic.Bool // Read has been called
	allArrived  atomic.Bool // nothing more will come from the client

	mu        sync.Mutex
	changed   sync.Cond    // signaled when reading, readAhead or err changes
	reading   bool         // a read from the client is in progress
	readAhead bytes.Buffer // bytes received from the client, but not yet returned by Read
	err       error        // returned by Read once the buffer is drained
	size      int64        // the Content-Length, or -1 if unknown
	recorded  []byte       // a copy of the received bytes; stops growing beyond maxCopiedBody

	// The following fields are set by [upload.startBuffering]. workDone is closed when the background work ends.
	progress chan struct{} // signaled after each read from the client
	workDone <-chan struct{}
}

func newUpload(r *http.Request) *upload {
	u := &upload{ReadCloser: r.Body, size: r.ContentLength}
	u.changed.L = &u.mu
	return u
}

// Read implements [io.Reader]. It returns the bytes that were read ahead, and then reads from the client.
func (u *upload) Read(p []byte) (int, error) {
	u.readStarted.Store(true)
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.reading && u.readAhead.Len() == 0 && u.err == nil {
		u.changed.Wait()
	}

	switch {
	case u.readAhead.Len() > 0:
		u.changed.Broadcast()
		return u.readAhead.Read(p)
	case u.err != nil:
		return 0, u.err
	}
	n := u.readFromClient(p)
	return n, u.err
}

// readFromClient makes one read from the client into p, and returns the number of bytes. It stores any error in u.err,
// and records a copy of a small body. The caller holds u.mu, which is released during the read.
func (u *upload) readFromClient(p []byte) int {
	u.reading = true
	u.mu.Unlock()
	n, err := u.ReadCloser.Read(p)
	u.mu.Lock()

	u.reading = false
	u.changed.Broadcast()
	if u.err != nil { // u.stopReading was called during the read, so the server may have discarded bytes
		return 0
	}

	u.err = err
	// Record the bytes unless the body is known to be too large. Going beyond maxCopiedBody once lets
	// [upload.recordedBytes] see that a body of unknown size is too large.
	if u.size <= maxCopiedBody && len(u.recorded) <= maxCopiedBody {
		u.recorded = append(u.recorded, p[:min(n, maxCopiedBody+1)]...)
	}

	u.allArrived.Store(err != nil)
	// Tell awaitBuffered about the progress, without blocking. The channel is nil unless startBuffering was called.
	select {
	case u.progress <- struct{}{}:
	default:
	}
	return n
}

// recordedBytes returns the bytes recorded so far. It also reports whether they are the complete body, which is never
// the case for a body larger than maxCopiedBody. The caller holds u.mu.
func (u *upload) recordedBytes() ([]byte, bool) {
	n := int64(len(u.recorded))
	reachedEnd := n == u.size || (u.size < 0 && errors.Is(u.err, io.EOF))
	return u.recorded, n <= maxCopiedBody && reachedEnd
}

// isPending reports whether more of the body may still arrive. u may be nil.
func (u *upload) isPending() bool { return u != nil && !u.allArrived.Load() }

// startBuffering starts a goroutine that reads the rest of the request body into u.readAhead, for use by ctx.waitUntil
// work. The goroutine pauses while u.readAhead holds more than limit bytes, and stops reading once hookCtx is done. The
// buffered bytes are reserved in bodies, the hook's share of the memory budget.
func (u *upload) startBuffering(hookCtx context.Context, bodies *js.Bodies, limit int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.progress = make(chan struct{}, 1)
	u.workDone = hookCtx.Done()
	go u.bufferRest(hookCtx, bodies, limit)
}

// bufferRest is the goroutine of [upload.startBuffering].
func (u *upload) bufferRest(hookCtx context.Context, bodies *js.Bodies, limit int64) {
	buf := make([]byte, 16<<10)
	charged := 0 // bytes that are charged to the memory budget

	u.mu.Lock()
	defer u.mu.Unlock()
	for u.err == nil && hookCtx.Err() == nil {
		if u.reading || int64(u.readAhead.Len()) > limit {
			u.changed.Wait()
			continue
		}

		n := u.readFromClient(buf)
		u.readAhead.Write(buf[:n])
		// Only growth beyond the buffer's largest size so far is charged. That may block, so the lock is released.
		if more := u.readAhead.Len() - charged; more > 0 {
			charged += more
			u.mu.Unlock()
			bodies.Reserve(more)
			u.mu.Lock()
		}
	}
}

// awaitBuffered waits until the whole body has been buffered or the background work has ended. If untilPause is true,
// it also stops waiting when the client sends nothing for uploadPause, and then returns true. u may be nil.
func (u *upload) awaitBuffered(untilPause bool) (paused bool) {
	for u.isPending() && u.workDone != nil {
		var pause <-chan time.Time
		if untilPause {
			pause = time.After(uploadPause)
		}
		select {
		case <-u.progress:
		case <-u.workDone:
			return false
		case <-pause:
			return true
		}
	}
	return false
}

// stopReading stops reading from the client. Later calls to Read return the buffered bytes, followed by an error if the
// body is incomplete.
func (u *upload) stopReading() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == nil {
		u.err = errUploadGone
	}
	u.changed.Broadcast()
}

// bufferUploadForBackground starts buffering the request body for the ctx.waitUntil work of a requestHandler. If the
// hook failed or rejected the request without reading the body, the body is buffered only if it is known to be small
// and the client is not waiting for 100 Continue.
func (f *frame) bufferUploadForBackground(failed bool) {
	s := f.scope
	u := s.upload
	if f.hook != RequestHandler || !u.isPending() {
		return
	}

	isCheapToBuffer := s.r.ContentLength >= 0 && s.r.ContentLength <= maxCopiedBody && s.r.Header["Expect"] == nil
	rejected := failed || s.status >= http.StatusBadRequest
	if !rejected || isCheapToBuffer || u.readStarted.Load() {
		u.startBuffering(f.vm.Context(), f.vm.Bodies(), f.vm.Limits().Body)
	}
}
