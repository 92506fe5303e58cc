package memory

import (
	"bytes"
	"errors"
	"io"
	"slices"
)

const (
	// maxPreallocated is the most that is allocated for a body in advance.
	maxPreallocated = 1 << 20
	// maxChunk bounds the memory that a waiting body holds without having asked for it.
	maxChunk = SmallBody
)

// Reader returns a reader that grows the claim by what it reads from body. It fails with [ErrShort], or with the error
// of the claim's lifetime.
func (c *Claim) Reader(body io.Reader) io.Reader { return &claimingReader{body: body, claim: c} }

type claimingReader struct {
	body  io.Reader
	claim *Claim
}

// Read implements [io.Reader].
func (r *claimingReader) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if refusal := r.claim.Grow(r.claim.Lifetime, n, MaxWait); refusal != nil {
		return n, refusal
	}
	return n, err
}

// ReadAll is [io.ReadAll] for a body of a declared size, which is -1 if it is unknown. With [ErrShort] it returns no
// data. io.ReadAll copies what it has read even after an error, so refusing many bodies would double their memory.
func ReadAll(r io.Reader, size int64) ([]byte, error) {
	first := bytes.MinRead
	if size >= 0 && Preallocation(size) == size {
		first = int(size) + 1 // the extra byte leaves room for the read that finds the end
	}

	var full [][]byte
	chunk := make([]byte, 0, first)
	for {
		n, err := r.Read(chunk[len(chunk):cap(chunk)])
		chunk = chunk[:len(chunk)+n]

		switch {
		case err == nil && len(chunk) == cap(chunk):
			full = append(full, chunk)
			chunk = make([]byte, 0, min(2*cap(chunk), maxChunk))
		case err == nil:
		case err == io.EOF: //nolint:errorlint // readers do not wrap it
			return join(full, chunk), nil
		case errors.Is(err, ErrShort):
			return nil, err
		default:
			return join(full, chunk), err
		}
	}
}

// Preallocation returns how much of a body's declared size to allocate before it has arrived, and so before it is
// claimed.
func Preallocation(size int64) int64 {
	if size > SmallBody && !Process.read().HasRoom() {
		return SmallBody
	}
	return min(size, maxPreallocated)
}

// join returns the chunks as one slice, to which an append copies.
func join(full [][]byte, last []byte) []byte {
	if full == nil {
		return slices.Clip(last)
	}
	return bytes.Join(append(full, last), nil)
}
