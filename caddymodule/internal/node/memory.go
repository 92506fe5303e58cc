package node

import (
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// memoryOff is the value of [Settings.Memory] that turns the signal off.
const memoryOff = -1

// machineMemory returns the memory of the container or else the machine, or 0 if it is unknown. GOMEMLIMIT does not
// count: it tunes the collector, and a process can run far above it.
var machineMemory = sync.OnceValue(func() uint64 {
	size, err := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)()
	if err != nil {
		return 0
	}
	return size
})

// initialSoftLimit returns Go's soft memory limit as Caddy or GOMEMLIMIT has set it.
var initialSoftLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) }) // -1 only reads it

// configureMemory applies [Settings.Memory], and has shortages reported by this node. It is not part of [Node.Use],
// because the signal belongs to the process, in which offline gateways can run beside the real one.
func (n *Node) configureMemory(size int64) {
	memory.Process.SetObserver(n.memoryReporter.observer())

	softLimit := initialSoftLimit()
	switch size {
	case memoryOff:
		memory.Process.SetLimit(0)
	case 0:
		memory.Process.SetLimit(usablePart(machineMemory()))
	default:
		limit := usablePart(uint64(size))
		memory.Process.SetLimit(limit)
		softLimit = min(softLimit, int64(limit)) // otherwise garbage alone could exceed the size
	}
	debug.SetMemoryLimit(softLimit)
}

// usablePart returns how much of the node's memory the heap may have. Caddy takes the same share as Go's soft limit.
func usablePart(size uint64) uint64 { return size / 10 * 9 }
