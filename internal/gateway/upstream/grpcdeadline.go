package upstream

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/http2"
)

// Many gRPC servers send no status when a call's grpc-timeout has passed. They reset the stream, and rely on the client
// to know why. That is no failure of the upstream, so this file turns such a reset into the status DEADLINE_EXCEEDED.

const (
	grpcDeadlineExceeded = 4 // the status

	// grpcDeadlineSlack is how early a reset may come, because servers round the timeout and have coarse timers.
	grpcDeadlineSlack = 20 * time.Millisecond
)

// errGRPCDeadline ends a response in which the status cannot follow, because a message is incomplete.
var errGRPCDeadline = errors.New("the deadline of the gRPC call has passed")

var grpcTimeoutUnits = map[byte]time.Duration{
	'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': 1,
}

// grpcTimeout returns the value of the header grpc-timeout, and whether there is a valid one.
func grpcTimeout(h http.Header) (time.Duration, bool) {
	value := h.Get("Grpc-Timeout")
	if value == "" {
		return 0, false
	}

	last := len(value) - 1
	unit, isUnit := grpcTimeoutUnits[value[last]]
	count, err := strconv.ParseUint(value[:last], 10, 63)
	if !isUnit || err != nil || time.Duration(count) > math.MaxInt64/unit {
		return 0, false
	}
	return time.Duration(count) * unit, true
}

// isResetAtDeadline reports whether err, which has just occurred, is the reset of a stream whose deadline has passed.
func isResetAtDeadline(err error, deadline time.Time) bool {
	_, isReset := errors.AsType[http2.StreamError](err)
	return isReset && time.Until(deadline) <= grpcDeadlineSlack
}

// applyGRPCDeadline takes the result of the attempt that has just sent the gRPC call req. It returns a result in which
// a reset at the call's deadline, now or during the body, is the status DEADLINE_EXCEEDED.
func (x *Exchange) applyGRPCDeadline(req *http.Request, res *http.Response, err error) (*http.Response, error) {
	timeout, ok := grpcTimeout(req.Header)
	if !ok {
		return res, err
	}
	deadline := x.began.Add(timeout) // each attempt sends the whole timeout

	if err == nil {
		if isGRPCResponse(res) && res.Body != http.NoBody {
			res.Body = &deadlineBody{ReadCloser: res.Body, res: res, deadline: deadline}
		}
		return res, nil
	}

	if !isResetAtDeadline(err, deadline) {
		return res, err
	}
	x.countIfUnresponsive()
	return deadlineResponse(req), nil
}

// countIfUnresponsive adds an attempt that was reset at its deadline to the metrics of failures, if the upstream has
// been silent for long. A server whose methods hang still resets its streams, and must raise the same alert as if the
// clients had left first (see [Exchange.classifyClientLeft]). The upstream's health does not suffer.
func (x *Exchange) countIfUnresponsive() {
	if x.headerWait < longWait || x.timeouts.upload.progress().isWaitingForClient {
		return
	}

	x.Service.Stats.Failures.Add(1)
	if x.tracker != nil {
		x.tracker.failures.Add(1)
	}
}

// deadlineResponse returns what a server sends if it ends req with DEADLINE_EXCEEDED before any message.
func deadlineResponse(req *http.Request) *http.Response {
	header := http.Header{"Content-Type": {req.Header.Get("Content-Type")}}
	setDeadlineExceeded(header)
	return &http.Response{
		Status:     statusLine(http.StatusOK),
		StatusCode: http.StatusOK,
		Proto:      "HTTP/2.0",
		ProtoMajor: 2,
		Header:     header,
		Body:       http.NoBody,
		Request:    req,
	}
}

func setDeadlineExceeded(h http.Header) {
	h.Set("Grpc-Status", strconv.Itoa(grpcDeadlineExceeded))
	h.Set("Grpc-Message", "The deadline has passed.")
}

// deadlineBody is the response body of a gRPC call with a deadline. If the stream is reset at that deadline, the body
// ends normally, with the status in the trailers of res. In the middle of a message, it fails with errGRPCDeadline.
type deadlineBody struct {
	io.ReadCloser
	res      *http.Response
	deadline time.Time

	prefixRead int    // how many bytes of the current message's prefix have passed
	remaining  uint32 // of the current message; valid once its prefix is complete
}

// Read implements [io.Reader].
func (b *deadlineBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.followMessages(p[:n])
	if err == nil || !isResetAtDeadline(err, b.deadline) {
		return n, err
	}

	// A Content-Length has promised the client more messages.
	if b.prefixRead > 0 || b.res.ContentLength >= 0 {
		return n, fmt.Errorf("%w: %w", errGRPCDeadline, err)
	}

	if b.res.Trailer == nil {
		b.res.Trailer = http.Header{}
	}
	setDeadlineExceeded(b.res.Trailer)
	return n, io.EOF
}

// followMessages advances the position within the current message by the next data of the body.
func (b *deadlineBody) followMessages(data []byte) {
	for len(data) > 0 {
		if b.prefixRead < grpcPrefixSize {
			// The length is big-endian. Its four bytes push out the flag that precedes them.
			b.remaining = b.remaining<<8 | uint32(data[0])
			b.prefixRead++
			data = data[1:]
		} else {
			n := min(b.remaining, uint32(len(data)))
			b.remaining -= n
			data = data[n:]
		}

		if b.prefixRead == grpcPrefixSize && b.remaining == 0 {
			b.prefixRead = 0
		}
	}
}
