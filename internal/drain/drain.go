// Package drain ends long requests when their server shuts down. [http.Server.Shutdown] only waits for them, so a
// stream would keep the process running with its ports closed.
package drain

import (
	"context"
	"net/http"
	"time"
)

// lastWrite is how long a handler may still read and write after its request was canceled.
const lastWrite = time.Second

// Limit returns a copy of r that is canceled after closing is done: it then calls due every interval, until that
// returns true. Blocked reads and writes fail too. The handler must call release before it returns.
func Limit(closing context.Context, w http.ResponseWriter, r *http.Request, interval time.Duration, due func() bool) (limited *http.Request, release func()) {
	ctx, cancel := context.WithCancel(r.Context())
	ended := make(chan struct{})
	stop := context.AfterFunc(closing, func() {
		defer close(ended)
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(interval):
			}
			if due() {
				break
			}
		}
		cancel()
		// A writer without deadlines leaves only the canceled context.
		control, deadline := http.NewResponseController(w), time.Now().Add(lastWrite)
		_ = control.SetReadDeadline(deadline)
		_ = control.SetWriteDeadline(deadline)
	})
	return r.WithContext(ctx), func() {
		cancel()
		if !stop() {
			<-ended // w must not be used after the handler has returned
		}
	}
}
