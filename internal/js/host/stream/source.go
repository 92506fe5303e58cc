package stream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// chunkSize is the maximum size of a chunk, in bytes.
const chunkSize = 32 << 10

var buffers = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// goSource is the [source] of a stream created by [New].
type goSource struct {
	stream         *readable
	reader         io.ReadCloser
	throwReadError func(*js.VM, error)
	err            error  // the error of the last Read, reported after any bytes that came with it
	markCanceled   func() // from js.AsyncJob, for the latest pull; nil before the first
}

func (s *goSource) pull() (takesTime bool) {
	if s.err != nil {
		s.finish()
		return false
	}

	s.markCanceled = js.AsyncJob(s.stream.vm, s.readChunk, s.deliver)
	return true
}

// readChunk runs on another goroutine. It returns nil once s.err is set and no bytes are left.
func (s *goSource) readChunk(context.Context) ([]byte, error) {
	buf, _ := buffers.Get().(*[chunkSize]byte)
	defer buffers.Put(buf)

	for s.err == nil {
		n, err := s.reader.Read(buf[:])
		s.err = err
		if n > 0 {
			return bytes.Clone(buf[:n]), nil
		}
	}
	return nil, nil
}

// deliver gets the result of readChunk. err is set if that has panicked or could not be started.
func (s *goSource) deliver(data []byte, err error) {
	r := s.stream
	switch {
	case !r.acceptsChunks(): // it was canceled during the read
	case err != nil:
		r.fail(r.vm.Error(err))
	case data == nil:
		s.finish()
	default:
		js.ResetCPUTimeForChunk(r.vm, len(data))
		thrown := try(r.vm, func() { r.enqueue(native.Uint8Array(r.vm, data)) })
		later(r.vm, func() { r.pulled(thrown) })
	}
}

// finish closes the stream at EOF, or fails it with the read error.
func (s *goSource) finish() {
	r := s.stream
	if !errors.Is(s.err, io.EOF) {
		r.fail(try(r.vm, func() { s.throwReadError(r.vm, s.err) }))
		return
	}

	_ = s.reader.Close() // Read has reported any relevant error
	r.close()
}

func (s *goSource) cancel(goja.Value) *future {
	_ = s.reader.Close() // Read has reported any relevant error
	if s.markCanceled != nil {
		s.markCanceled() // so that the VM stays reusable
	}
	return settled(s.stream.vm, nil)
}
