package upstream

import (
	"io"
	"sync"
	"time"
)

// watchdog ends an attempt that waits too long for the response headers. Each part of an upload starts the wait
// again, so the speed of a client does not count against the upstream.
type watchdog struct {
	limit time.Duration

	mu      sync.Mutex
	timer   *time.Timer
	over    bool // it has fired, or has been stopped
	fired   bool
	reading bool // from the client; once it is over, this stays as it was
}

// startWatchdog calls fire after limit, unless it is stopped.
func startWatchdog(limit time.Duration, fire func()) *watchdog {
	w := &watchdog{limit: limit}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(limit, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.over {
			w.over, w.fired = true, true
			fire()
		}
	})
	return w
}

// stop reports whether it has fired, and whether that was while it waited for the client.
func (w *watchdog) stop() (fired, stalled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.over = true
	return w.fired, w.fired && w.reading
}

// progress starts the wait again.
func (w *watchdog) progress(reading bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.over {
		w.reading = reading
		w.timer.Reset(w.limit)
	}
}

// watchedBody is the body of an upload.
type watchedBody struct {
	io.ReadCloser
	watchdog *watchdog
}

// Read implements [io.Reader].
func (b watchedBody) Read(p []byte) (int, error) {
	b.watchdog.progress(true)
	defer b.watchdog.progress(false)
	return b.ReadCloser.Read(p)
}
