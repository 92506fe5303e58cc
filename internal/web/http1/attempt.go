package http1

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"time"
)

// Attempt holds the options of one call of [Transport.Send], and receives details about its result.
type Attempt struct {
	// NeedsNewConn avoids idle connections.
	NeedsNewConn bool
	// Interim gets 1xx responses. It may be nil.
	Interim func(status int, header textproto.MIMEHeader) error
	// Body provides the body of the request again, and may be nil.
	Body Rewinder

	// Stage is how far the request has got.
	Stage Stage
	// ReusedConnLost reports that a reused HTTP/1.1 connection was lost before the first byte of a response. The
	// upstream has probably closed it as idle.
	ReusedConnLost bool
	// StreamRefused reports that an HTTP/2 upstream has refused the stream twice. Stage is then Connecting.
	StreamRefused bool
	// Conn is the connection, from the stage Connected on.
	Conn net.Conn
}

// Stage is the progress of an [Attempt].
type Stage uint8

// The stages, in order. From Connected on, the upstream may have seen the request.
const (
	Rejected   Stage = iota // the request is invalid, or was canceled before it began
	Connecting              // it has no connection yet
	Connected               // it has one, but its header is not known to have been written
	Sent                    // its header has been written
)

// Rewinder is a request body that can be sent again after an HTTP/2 upstream has said that it has not processed it.
type Rewinder interface {
	// Record is called before the body is read for an HTTP/2 connection. From then on, Close must end a pending Read.
	Record()
	// Rewind returns the body from its start.
	Rewind() (io.ReadCloser, error)
}

// Send is RoundTrip for a caller that decides on retries itself. It never repeats a request that an upstream may have
// processed, and ignores the traces of the request's context. It records how far the request has got in its argument a.
// The caller may modify the header once Send has returned.
func (t *Transport) Send(req *http.Request, a *Attempt) (*http.Response, error) {
	if !t.sendsItself || !t.canSendItself(req) {
		return t.sendFallback(req, a)
	}

	// The loop runs again only if a reused connection was lost before anything was written to it.
	for reuse := !a.NeedsNewConn; ; reuse = false {
		a.Stage = Connecting
		var noTrace *httptrace.ClientTrace
		c, err := t.getConn(req, noTrace, reuse)
		if err == errHTTP2 { //nolint:errorlint // it is not wrapped
			// The upstream has chosen HTTP/2, which only the fallback speaks.
			t.http2Hosts.Store(req.URL.Host, true)
			return t.sendFallback(req, a)
		}
		if err != nil {
			closeBody(req)
			return nil, err
		}

		a.Stage = Sent
		a.Conn = c.netConn
		res, err := c.roundTrip(req, &httptrace.ClientTrace{Got1xxResponse: a.Interim})
		lost, isLost := errors.AsType[lostConnError](err)
		switch {
		case !isLost:
			return res, err
		case lost.unsent && c.hasServedRequest && !hasBody(req):
			// Nothing has reached the upstream, so another attempt on a new connection is safe.
			continue
		case lost.unsent:
			a.Stage = Connected
		}
		a.ReusedConnLost = c.hasServedRequest
		return nil, lost.error
	}
}

var (
	errStale   = errors.New("the upstream closed a reused connection without a response")
	errRefused = errors.New("the upstream has refused the stream")
)

// sendFallback is Send through the fallback RoundTripper, which is net/http's. It follows the request with trace
// callbacks, to stop net/http from resending it and to fill in the results of the attempt.
func (t *Transport) sendFallback(req *http.Request, a *Attempt) (*http.Response, error) {
	if a.NeedsNewConn {
		t.settings.CloseIdleConnections()
	}

	ctx, cancel := context.WithCancelCause(req.Context()) // the end of req.Context() releases ctx
	tracker := &fallbackTracker{
		body:          a.Body,
		cancel:        cancel,
		resendsIfLost: isSafe(req.Method) || hasIdempotencyKey(req),
		transport:     t,
		lease:         t.newLease(req), // the request's hold on an HTTP/1 connection
	}

	out := req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:              tracker.getConn,
		GotConn:              tracker.gotConn,
		WroteHeaders:         tracker.wroteHeaders,
		GotFirstResponseByte: tracker.gotFirstResponseByte,
		Got1xxResponse:       a.Interim,
		WroteRequest:         func(info httptrace.WroteRequestInfo) { tracker.wroteRequest(ctx, info.Err) },
	}))
	out.Header = req.Header.Clone() // a goroutine of net/http may still read it after RoundTrip has returned
	if a.Body != nil {
		out.GetBody = tracker.rewind
	}

	res, err := t.fallback.RoundTrip(out)
	tracker.lease.closeWhenIdleAfter(res)

	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	a.Stage = tracker.stage
	a.Conn = tracker.conn
	if err != nil {
		return res, tracker.classifyFailure(ctx, a, err)
	}

	a.Stage = Sent
	bodyless := res.StatusCode == http.StatusNotModified || res.StatusCode == http.StatusNoContent
	if res.ContentLength > 0 && bodyless {
		res.Body.Close() //nolint:errcheck // there is none, which HTTP/2 would report as truncated
		res.Body = http.NoBody
		res.ContentLength = 0
	}
	return res, nil
}

