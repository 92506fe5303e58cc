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
)

// deliver prepares the response of the current attempt for the client. Unless the attempt has its verdict already, it
// gets that when the exchange ends.
func (x *Exchange) deliver(res *http.Response) error {
	x.timeouts.upload.unlimit()
	if x.awaitsResult {
		result := x.judgeStatus(res.StatusCode)
		if x.tracker != nil && result.evidence == healthy {
			x.tracker.responded(x.began)
		}
		if result.evidence != healthy || result.listed || res.StatusCode == http.StatusSwitchingProtocols {
			x.record(result)
		} else if result.fault != nil {
			x.Attempts.Fault = result.fault
		}
		x.endProbe(false)
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		x.response.watch(res)
	}
	return x.runResponseHooks(res)
}

// runResponseHooks passes the final response to the observer and the hooks.
func (x *Exchange) runResponseHooks(res *http.Response) error {
	if x.Attempts.OnResult != nil {
		x.Attempts.OnResult(res, nil)
	}
	x.rewriteLocation(res.Header)
	if x.tunnel != nil {
		x.tunnel.intercept(res)
	}
	for _, name := range x.Replaced {
		switch values := x.Header[name]; {
		case len(values) == 0, name == "Set-Cookie":
		case name == "Server": // proxies send only the upstream's
			res.Header[name] = values
		default:
			if x.OnReplace != nil {
				x.OnReplace(name, values, res.Header[name])
			}
			delete(res.Header, name)
		}
	}
	if x.Hooks == nil {
		return nil
	}
	err := x.Hooks.ModifyResponse(res)
	if err != nil {
		res.Body.Close() //nolint:errcheck // the response is discarded
	}
	return err
}

// responseBody notes how the body of a response ends. A hook may read it on another goroutine.
type responseBody struct {
	io.ReadCloser
	res *http.Response // only for its trailers; nil unless it is gRPC

	mu        sync.Mutex
	progress  bodyProgress
	closed    bool
	remaining int64     // bytes, or negative if the length is unknown
	idleSince time.Time // since the last read, or zero
}

// bodyProgress is how far a response body has got.
type bodyProgress struct {
	status       int       // 0 if there is no response
	hasLength    bool      // it has a length
	complete     bool      // it was read to its end
	readerPaused bool      // its reader has paused for long
	err          error     // why it broke off, or nil
	grpc         *grpcCode // nil unless it is a gRPC call that has failed
}

func (b *responseBody) watch(res *http.Response) {
	b.progress = bodyProgress{status: res.StatusCode, hasLength: res.ContentLength >= 0, complete: res.Body == http.NoBody}
	b.remaining = res.ContentLength
	if res.ProtoMajor == 2 && res.StatusCode == http.StatusOK && isGRPC(res.Header) {
		b.res, b.progress.grpc = res, grpcFailure(res.Header)
	}
	if !b.progress.complete {
		b.ReadCloser, res.Body = res.Body, b
	}
}

// Read implements [io.Reader].
func (b *responseBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	b.progress.readerPaused = b.progress.readerPaused || (!b.idleSince.IsZero() && time.Since(b.idleSince) >= longWait)
	b.mu.Unlock()
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.remaining > 0 {
		b.remaining -= int64(n)
	}
	// the client has left before HTTP/2 ended the stream
	if b.remaining == 0 && b.res == nil && errors.Is(err, context.Canceled) {
		err = io.EOF
	}
	switch {
	case err == nil:
		b.idleSince = time.Now()
	case b.closed || b.progress.complete:
	case err != io.EOF: //nolint:errorlint // readers return it unwrapped
		b.progress.err = err
	default:
		b.progress.complete = true
		if b.res != nil && b.progress.grpc == nil {
			b.progress.grpc = grpcFailure(b.res.Trailer)
		}
	}
	return n, err
}

// Arrived reports whether the rest of the body can be read without waiting.
func (b *responseBody) Arrived() bool {
	body, ok := b.ReadCloser.(interface{ Arrived() bool })
	return ok && body.Arrived()
}

// Close implements [io.Closer].
func (b *responseBody) Close() error {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	return b.ReadCloser.Close()
}

func (b *responseBody) state() bodyProgress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.progress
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

// grpcCode is a gRPC status other than OK.
type grpcCode struct {
	name           string
	status         int  // its equivalent in HTTP, as google.rpc.Code has it
	clientCanCause bool // any client can cause it, by its deadline or by calling an unknown method
}

//nolint:gochecknoglobals // a table
var grpcCodes = [...]grpcCode{
	//nolint:misspell // as gRPC spells it
	1: {"CANCELLED", 499, true}, 2: {"UNKNOWN", 500, false}, 3: {"INVALID_ARGUMENT", 400, false},
	4: {"DEADLINE_EXCEEDED", 504, true},
	5: {"NOT_FOUND", 404, false}, 6: {"ALREADY_EXISTS", 409, false}, 7: {"PERMISSION_DENIED", 403, false},
	8: {"RESOURCE_EXHAUSTED", 429, false},
	9: {"FAILED_PRECONDITION", 400, false}, 10: {"ABORTED", 409, false}, 11: {"OUT_OF_RANGE", 400, false},
	12: {"UNIMPLEMENTED", 501, true},
	13: {"INTERNAL", 500, false}, 14: {"UNAVAILABLE", 503, false}, 15: {"DATA_LOSS", 500, false},
	16: {"UNAUTHENTICATED", 401, false},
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
	return &grpcCodes[2]
}
