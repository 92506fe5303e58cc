package upstream

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// prepareForClient prepares the response of the current attempt for the client, and runs the hooks on it. If the status
// alone decides the attempt's result, that is recorded now, and otherwise when the exchange ends.
func (x *Exchange) prepareForClient(res *http.Response) error {
	// Once the response has begun, the upload may pause for any time, as in a two-way stream.
	x.timeouts.upload.removeStallLimit()

	if x.awaitsResult {
		result := x.classifyStatus(res.StatusCode)
		if x.tracker != nil && result.healthEvidence == healthy {
			x.tracker.recordResponseHeader(x.began)
		}
		// A response that looks healthy may still break off, so its result waits for the body, unless its status or
		// latency has already marked the upstream as unhealthy. A 101 has no body.
		isDecided := result.healthEvidence != healthy || result.markedUnhealthy
		if isDecided || res.StatusCode == http.StatusSwitchingProtocols {
			x.recordResult(result)
		} else if result.fault != nil {
			x.Attempts.LastFault = result.fault
		}
		x.endProbe(false /* failed */) // if this attempt was testing a skipped upstream
	}

	if res.StatusCode != http.StatusSwitchingProtocols {
		x.response.tracker = x.tracker
		x.response.wrap(res)
	}
	return x.runResponseHooks(res)
}

// runResponseHooks reports the final response to Attempts.OnResult, adjusts its header, and passes it to the hooks. If
// a hook fails, it closes the body.
func (x *Exchange) runResponseHooks(res *http.Response) error {
	if x.Attempts.OnResult != nil {
		x.Attempts.OnResult(res, nil)
	}

	x.rewriteLocation(res.Header)
	if x.tunnel != nil {
		x.tunnel.takeUpgradedConn(res)
	} else {
		limitHalfClosedWebSocket(res)
	}
	x.preferHookHeaders(res.Header)

	if x.Hooks == nil {
		return nil
	}
	err := x.Hooks.ModifyResponse(res)
	if err != nil {
		res.Body.Close() //nolint:errcheck // the response is discarded
	}
	return err
}

// preferHookHeaders edits an upstream's response header, so that the headers that hooks have already set on the
// client's response win.
func (x *Exchange) preferHookHeaders(header http.Header) {
	for _, name := range x.ReplacedHeaders {
		values := x.ResponseHeader[name]
		switch {
		case len(values) == 0, name == "Set-Cookie": // the upstream's values stay
		case name == "Server": // the proxy would send only the upstream's value
			header[name] = values
		default:
			if x.OnHeaderReplaced != nil {
				x.OnHeaderReplaced(name, values, header[name])
			}
			delete(header, name)
		}
	}
}

// responseBody notes how the body of a response ends. A hook may read it on another goroutine.
type responseBody struct {
	io.ReadCloser
	grpcResponse *http.Response // only for its trailers; nil unless it is gRPC
	tracker      *tracker       // learns that data has arrived; may be nil

	mu           sync.Mutex
	progress     bodyProgress
	closed       bool
	remaining    int64 // in bytes, or negative if the length is unknown
	hasData      bool
	idleSince    time.Time // when the last read returned, or zero
	readingSince time.Time // when the pending read began, or zero
}

// bodyProgress is how far a response body has got.
type bodyProgress struct {
	status       int // 0 if there is no response
	hasLength    bool
	isStream     bool      // its pauses are no stalls
	complete     bool      // it was read to its end
	readerPaused bool      // its reader has paused for at least longWait
	stalled      bool      // its last read has waited for at least longWait, in vain
	err          error     // why it broke off, or nil
	grpcFailure  *grpcCode // nil unless it is a gRPC call that has failed
}

// wrap makes b the body of res, so that b can note how the body ends. It leaves a response without a body unchanged.
func (b *responseBody) wrap(res *http.Response) {
	b.progress = bodyProgress{
		status:    res.StatusCode,
		hasLength: res.ContentLength >= 0,
		complete:  res.Body == http.NoBody,
	}
	b.remaining = res.ContentLength
	b.progress.isStream = isStream(res)
	if isGRPCResponse(res) {
		b.grpcResponse = res
		b.progress.grpcFailure = grpcFailure(res.Header)
	}
	if !b.progress.complete {
		b.ReadCloser = res.Body
		res.Body = b
	}
}

