package request

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

// BodyRecorder keeps a copy of what is read from a body, up to a limit.
type BodyRecorder struct {
	io.ReadCloser
	limit int64

	mu       sync.Mutex // the transport may still read the body after the response has arrived
	data     []byte
	complete bool
	tooLarge bool
}

// RecordBody replaces *body with a recorder, unless there is no body.
func RecordBody(body *io.ReadCloser, limit int64) *BodyRecorder {
	b := &BodyRecorder{ReadCloser: *body, limit: limit, complete: *body == nil || *body == http.NoBody}
	if !b.complete {
		*body = b
	}
	return b
}

// Read implements [io.Reader].
func (b *BodyRecorder) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)

	b.mu.Lock()
	defer b.mu.Unlock()
	b.tooLarge = b.tooLarge || int64(len(b.data)+n) > b.limit
	if b.tooLarge {
		b.data = nil
	} else {
		b.data = append(b.data, p[:n]...)
	}
	b.complete = b.complete || errors.Is(err, io.EOF)
	return n, err
}

// Bytes returns the copy, and whether it is the complete body. length is the expected length, or -1.
func (b *BodyRecorder) Bytes(length int64) (data []byte, complete bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data, !b.tooLarge && (b.complete || int64(len(b.data)) == length)
}
