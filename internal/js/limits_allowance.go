package js

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
)

// The limits of a call grow with the size of its input, so that a script whose work is linear in that size stays within
// them.
const (
	// bytesPerCPU scales the CPU limit with the body size. A call gets one extra Limits.CPU for every bytesPerCPU bytes
	// that it buffers.
	bytesPerCPU = 16 << 10
	// heapPerByte is the increase in a call's heap limit for each byte of a large body.
	heapPerByte = 64
	// spareHeapPerByte replaces heapPerByte while the heap is below half of Go's memory limit. The value is
	// large enough for a script to copy a parsed body that consists of tiny objects.
	spareHeapPerByte = 384
	// chunksPerCPU scales the CPU limit with the length of a stream. A call gets one extra Limits.CPU for every
	// chunksPerCPU chunks, up to maxChunks chunks.
	chunksPerCPU = 100
	maxChunks    = 30 * chunksPerCPU
	// bytesPerChunk is the number of received bytes that count as one chunk. Counting reads would not be enough,
	// because one read can contain hundreds of events.
	bytesPerChunk = 64
	// fieldsPerCPU makes up for lazy JSON parsing, which happens when a field is read and must not count against a
	// script. A call gets one extra Limits.CPU for every fieldsPerCPU fields, up to maxFields. That matters for a list
	// that an earlier call has parsed and kept, because no body raises the limit then.
	fieldsPerCPU = 5000
	maxFields    = 3 * fieldsPerCPU
)

// cpuLimit returns the current CPU limit, including the allowance for bodies and streams.
func (s *watchSlot) cpuLimit() time.Duration {
	extra := s.bufferedBytes.Load()/bytesPerCPU + min(s.chunks.Load(), maxChunks)/chunksPerCPU
	extra += min(s.lazyFieldsRead.Load(), maxFields) / fieldsPerCPU
	return max(s.baseCPULimit, s.baseCPULimit*time.Duration(1+extra)) // max guards against overflow
}

// heapLimit returns the limit on heap growth, including the allowance for large bodies.
func (s *watchSlot) heapLimit() uint64 {
	size := uint64(s.bufferedBytes.Load())
	if size <= smallBody {
		return s.baseHeapLimit
	}

	perByte := uint64(heapPerByte)
	if s.watchdog.hasSpareHeap.Load() {
		perByte = spareHeapPerByte
	}

	const mib = 1 << 20
	roundedSize := (size + mib - 1) / mib * mib
	return max(s.baseHeapLimit, s.baseHeapLimit+roundedSize*perByte)
}

// arrayLimit returns the maximum number of elements that one call of a built-in may process. The limit grows with the
// buffered bodies, because JSON can encode an array element in two bytes.
func (s *watchSlot) arrayLimit() int64 { return max(builtin.MaxArrayLength, s.bufferedBytes.Load()/2) }

// raiseLimitsForBody raises the CPU and heap limits for a call that has buffered size bytes of bodies.
func (s *watchSlot) raiseLimitsForBody(size int64) {
	if size >= bytesPerCPU && size > s.bufferedBytes.Load() {
		s.bufferedBytes.Store(size)
	}
}

// CountBody raises the call's count of buffered body bytes to at least size, and with it the call's CPU and heap
// limits. Use it for input that bypasses [Bodies.Reader], such as text that a script assembled from a stream.
func CountBody(vm *VM, size int) {
	if b := vm.BodiesFor(int64(size)); b != nil {
		if more := int64(size) - b.size.Load(); more > 0 {
			vm.CountBufferedBytes(int(more))
		}
	}
}

// ResetCPUTimeForChunk resets the CPU time charged to the script after a stream has read size bytes. Normally that time
// is reset whenever the script waits, but it never waits if data arrives faster than it is processed.
// ResetCPUTimeForChunk must be called on the event loop.
func ResetCPUTimeForChunk(vm *VM, size int) {
	vm.watchdogSlot.resetCPUTime()
	vm.watchdogSlot.chunks.Store(int64(size / bytesPerChunk))
	vm.watchdogSlot.streamed += size
}

// CountTransformedChunk raises the CPU limit for a chunk that passes through a TransformStream.
func CountTransformedChunk(vm *VM) { vm.watchdogSlot.chunks.Add(1) }
