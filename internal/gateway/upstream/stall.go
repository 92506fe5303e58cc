package upstream

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// errBodyReadTimeout ends a response body whose upstream has paused for longer than it may.
var errBodyReadTimeout = errors.New("no data within read_timeout")

// feedTypes are the media types, other than those of [isEventStream] and [IsRPCStream], of bodies that are sent piece
// by piece as things happen.
//
//nolint:gochecknoglobals // a table
var feedTypes = []string{
	"application/x-ndjson", "application/ndjson", "application/jsonl", "application/jsonlines",
	"application/x-jsonlines", "application/json-seq", "application/stream+json", "multipart/x-mixed-replace",
	"application/vnd.amazon.eventstream",
}

// IsStall reports whether a pause in a body of unknown length is a stall, given the header of its response.
func IsStall(h http.Header, pause time.Duration) bool {
	return pause >= longWait && !announcesStream(h)
}

// isStream reports whether pauses are normal in a response, and so is a client that leaves during one.
func isStream(res *http.Response) bool { return res.ContentLength < 0 && announcesStream(res.Header) }

func announcesStream(h http.Header) bool {
	isFeed := slices.ContainsFunc(feedTypes, func(feed string) bool { return hasMediaType(h, feed) })
	asksNotToBuffer := h["Incremental"] != nil || slices.Contains(h["X-Accel-Buffering"], "no")
	return isFeed || isEventStream(h) || IsRPCStream(h) || asksNotToBuffer
}

func isEventStream(h http.Header) bool { return hasMediaType(h, "text/event-stream") }

func hasMediaType(h http.Header, want string) bool {
	values := h["Content-Type"]
	if len(values) == 0 {
		return false
	}
	mediaType, _, _ := strings.Cut(values[0], ";")
	return strings.EqualFold(strings.TrimSpace(mediaType), want)
}

// applyReadTimeout limits each pause in the body of res to the service's read_timeout. Caddy's transport would limit
// those of the connection, which other HTTP/2 streams keep busy.
func (x *Exchange) applyReadTimeout(res *http.Response) {
	if x.timeouts.read == 0 || res.Body == http.NoBody || res.StatusCode == http.StatusSwitchingProtocols {
		return
	}
	if isEventStream(res.Header) || IsRPCStream(res.Header) {
		return
	}

	cancel := x.watchdog.cancel
	body := &timedBody{ReadCloser: res.Body, limit: x.timeouts.read}
	body.timer = time.AfterFunc(body.limit, func() { cancel(errBodyReadTimeout) })
	body.timer.Stop()
	res.Body = body
}

// timedBody is a response body whose reads are limited in time. The time between reads is the reader's, and does not
// count.
type timedBody struct {
	io.ReadCloser
	limit    time.Duration
	timer    *time.Timer // cancels the attempt
	hasFired bool
}

// Read implements [io.Reader].
func (b *timedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	n, err := b.ReadCloser.Read(p)

	// The timer may also have fired just as an earlier read returned.
	b.hasFired = !b.timer.Stop() || b.hasFired
	if b.hasFired && errors.Is(err, context.Canceled) { // HTTP/2 does not return the cause
		err = errBodyReadTimeout
	}
	return n, err
}
