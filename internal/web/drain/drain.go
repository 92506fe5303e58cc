// Package drain ends long requests when their server shuts down. [http.Server.Shutdown] only waits for them, so a
// stream would keep the process running with its ports closed.
package drain

import (
	"context"
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// graceAfterCancel is how long a handler may still read and write after its request was canceled.
const graceAfterCancel = time.Second

// CancelOnShutdown returns a copy of r that is canceled when the server shuts down. The context closing is done when
// the shutdown begins. From then on, shouldCancel is called every interval, and the request is canceled when that
// returns true. After graceAfterCancel, blocked reads and writes fail too. The handler must call release before it
// returns.
func CancelOnShutdown(
	closing context.Context, w http.ResponseWriter, r *http.Request, interval time.Duration, shouldCancel func() bool,
) (cancelable *http.Request, release func()) {
	ctx, cancel := context.WithCancel(r.Context())
	released := make(chan struct{})
	watcherDone := make(chan struct{})

	// wait sleeps for d, and returns false if the handler has called release in the meantime.
	wait := func(d time.Duration) bool {
		select {
		case <-released:
			return false
		case <-time.After(d):
			return true
		}
	}

	preventWatcher := context.AfterFunc(closing, func() {
		defer close(watcherDone)
		for wait(interval) {
			if !shouldCancel() {
				continue
			}
			cancel()
			for wait(graceAfterCancel) { // repeatedly, because idle timeouts renew the deadlines
				interrupt(w)
			}
		}
	})

	return r.WithContext(ctx), func() {
		cancel()
		close(released)
		if !preventWatcher() { // the watcher has already started
			<-watcherDone // w must not be used after the handler has returned
		}
	}
}

// interrupt fails the blocked reads and writes of a request. A writer without deadlines leaves only the canceled
// context.
func interrupt(w http.ResponseWriter) {
	control := httpwriter.ServerController(w)
	_ = control.SetReadDeadline(time.Now())
	_ = control.SetWriteDeadline(time.Now())
}

// ShutdownContext returns a context that is done when a server stops accepting connections, or parent is done.
func ShutdownContext(parent context.Context, server interface{ RegisterOnShutdown(func()) }) context.Context {
	closing, cancel := context.WithCancel(parent)
	server.RegisterOnShutdown(cancel)
	return closing
}
