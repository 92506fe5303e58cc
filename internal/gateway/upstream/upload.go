package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// upload watches a request body while it arrives, and cuts it off if it stalls. Only the time inside a read counts, so
// an upstream that is slow to take the body does not make the client look stalled. A nil upload has nothing to watch.
// [requestBody] describes the whole way of a body.
type upload struct {
	io.ReadCloser
	w         http.ResponseWriter
	remaining int64 // in bytes, or negative if the length is unknown

	mu         sync.Mutex
	stallLimit time.Duration // for one read; 0 if there is no limit, or it has been removed
	timer      *time.Timer
	reading    bool
	hasPaused  bool      // a read has taken at least longWait
	lastActive time.Time // when a read last began or ended
	err        error     // io.EOF, or a *StatusError

	readReturned chan struct{} // is closed when the pending read returns; nil unless someone waits for that
}

// Read implements [io.Reader]. It times the read from the client, and remembers the first error.
func (u *upload) Read(p []byte) (int, error) {
	if err := u.beginRead(); err != nil {
		return 0, err
	}
	n, err := u.ReadCloser.Read(p)

	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	u.reading = false
	u.hasPaused = u.hasPaused || now.Sub(u.lastActive) >= longWait
	u.lastActive = now
	if u.remaining > 0 {
		u.remaining -= int64(n)
	}

	if u.timer != nil {
		u.timer.Stop()
	}
	if err != nil && u.err == nil {
		u.err = uploadError(err)
	}
	if u.readReturned != nil {
		close(u.readReturned)
		u.readReturned = nil
	}
	return n, u.err
}

// beginRead marks a read as pending and starts the stall timer. It returns the error of an upload that has ended.
func (u *upload) beginRead() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil {
		return u.err
	}

	u.reading = true
	u.lastActive = time.Now()
	if u.stallLimit > 0 {
		if u.timer == nil {
			u.timer = time.AfterFunc(u.stallLimit, u.abortReadIfStalled)
		} else {
			u.timer.Reset(u.stallLimit)
		}
	}
	return nil
}

// uploadError adds the status to the error of a request body.
func uploadError(err error) error {
	if err == io.EOF { //nolint:errorlint // readers return it unwrapped
		return err
	}
	if timeout := httpmsg.AsBodyTimeout(err); timeout != nil {
		return timeout
	}

	status := http.StatusBadRequest
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		status = http.StatusRequestEntityTooLarge
	}
	return &httpmsg.StatusError{Status: status, Err: fmt.Errorf("reading the request body: %w", err)}
}

// abortReadIfStalled ends a read that has taken too long.
func (u *upload) abortReadIfStalled() {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	stalled := u.reading && u.stallLimit != 0 && time.Since(u.lastActive) >= u.stallLimit
	if !stalled || u.err != nil {
		return
	}

	u.err = &httpmsg.StatusError{
		Status: http.StatusGatewayTimeout, Err: fmt.Errorf("%w for %s", httpmsg.ErrStalled, u.stallLimit),
	}
	// A deadline in the past ends the pending read.
	if u.w == nil || http.NewResponseController(u.w).SetReadDeadline(time.Unix(1, 0)) != nil {
		go u.Close() //nolint:errcheck // without a deadline to set, closing a script's body ends the read
	}
}

// stallsAt returns when the pending read is cut off. Without a limit, that is always a while from now.
func (u *upload) stallsAt() time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.stallLimit == 0 {
		return time.Now().Add(time.Hour)
	}
	return u.lastActive.Add(u.stallLimit)
}

// removeStallLimit lets the upload pause for any time, as a two-way stream may.
func (u *upload) removeStallLimit() {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.stallLimit = 0
	if u.timer != nil {
		u.timer.Stop()
	}
}

// uploadProgress is the state of an upload.
type uploadProgress struct {
	lastActive         time.Time
	unfinished         bool
	slow               bool  // it is unfinished, and the client has paused
	isWaitingForClient bool  // a read is waiting for the client
	err                error // a *StatusError, or nil
}

// progress returns the current state of the upload. u may be nil.
func (u *upload) progress() uploadProgress {
	if u == nil {
		return uploadProgress{}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == io.EOF { //nolint:errorlint // it is stored unwrapped
		return uploadProgress{lastActive: u.lastActive}
	}

	paused := u.hasPaused || (u.reading && time.Since(u.lastActive) >= longWait)
	return uploadProgress{
		lastActive:         u.lastActive,
		unfinished:         u.remaining != 0,
		slow:               u.remaining != 0 && paused,
		isWaitingForClient: u.reading,
		err:                u.err,
	}
}

// progressAfterPendingRead is like progress, but if the request is canceled while a read has been pending for longWait,
// it first waits briefly for that read to return. Over HTTP/1.1, a failing read cancels the request just before it
// returns, and only the read's error distinguishes the server's timeout from a client that has left.
func (u *upload) progressAfterPendingRead(ctx context.Context) uploadProgress {
	if u == nil || u.w == nil || ctx.Err() == nil {
		return u.progress()
	}

	returned := make(chan struct{})
	u.mu.Lock()
	if u.reading && u.err == nil && time.Since(u.lastActive) >= longWait {
		u.readReturned = returned
	} else {
		close(returned)
	}
	u.mu.Unlock()

	select {
	case <-returned:
	case <-time.After(longWait):
	}
	return u.progress()
}

// reportBodyTimeout records that Caddy has cut off the request body. It also logs that once for each version of the
// service, because the client of a stream sees only a reset.
func (x *Exchange) reportBodyTimeout() {
	if !errors.Is(x.timeouts.upload.progress().err, httpmsg.ErrBodyTimeout) {
		return
	}

	x.Attempts.BodyTimeout = true
	if reported := x.Service.loggedBodyTimeout.Swap(true); !reported {
		svc := x.Service.Resource
		x.pools.log().Warn(
			httpmsg.ErrBodyTimeout.Error(), zap.String("namespace", svc.Namespace), zap.String("service", svc.Name),
		)
	}
}

// lastActiveOr returns when the upload was last active, or t if that is later.
func (p uploadProgress) lastActiveOr(t time.Time) time.Time {
	if p.lastActive.After(t) {
		return p.lastActive
	}
	return t
}
