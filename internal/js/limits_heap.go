package js

import (
	"math"
	"runtime"
	"runtime/metrics"
	"sync"
)

// heapReader reads the size of the heap without stopping the world. A reading takes about 7 us.
type heapReader struct {
	samples   [4]metrics.Sample
	objects   uint64 // bytes in objects, including dead ones not yet swept
	goal      uint64 // heap size that the next collection targets
	live      uint64 // live bytes after the last collection
	softLimit uint64 // Go's memory limit, which follows that of the container
}

// heapSize is a reading of the heap.
type heapSize struct {
	objects  uint64
	baseline uint64 // see heapReader.baseline
}

// readHeapSize measures the heap now. It uses its own heapReader, so any goroutine may call it.
func readHeapSize() heapSize {
	var h heapReader
	h.read()
	return h.size()
}

// size returns the last reading.
func (h *heapReader) size() heapSize { return heapSize{objects: h.objects, baseline: h.baseline()} }

func (h *heapReader) read() {
	if h.samples[0].Name == "" {
		h.samples[0].Name = "/memory/classes/heap/objects:bytes"
		h.samples[1].Name = "/gc/heap/goal:bytes"
		h.samples[2].Name = "/gc/heap/live:bytes"
		h.samples[3].Name = "/gc/gomemlimit:bytes"
	}

	metrics.Read(h.samples[:])
	h.objects = h.samples[0].Value.Uint64()
	h.goal = h.samples[1].Value.Uint64()
	h.live = h.samples[2].Value.Uint64()
	h.softLimit = h.samples[3].Value.Uint64()
}

// hasSpare reports whether the heap is below half of Go's memory limit. Without a limit, nothing is known to be spare.
func (h *heapReader) hasSpare() bool { return h.softLimit < math.MaxInt64 && h.objects < h.softLimit/2 }

// baseline returns the heap size from which a call's growth is measured. This is normally the GC goal, because ordinary
// garbage makes the heap grow up to that goal. Measuring from the current size would charge that garbage to the script.
// The goal can be huge if the GC is off or driven by a memory limit, so it is capped at four times the live heap plus
// 64 MiB.
func (h *heapReader) baseline() uint64 {
	return max(h.objects, min(h.goal, 4*h.live+64<<20))
}

// collector forces a garbage collection after a script is interrupted. Otherwise the script's garbage would raise the
// heap baseline, which would let the next runaway script allocate even more.
type collector struct {
	mu       sync.Mutex // held while collecting
	heap     heapReader
	lastLive uint64 // live bytes after the last collection that collect forced
}

// collect runs a garbage collection if the heap is larger than 2*c.lastLive + slack bytes, and reports whether it did.
// Only the caller blocks. This slows down a client that repeatedly triggers runaway scripts, and does not delay other
// clients.
func (c *collector) collect(slack uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.heap.read()
	if c.heap.objects <= 2*c.lastLive+slack {
		return false // another caller may have collected while this one waited for mu
	}

	runtime.GC()
	c.heap.read()
	c.lastLive = c.heap.live
	return true
}
