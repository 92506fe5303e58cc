package memory

import (
	"sync"
	"time"
)

const (
	// Off is the configured size that turns the signal off.
	Off = -1
	// followInterval is the time between two readings of the size, which can change while the process runs.
	followInterval = 3 * time.Second
)

// Follower keeps the limit of a signal, and Go's soft limit, in line with the memory that the process has. Set the
// exported fields before the first use.
type Follower struct {
	Signal *Signal
	// ReadSize is [Size], and SetSoftLimit is [runtime/debug.SetMemoryLimit]. Tests pass their own.
	ReadSize     func() (uint64, error)
	SetSoftLimit func(int64) int64
	// IsSoftLimitChosen tells that the user has set the soft limit. Only a configured size then lowers it.
	IsSoftLimitChosen bool

	mu               sync.Mutex
	timer            *time.Timer // nil until the first call of Configure
	initialSoftLimit int64
	configured       int64
	size             uint64 // as last read; 0 if it is unknown
	sockets          uint64 // what the soft limit leaves for them
}

// Configure sets the size that the user has given the node, in bytes. With 0, the node may use all that it has.
func (f *Follower) Configure(configured int64) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.timer == nil {
		f.initialSoftLimit = f.SetSoftLimit(-1) // -1 only reads it
		f.size, _ = f.ReadSize()                // what could be read is better than no limit
		f.timer = time.AfterFunc(followInterval, f.follow)
		f.Signal.sockets.onChange.Store(new(f.followSockets))
	}
	f.configured = configured
	f.apply()
}

// follow reads the size again.
func (f *Follower) follow() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer.Reset(followInterval)

	// A limit must not be lifted because it cannot be read, as when a crowd has taken all file descriptors.
	size, err := f.ReadSize()
	if err == nil && size != f.size {
		f.size = size
		f.apply()
	}
}

// followSockets keeps garbage out of the memory that sockets hold.
func (f *Follower) followSockets(bytes uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()

	// Setting the soft limit stops the world, so small changes are ignored.
	if change := max(bytes, f.sockets) - min(bytes, f.sockets); change > f.Signal.Limit()/100 {
		f.sockets = bytes
		f.applySoftLimit()
	}
}

// apply sets both limits. f.mu must be held.
func (f *Follower) apply() {
	size := f.size
	if f.configured > 0 && (size == 0 || uint64(f.configured) < size) {
		size = uint64(f.configured)
	}
	limit := usablePart(size)
	if f.configured == Off {
		limit = 0
	}
	f.Signal.SetLimit(limit)
	f.applySoftLimit()
}

// applySoftLimit derives Go's soft limit from the signal's limit. f.mu must be held.
func (f *Follower) applySoftLimit() {
	limit := int64(f.Signal.Limit())
	softLimit := f.initialSoftLimit
	switch {
	case limit == 0:
		f.SetSoftLimit(softLimit)
		return
	case !f.IsSoftLimitChosen:
		softLimit = limit
	case f.configured > 0: // otherwise garbage alone could exceed the size
		softLimit = min(softLimit, limit)
	}

	// If sockets take nearly everything, collecting all the time would only delay their end.
	besideSockets := max(max(softLimit, limit)-int64(f.sockets), limit/4)
	f.SetSoftLimit(min(softLimit, besideSockets))
}

// usablePart returns how much of a node's memory the heap may have. Caddy takes the same share as Go's soft limit.
func usablePart(size uint64) uint64 { return size / 10 * 9 }
