package upstream

import (
	"errors"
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
// A zero deadline means none.
func isResetAtDeadline(err error, deadline time.Time) bool {
	_, isReset := errors.AsType[http2.StreamError](err)
	return isReset && !deadline.IsZero() && time.Until(deadline) <= grpcDeadlineSlack
}

// supplyGRPCStatus takes the result of the attempt that has just sent the gRPC call req. It returns a result in which
// a reset at the call's deadline is the status DEADLINE_EXCEEDED. For what can happen later, see [grpcBody].
func (x *Exchange) supplyGRPCStatus(req *http.Request, res *http.Response, err error) (*http.Response, error) {
	var deadline time.Time
	if timeout, ok := grpcTimeout(req.Header); ok {
		deadline = x.began.Add(timeout) // each attempt sends the whole timeout
	}

	if err == nil {
		if isGRPCResponse(res) && res.Body != http.NoBody {
			res.Body = &grpcBody{ReadCloser: res.Body, exchange: x, res: res, deadline: deadline}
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
