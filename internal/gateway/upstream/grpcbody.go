package upstream

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/http2"
)

// grpcUnavailable is the status on which clients reconnect.
const grpcUnavailable = 14

// grpcBody is the response body of a gRPC call. It knows where messages end, and so whether a status can still follow.
// Where a client without a proxy would derive a status from the failure of its stream, it supplies that status:
//
//   - After a reset at the call's deadline, the body ends normally with DEADLINE_EXCEEDED in the trailers. In the middle
//     of a message, it fails with errGRPCDeadline.
//   - If the connection is lost between messages, it fails with a *lostStreamError.
type grpcBody struct {
	io.ReadCloser
	exchange *Exchange
	res      *http.Response
	deadline time.Time // zero without grpc-timeout

	prefixRead int    // how many bytes of the current message's prefix have passed
	remaining  uint32 // of the current message; valid once its prefix is complete
}

// lostStreamError is the loss of a gRPC call's connection, at a point where UNAVAILABLE can follow. [responseBody]
// records the failure, and sends that status.
type lostStreamError struct{ error }

// Unwrap returns the cause.
func (e *lostStreamError) Unwrap() error { return e.error }

// Read implements [io.Reader].
func (b *grpcBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.followMessages(p[:n])
	if err == nil || err == io.EOF { //nolint:errorlint // readers return it unwrapped
		return n, err
	}

	// A Content-Length has promised the client more messages.
	statusCanFollow := b.prefixRead == 0 && b.res.ContentLength < 0
	isAtDeadline := isResetAtDeadline(err, b.deadline)

	switch {
	case isAtDeadline && statusCanFollow:
		setDeadlineExceeded(trailerOf(b.res))
		return n, io.EOF
	case isAtDeadline:
		return n, fmt.Errorf("%w: %w", errGRPCDeadline, err)
	case statusCanFollow && b.exchange.hasLostClientsStream(err):
		return n, &lostStreamError{err}
	}
	return n, err
}

// hasLostClientsStream reports whether err, which has ended a response for a client, is the loss of the connection.
func (x *Exchange) hasLostClientsStream(err error) bool {
	if x.isOwnCall { // scripts see no trailers, and would take the body for complete
		return false
	}

	_, isReset := errors.AsType[http2.StreamError](err)
	clientFailed := x.clientCtx.Err() != nil || x.timeouts.upload.progress().err != nil
	return !isReset && !clientFailed
}

// setUnavailable gives res the trailers of a call whose connection was lost.
func setUnavailable(res *http.Response) {
	trailer := trailerOf(res)
	trailer.Set("Grpc-Status", strconv.Itoa(grpcUnavailable))
	trailer.Set("Grpc-Message", "The connection to the upstream was lost.")
}

func trailerOf(res *http.Response) http.Header {
	if res.Trailer == nil {
		res.Trailer = http.Header{}
	}
	return res.Trailer
}

// followMessages advances the position within the current message by the next data of the body.
func (b *grpcBody) followMessages(data []byte) {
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
