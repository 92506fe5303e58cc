package node

import (
	"os"
	"runtime/debug"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// memoryFollower sets the limit of the process's signal. GOMEMLIMIT does not change that: it tunes the collector, and a
// process can run far above it.
var memoryFollower = &memory.Follower{ //nolint:gochecknoglobals // a process has one heap
	Signal:       memory.Process,
	ReadSize:     memory.Size,
	SetSoftLimit: debug.SetMemoryLimit,
	//nolint:forbidigo // Go and Caddy read these variables, not the config
	IsSoftLimitChosen: os.Getenv("GOMEMLIMIT") != "" || os.Getenv("AUTOMEMLIMIT") != "",
}

// configureMemory applies [Settings.Memory], and has shortages reported by this node. It is not part of [Node.Use],
// because the signal belongs to the process, in which offline gateways can run beside the real one.
func (n *Node) configureMemory(size int64) {
	memory.Process.SetObserver(n.memoryReporter.observer())
	memory.Process.Register(ratelimit.Process, memory.Caches, memory.Owner{Policy: "rate-limit"})
	memoryFollower.Configure(size)
}