// classifyFailure records in a what the error of a round trip means, and returns the error for the caller of Send. ctx
// is that of the round trip. The caller holds mu.
func (d *fallbackTracker) classifyFailure(ctx context.Context, a *Attempt, err error) error {
	switch {
	case d.stopReason == errRefused: //nolint:errorlint // it is not wrapped
		a.Stage = Connecting
		a.StreamRefused = true
		return errRefused
	case d.stopReason != nil: // errStale
		a.ReusedConnLost = true
		return errStale
	case d.stage == Connected && d.http2 && isInvalidRequest(err):
		a.Stage = Rejected // HTTP/2 checks a request only when it has a connection
	case d.reusesHTTP1() && !d.responding && ctx.Err() == nil:
		// A timeout does not show that the connection was stale.
		netErr, isNetErr := errors.AsType[net.Error](err)
		a.ReusedConnLost = !isNetErr || !netErr.Timeout()
	}
	return err
}

// isInvalidRequest reports whether HTTP/2 has refused to send a request. These errors have no type, only a text.
func isInvalidRequest(err error) bool {
	return strings.Contains(err.Error(), "invalid ") || strings.Contains(err.Error(), "header list larger")
}

// reusesHTTP1 reports whether the request has got an HTTP/1 connection that was used before. The caller holds mu.
func (d *fallbackTracker) reusesHTTP1() bool { return d.stage >= Connected && d.reused && !d.http2 }

// fallbackTracker follows a request through [http.Transport], by way of its trace callbacks, in order to stop it from
// resending. That transport resends some requests on one idle connection after another, and retries a refused HTTP/2
// stream for a minute. It has no option to prevent either.
type fallbackTracker struct {
	body          Rewinder
	lease         *lease
	transport     *Transport
	resendsIfLost bool // net/http resends the request on HTTP/1.1 even after it has been written
	cancel        context.CancelCauseFunc

	mu            sync.Mutex
	stage         Stage
	conn          net.Conn
	reused        bool
	http2         bool
	responding    bool  // the first byte of a response has arrived
	declined      bool  // the lease has closed the connection, so nothing reaches the upstream
	sameConnAgain bool  // the request has had this connection before
	stopReason    error // why net/http was not allowed to resend the request, or nil
}

// allowSendOrCancel is called before net/http sends the request, for the first time or again. If that must not happen,
// it cancels the request and returns false. The caller holds mu.
func (d *fallbackTracker) allowSendOrCancel() bool {
	// A request that has not reached the upstream may always be sent. HTTP/2 may retry a refused stream once on each
	// connection.
	switch {
	case d.stage != Sent, d.declined:
	case d.http2 && d.sameConnAgain:
		d.stopReason = errRefused
	case !d.http2 && d.resendsIfLost:
		d.stopReason = errStale
	}
	if d.stopReason != nil {
		d.cancel(d.stopReason)
	}
	return d.stopReason == nil
}

// rewind is the GetBody of the request.
func (d *fallbackTracker) rewind() (io.ReadCloser, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.allowSendOrCancel() {
		return nil, d.stopReason
	}
	return d.body.Rewind()
}

func (d *fallbackTracker) getConn(string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.allowSendOrCancel() {
		d.stage = Connecting
	}
}

// gotConn records the connection that the request has got, or closes it if the request must not be sent again.
func (d *fallbackTracker) gotConn(info httptrace.GotConnInfo) {
	http2 := d.transport.speaksHTTP2(info.Conn)
	declined := false
	if !http2 {
		declined = d.lease.beginOrDecline(info)
	} else if d.body != nil {
		d.body.Record()
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.stopReason == nil:
		d.sameConnAgain = d.conn == info.Conn
		d.declined = declined
		d.stage = Connected
		d.conn = info.Conn
		d.reused = info.Reused
		d.http2 = http2
	case !http2: // HTTP/1.1 writes a request before it looks at the context
		info.Conn.Close() //nolint:errcheck // it was idle
	}
}

func (d *fallbackTracker) wroteHeaders() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stage = Sent
}

// wroteRequest delays a write error. An upstream may have rejected the upload before it closed the connection, and
// net/http discards a response that it has not read by the time of the error.
func (d *fallbackTracker) wroteRequest(ctx context.Context, err error) {
	d.mu.Lock()
	wait := err != nil && !d.http2
	d.mu.Unlock()

	if wait {
		select {
		case <-time.After(uploadFinishWait):
		case <-ctx.Done():
		}
	}
}

func (d *fallbackTracker) gotFirstResponseByte() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.responding = true
}
