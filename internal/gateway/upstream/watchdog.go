package upstream

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"
)

// These errors say which timeout has ended an attempt.
var (
	errRequestTimeout error = timeoutError("requestTimeout")
	errReadTimeout    error = timeoutError("read_timeout")
	errTotalTimeout   error = timeoutError("totalTimeout")
)

// timeoutError is the name of the service's field whose timeout has passed.
type timeoutError string

func (e timeoutError) Error() string { return "no response headers within " + string(e) }
func (timeoutError) Timeout() bool   { return true }
func (timeoutError) Temporary() bool { return true }

// timeouts bound the wait for response headers. Each part of an upload starts them again, so the speed of a client does
// not count against the upstream.
type timeouts struct {
	attempt         time.Duration // 0 for none
	total           time.Duration // what was left of totalTimeout at totalCountsFrom, or 0 for none
	totalCountsFrom time.Time
	upload          *upload

	read time.Duration // read_timeout, which also limits the pauses of the body; 0 for none. attempt is at most this
}

// defaultRequestTimeout outlasts a poll of ten minutes.
const defaultRequestTimeout = 15 * time.Minute

// requestTimeout returns the service's field of that name, or else its default for r, which may be 0 for no limit.
func (s *Service) requestTimeout(r *http.Request) time.Duration {
	switch {
	case s.Resource.RequestTimeout != 0:
		return time.Duration(s.Resource.RequestTimeout)
	case s.Resource.TotalTimeout != 0: // it may be longer than the default
		return 0
	case IsRPCStream(r.Header): // a subscription may send its header only with its first message
		return 0
	}
	return defaultRequestTimeout
}

// timeoutsFor returns the timeouts of a request to the service.
func (s *Service) timeoutsFor(r *http.Request) timeouts {
	t := timeouts{attempt: s.requestTimeout(r), total: time.Duration(s.Resource.TotalTimeout)}
	transport := &s.settings.Transport

	// The response_header_timeout of a `proxy` object can lift or extend the timeout of an attempt.
	if headerTimeout := transport.ResponseHeaderTimeout; headerTimeout != nil {
		if *headerTimeout == 0 {
			t.attempt = 0
		} else if t.attempt > 0 {
			// Keep the attempt's own timeout too, because the transport's timer does not start while an upstream has
			// stopped reading the request.
			t.attempt = max(t.attempt, time.Duration(*headerTimeout))
		}
	}

	if transport.ReadTimeout > 0 && !IsRPCStream(r.Header) {
		t.read = time.Duration(transport.ReadTimeout)
		t.attempt = shorterLimit(t.attempt, t.read)
	}
	return t
}

// StallLimit is how long the upload of r may pause, or 0 for no limit. It is requestTimeout, or the transport's
// response_header_timeout if that is set, and at most totalTimeout.
func (s *Service) StallLimit(r *http.Request) time.Duration {
	limit := s.requestTimeout(r)
	if headerTimeout := s.settings.Transport.ResponseHeaderTimeout; headerTimeout != nil {
		limit = time.Duration(*headerTimeout)
	}
	return shorterLimit(limit, time.Duration(s.Resource.TotalTimeout))
}

// shorterLimit returns the shorter of two limits, where 0 means none.
func shorterLimit(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return cmp.Or(a, b)
	}
	return min(a, b)
}

// deadline returns the end of totalTimeout, and whether there is one.
func (t *timeouts) deadline() (time.Time, bool) {
	if t.total == 0 {
		return time.Time{}, false
	}
	return t.upload.progress().lastActiveOr(t.totalCountsFrom).Add(t.total), true
}

// totalTimeoutPassed reports whether totalTimeout has passed.
func (t *timeouts) totalTimeoutPassed() bool {
	deadline, ok := t.deadline()
	return ok && !time.Now().Before(deadline)
}

// attemptDeadline returns when an attempt times out, and with which error. One of the limits must be set.
func (t *timeouts) attemptDeadline(began time.Time) (time.Time, error) {
	requestDeadline := t.upload.progress().lastActiveOr(began).Add(t.attempt)
	if deadline, ok := t.deadline(); ok && (t.attempt == 0 || !requestDeadline.Before(deadline)) {
		return deadline, errTotalTimeout
	}
	if t.attempt == t.read {
		return requestDeadline, errReadTimeout
	}
	return requestDeadline, errRequestTimeout
}

// watchdog cancels an attempt that has timed out.
type watchdog struct {
	timeouts *timeouts
	began    time.Time
	cancel   context.CancelCauseFunc

	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
	err     error // set when it fires
}

// startWatchdog returns the context of an attempt, and the watchdog that cancels it when a timeout passes. The watchdog
// is nil if there are no timeouts.
func (t *timeouts) startWatchdog(ctx context.Context, began time.Time) (context.Context, *watchdog) {
	if t.attempt == 0 && t.total == 0 {
		return ctx, nil
	}

	// Shrink t.total to what is left of it. Otherwise, progress of the upload would restart the whole of totalTimeout,
	// and give back the time of earlier attempts.
	if deadline, ok := t.deadline(); ok {
		t.totalCountsFrom = began
		t.total = max(deadline.Sub(began), 1) // 0 would mean no limit
	}

	w := &watchdog{timeouts: t, began: began}
	ctx, w.cancel = context.WithCancelCause(ctx)
	due, _ := t.attemptDeadline(began)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(due.Sub(began), w.cancelIfOverdue)
	return ctx, w
}

// cancelIfOverdue runs when the timer fires. It cancels the attempt, unless the upload has moved the deadline in the
// meantime.
func (w *watchdog) cancelIfOverdue() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return
	}

	due, err := w.timeouts.attemptDeadline(w.began)
	// While a read waits for the client, the upstream is not to blame, so the upload's stall limit applies instead.
	if upload := w.timeouts.upload; upload.progress().isWaitingForClient {
		due = upload.stallsAt()
	}
	if left := time.Until(due); left > 0 {
		// The stall limit may be longer than the attempt's own, which applies again once the client goes on.
		w.timer.Reset(shorterLimit(left, w.timeouts.attempt))
		return
	}

	w.err = err
	w.timeouts.upload.abortReadIfStalled()
	w.cancel(err)
}

// stop stops the watchdog, which may be nil, and returns the timeout's error if it has fired. Otherwise the context
// stays valid for the response body.
func (w *watchdog) stop() error {
	if w == nil {
		return nil
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
	return w.err
}
