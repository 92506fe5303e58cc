package upstream

import (
	"sync"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const (
	largeTunnelBuffer  = 32 << 10
	scarceTunnelBuffer = 4 << 10
	// fewTunnelBuffers is how many are lent without a look at the node's memory, which would slow every message.
	fewTunnelBuffers = 64
)

// tunnelBuffers lends the buffers of all tunnels.
var tunnelBuffers tunnelBufferPool //nolint:gochecknoglobals // a pool

// tunnelBufferPool lends a buffer for one read and its write. A peer that has stopped reading keeps it, so the buffers
// are smaller while many are lent and memory is scarce.
type tunnelBufferPool struct {
	large, scarce sync.Pool // of *[]byte
	lent          atomic.Int64
}

func (p *tunnelBufferPool) get() *[]byte {
	pool, size := &p.large, largeTunnelBuffer
	if p.lent.Add(1) > fewTunnelBuffers {
		memory.Process.ExpectBacklog()
		if memory.Process.Read().IsScarce() {
			pool, size = &p.scarce, scarceTunnelBuffer
		}
	}

	if buf, ok := pool.Get().(*[]byte); ok {
		return buf
	}
	return new(make([]byte, size))
}

func (p *tunnelBufferPool) put(buf *[]byte) {
	p.lent.Add(-1)
	if len(*buf) == largeTunnelBuffer {
		p.large.Put(buf)
	} else {
		p.scarce.Put(buf)
	}
}