// Read implements [io.Reader]. It notes whether the reader or the upstream is slow, and how the body ends.
func (b *responseBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	b.readingSince = time.Now()
	if !b.progress.readerPaused && !b.idleSince.IsZero() {
		b.progress.readerPaused = b.readingSince.Sub(b.idleSince) >= longWait
	}
	b.mu.Unlock()

	n, err := b.ReadCloser.Read(p)

	b.mu.Lock()
	defer b.mu.Unlock()
	if n > 0 {
		b.noteData()
	}
	if b.remaining > 0 {
		b.remaining -= int64(n)
	}
	// A cancellation after the last byte is no failure: the client has merely left before HTTP/2 ended the stream. That
	// does not hold for gRPC, whose status is in the trailers.
	if b.remaining == 0 && b.grpcResponse == nil && errors.Is(err, context.Canceled) {
		err = io.EOF
	}

	if err != nil && err != io.EOF { //nolint:errorlint // readers return it unwrapped
		b.noteIfStalled()
	}
	b.readingSince = time.Time{}

	_, isLostStream := err.(*lostStreamError) //nolint:errorlint // grpcBody returns it unwrapped
	switch {
	case err == nil:
		b.idleSince = time.Now()
	case b.closed || b.progress.complete: // the body has ended, so ignore the error
	case isLostStream:
		b.progress.err = err
		setUnavailable(b.grpcResponse)
		err = io.EOF
	case errors.Is(err, errGRPCDeadline):
		b.progress.grpcFailure = &grpcCodes[grpcDeadlineExceeded]
	case err != io.EOF: //nolint:errorlint // readers return it unwrapped
		b.progress.err = err
	default:
		b.progress.complete = true
		if b.grpcResponse != nil && b.progress.grpcFailure == nil {
			b.progress.grpcFailure = grpcFailure(b.grpcResponse.Trailer)
		}
	}
	return n, err
}

// noteData tells the tracker that a part of the body has arrived. The caller holds mu.
func (b *responseBody) noteData() {
	switch {
	case b.tracker == nil:
	case !b.progress.isStream:
		b.tracker.recordSignOfLife()
	case !b.hasData: // old streams may go on while new requests hang, so only the first data counts
		b.tracker.recordResponse(b.progress.status, time.Now())
	}
	b.hasData = true
}

// Arrived reports whether the rest of the body can be read without waiting.
func (b *responseBody) Arrived() bool {
	body, ok := b.ReadCloser.(httpmsg.ArrivalReporter)
	return ok && body.Arrived()
}

// Close implements [io.Closer].
func (b *responseBody) Close() error {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	return b.ReadCloser.Close()
}

func (b *responseBody) currentProgress() bodyProgress {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.noteIfStalled() // a hook may still be reading
	return b.progress
}

// noteIfStalled is for a body that is being given up. The caller holds mu.
func (b *responseBody) noteIfStalled() {
	if !b.progress.isStream && !b.readingSince.IsZero() && time.Since(b.readingSince) >= longWait {
		b.progress.stalled = true
	}
}

// isGRPC reports whether a message has the content type of gRPC, but not that of gRPC-Web.
func isGRPC(h http.Header) bool {
	values := h["Content-Type"]
	if len(values) == 0 {
		return false
	}
	rest, ok := strings.CutPrefix(values[0], "application/grpc")
	return ok && !strings.HasPrefix(rest, "-")
}

// isGRPCResponse reports whether a response has a gRPC status, in its header or its trailers.
func isGRPCResponse(res *http.Response) bool {
	return res.ProtoMajor == 2 && res.StatusCode == http.StatusOK && isGRPC(res.Header)
}

// grpcCode is a gRPC status other than OK.
type grpcCode struct {
	name           string
	status         int  // its equivalent in HTTP, as google.rpc.Code has it
	clientCanCause bool // by its deadline, or by calling an unknown method
}

//nolint:gochecknoglobals // a table
var grpcCodes = [...]grpcCode{
	//nolint:misspell // as gRPC spells it
	1:  {name: "CANCELLED", status: 499, clientCanCause: true},
	2:  {name: "UNKNOWN", status: 500},
	3:  {name: "INVALID_ARGUMENT", status: 400},
	4:  {name: "DEADLINE_EXCEEDED", status: 504, clientCanCause: true},
	5:  {name: "NOT_FOUND", status: 404},
	6:  {name: "ALREADY_EXISTS", status: 409},
	7:  {name: "PERMISSION_DENIED", status: 403},
	8:  {name: "RESOURCE_EXHAUSTED", status: 429},
	9:  {name: "FAILED_PRECONDITION", status: 400},
	10: {name: "ABORTED", status: 409},
	11: {name: "OUT_OF_RANGE", status: 400},
	12: {name: "UNIMPLEMENTED", status: 501, clientCanCause: true},
	13: {name: "INTERNAL", status: 500},
	14: {name: "UNAVAILABLE", status: 503},
	15: {name: "DATA_LOSS", status: 500},
	16: {name: "UNAUTHENTICATED", status: 401},
}

// grpcFailure returns the status in a header or trailer, or nil if there is none or it is OK.
func grpcFailure(h http.Header) *grpcCode {
	value := h.Get("Grpc-Status")
	if value == "" || value == "0" {
		return nil
	}
	if n, err := strconv.Atoi(value); err == nil && n > 0 && n < len(grpcCodes) {
		return &grpcCodes[n]
	}
	return &grpcCodes[2] // UNKNOWN
}

var _ httpmsg.ArrivalReporter = (*responseBody)(nil)
