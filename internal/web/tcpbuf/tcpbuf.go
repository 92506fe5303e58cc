// Package tcpbuf bounds what the kernel buffers for a response whose client has stopped reading. cgroup v2 charges that
// memory to the node, and by default it is several MiB for each socket. The package does nothing outside Linux.
package tcpbuf

import (
	"sync/atomic"
	"syscall"
)

const (
	// maxUnsent is how much may wait in a socket for its turn to be sent. Data in flight does not count, so a fast and
	// distant peer is not slowed.
	maxUnsent = 128 << 10

	// Step is how much of a download may be read between two calls of [Receiver.Limit].
	Step = 128 << 10
	// MaxUnlimited is how many downloads at once may have the large buffers that a distant upstream needs.
	MaxUnlimited = 16
)

// LimitUnsent bounds the send buffer of a socket, which may be nil.
func LimitUnsent(socket syscall.Conn) { setUnsentLimit(socket, maxUnsent) }

// LimitBoth bounds the send buffer of a socket, and keeps its receive buffer within size bytes.
func LimitBoth(socket syscall.Conn, size int) {
	LimitUnsent(socket)
	lockReceiveBuffer(socket, size)
}

// unlimited counts the downloads whose buffers the kernel may enlarge.
var unlimited atomic.Int32 //nolint:gochecknoglobals // all connections share the memory of the process

// Receiver bounds the receive buffer of a socket that gets one response after another. Its methods must not be called
// concurrently.
type Receiver struct {
	isCounted bool // the current response is among the unlimited
	isLimited bool // this outlasts the response, so that a busy node saves the system calls
}

// Limit keeps the buffer within size bytes, unless few downloads are open. Call it after every [Step] bytes of a
// response. Linux makes the buffer no larger than twice net.core.rmem_max.
func (r *Receiver) Limit(socket syscall.Conn, size int) {
	if r.isCounted {
		return
	}

	r.isCounted = unlimited.Add(1) <= MaxUnlimited
	if !r.isCounted {
		unlimited.Add(-1)
	}

	switch {
	case r.isCounted && r.isLimited:
		unlockBuffer(socket)
	case !r.isCounted && !r.isLimited:
		lockReceiveBuffer(socket, size)
	}
	r.isLimited = !r.isCounted
}

// EndResponse lets another download be unlimited.
func (r *Receiver) EndResponse() {
	if r.isCounted {
		r.isCounted = false
		unlimited.Add(-1)
	}
}
