package proxy

import (
	"sync"
	"sync/atomic"
)

const (
	smallBufferSize = 32 << 10

	// largeBufferSize makes up for the small send buffer of a client's socket (see package tcpbuf), which has the
	// copying wait and wake often. Fewer reads and larger writes save more than that costs.
	largeBufferSize = 256 << 10

	// maxLargeBuffers bounds what slow clients can hold, because a write that waits keeps its buffer.
	maxLargeBuffers = 16
)

var (
	smallBuffers     = sync.Pool{New: func() any { return new([smallBufferSize]byte) }}
	largeBuffers     = sync.Pool{New: func() any { return new([largeBufferSize]byte) }}
	largeBuffersLent atomic.Int32 //nolint:gochecknoglobals // all responses share the memory of the process
)

// copyBuffer is the buffer for copying one response body. It is large only while the upstream is ahead of the client.
type copyBuffer struct {
	small *[smallBufferSize]byte
	large *[largeBufferSize]byte // may be nil
}

// newCopyBuffer returns a buffer, which the caller must release.
func newCopyBuffer() copyBuffer {
	return copyBuffer{small: smallBuffers.Get().(*[smallBufferSize]byte)}
}

// bytes returns the memory for the next read. It is valid until the next call of adapt.
func (b *copyBuffer) bytes() []byte {
	if b.large != nil {
		return b.large[:]
	}
	return b.small[:]
}

// adapt chooses the size for the next read, given how many bytes the last one has returned.
func (b *copyBuffer) adapt(lastRead int) {
	if lastRead < smallBufferSize {
		b.shrink()
	} else {
		b.grow()
	}
}

func (b *copyBuffer) grow() {
	if b.large != nil {
		return
	}
	if largeBuffersLent.Add(1) > maxLargeBuffers {
		largeBuffersLent.Add(-1)
		return
	}
	b.large = largeBuffers.Get().(*[largeBufferSize]byte)
}

func (b *copyBuffer) shrink() {
	if b.large == nil {
		return
	}
	largeBuffers.Put(b.large)
	b.large = nil
	largeBuffersLent.Add(-1)
}

func (b *copyBuffer) release() {
	b.shrink()
	smallBuffers.Put(b.small)
}
