package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

const (
	// maxRetryBuffers bounds the bytes of request bodies that a gateway buffers for retryOn at one time.
	maxRetryBuffers = 256 << 20
	// readAhead is how much of a held response is read at once. For most, that frees the connection.
	readAhead = 64 << 10
)

// statusRetry is the state of a request to a service with retryOn.
type statusRetry struct {
	body      []byte // of the request; nil if it is not buffered
	reserved  int64  // of the gateway's retryBuffers
	responded []*Target
	held      *heldResponse // the last response with a status of retryOn
	uncertain bool          // a later attempt has failed, and may have had an effect
	falling   bool          // no other response will come
}

// heldResponse is a response that the client gets unless a later attempt has another.
type heldResponse struct {
	res    *http.Response
	target *Target
	cancel context.CancelCauseFunc // of its attempt, or nil
}

func (s *statusRetry) fallingBack() bool { return s != nil && s.falling }

// drop releases the held response.
func (s *statusRetry) drop() {
	if s == nil || s.held == nil {
		return
	}
	s.held.res.Body.Close() //nolint:errcheck // the response is discarded
	if s.held.cancel != nil {
		s.held.cancel(context.Canceled)
	}
	s.held = nil
}

// buffer reads the body of r into memory, so that it can be sent to several upstreams. One that is too large or that
// may be a two-way stream is left to be sent once, as is one that cannot be read.
func (x *Exchange) buffer(r *http.Request) {
	limit := x.pools.options.Load().MaxBody
	if !hasContent(r, nil) || r.ContentLength > limit || mayBeDuplex(r) {
		return
	}
	src := &reservingReader{Reader: r.Body, limit: limit, own: &x.retry.reserved, all: &x.pools.retryBuffers}
	data, err := io.ReadAll(src)
	switch {
	case err == nil:
		x.retry.body = data
		r.Body = joinedBody{bytes.NewReader(data), r.Body}
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	case errors.Is(err, errBufferFull):
		r.Body = joinedBody{io.MultiReader(bytes.NewReader(data), r.Body), r.Body}
	default:
		r.Body = joinedBody{io.MultiReader(bytes.NewReader(data), failedReader{err}), r.Body}
	}
}

// mayBeDuplex reports whether the client may wait for the response before it ends the request.
func mayBeDuplex(r *http.Request) bool {
	kind := r.Header.Get("Content-Type")
	return r.Method == http.MethodConnect || r.Header["Incremental"] != nil ||
		r.ContentLength < 0 && (strings.HasPrefix(kind, "application/grpc") || strings.HasPrefix(kind, "application/connect+"))
}

var errBufferFull = errors.New("the body is too large to buffer")

// reservingReader counts bytes as they arrive, and stops at the limit of the request or of the gateway.
type reservingReader struct {
	io.Reader
	limit int64
	own   *int64
	all   *atomic.Int64
}

// Read implements [io.Reader].
func (r *reservingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	*r.own += int64(n)
	if all := r.all.Add(int64(n)); err == nil && (*r.own > r.limit || all > max(maxRetryBuffers, r.limit)) {
		err = errBufferFull
	}
	return n, err
}

// joinedBody reads from one place and closes another.
type joinedBody struct {
	io.Reader
	io.Closer
}

type failedReader struct{ err error }

// Read implements [io.Reader].
func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

func (x *Exchange) retriesOn(res *http.Response) bool {
	return x.retry != nil && slices.Contains(x.Service.Resource.RetryOn, res.StatusCode)
}

// mayMoveOn reports whether req can be sent to another upstream than the one that has just responded.
func (x *Exchange) mayMoveOn(req *http.Request) bool {
	x.retry.responded = append(x.retry.responded, x.target)
	return x.hasNext() && (x.retry.body != nil || !hasContent(req, x.content))
}

// prefetch reads the start of a body into memory.
func prefetch(res *http.Response) {
	data, err := io.ReadAll(io.LimitReader(res.Body, readAhead))
	rest := io.Reader(res.Body)
	if err != nil || len(data) < readAhead {
		rest = failedReader{cmp.Or(err, io.EOF)}
	}
	res.Body = joinedBody{io.MultiReader(bytes.NewReader(data), rest), res.Body}
}

// hold keeps the response of the current attempt, and ends the attempt.
func (x *Exchange) hold(res *http.Response) {
	x.retry.drop()
	x.retry.held, x.retry.uncertain = &heldResponse{res: res, target: x.target, cancel: x.cancel}, false
	x.cancel = nil
	x.release()
}

// fallBack is called when forwarding r has failed. It reports whether to forward r once more, which then yields the
// held response. That response would mislead a client whose request may have had an effect elsewhere.
func (x *Exchange) fallBack(r *http.Request) bool {
	s := x.retry
	if s == nil || s.held == nil || s.uncertain || errors.Is(x.err, errTotalTimeout) || r.Context().Err() != nil {
		return false
	}
	if s.body != nil {
		r.Body = joinedBody{bytes.NewReader(s.body), r.Body}
	}
	s.falling, x.err = true, nil
	return true
}

// Intercept returns the result of an attempt that must not be sent: the held response, or the end of totalTimeout.
// Both results are nil for all others.
func (x *Exchange) Intercept() (*http.Response, error) {
	if x.retry.fallingBack() {
		held := x.retry.held
		x.retry.held, x.retry.falling, x.cancel = nil, false, held.cancel
		return held.res, x.received(held.res)
	}
	if x.overdue() {
		x.err = errTotalTimeout
		return nil, x.err
	}
	return nil, nil
}
