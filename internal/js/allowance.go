package js

import (
	"math"
	"runtime/debug"
	"time"
)

// The limits of a call grow with its input, so that work in proportion to the input fits whatever its size.
const (
	// bytesPerCPU is the size of buffered bodies for which a call gets its CPU limit once more.
	bytesPerCPU = 16 << 10
	// heapPerByte is the increase in a call's heap limit for each byte of a large body.
	heapPerByte = 64
	// spareHeapPerByte replaces it while the process has memory to spare. A copy of a parsed body of tiny objects needs it.
	spareHeapPerByte = 384
	// chunksPerCPU is the number of stream chunks for which a stretch gets its CPU limit once more, up to maxChunks.
	chunksPerCPU = 100
	maxChunks    = 30 * chunksPerCPU
	// bytesPerChunk converts the bytes that a stream has received to chunks. One read can bring hundreds of events.
	bytesPerChunk = 64
)

// cpuLimit returns the limit of the running stretch.
func (s *slot) cpuLimit() time.Duration {
	more := s.buffered.Load()/bytesPerCPU + min(s.chunks.Load(), maxChunks)/chunksPerCPU
	return max(s.cpu, s.cpu*time.Duration(1+more)) // in case of overflow
}

// heapLimit returns the limit of growth.
func (s *slot) heapLimit() uint64 {
	size := uint64(s.buffered.Load())
	if size <= smallBody {
		return s.heap
	}
	perByte := uint64(heapPerByte)
	if s.dog.objects.Load() < s.dog.spare {
		perByte = spareHeapPerByte
	}
	const mib = 1 << 20
	return max(s.heap, s.heap+(size+mib-1)/mib*mib*perByte)
}

// spareHeap returns the heap size below which the process has memory to spare: half of Go's memory limit, which Caddy
// derives from the container or the machine. It is 0 if there is no limit to go by.
func spareHeap() uint64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		return uint64(limit / 2)
	}
	return 0
}

// allow raises the limits to those for size bytes of buffered bodies.
func (s *slot) allow(size int64) {
	if size >= bytesPerCPU && size > s.buffered.Load() {
		s.buffered.Store(size)
	}
}

// CountBody counts size bytes that reach the script indirectly as a buffered body, unless the call has buffered as much.
func CountBody(vm *VM, size int) {
	if b := vm.BodiesFor(int64(size)); b != nil {
		if more := int64(size) - b.size.Load(); more > 0 {
			vm.Buffered(int(more))
		}
	}
}

// ChunkReceived restarts the CPU limit for size bytes that a stream has read. They may have arrived while the script was
// busy with earlier ones, so that it has not waited. It must be called on the event loop.
func ChunkReceived(vm *VM, size int) {
	vm.slot.leave()
	vm.slot.enter()
	vm.slot.chunks.Store(int64(size / bytesPerChunk))
	vm.slot.streamed += size
}

// ChunkTransformed raises the CPU limit for a chunk that passes through a TransformStream.
func ChunkTransformed(vm *VM) { vm.slot.chunks.Add(1) }
