package memory

import (
	"sync/atomic"
	"time"
)

const (
	// These bound the pause after a measurement, for each descriptor that it has asked. The longer one makes measuring
	// take about a hundredth of a processor.
	calmSocketPause = 200 * time.Microsecond
	busySocketPause = 5 * time.Microsecond
	// fillRate is how many bytes clients can leave in sockets within a millisecond.
	fillRate = 2 << 20

	// manyBacklogs is how many calls of [Signal.ExpectBacklog] suggest that sockets are filling up.
	manyBacklogs = 64
)

// socketMeter knows what the kernel holds for the sockets of the process. cgroup v2 charges that like the heap.
type socketMeter struct {
	measure  func() (bytes uint64, descriptors int) // nil if sockets are not counted
	onChange atomic.Pointer[func(bytes uint64)]

	bytes    atomic.Uint64 // as last measured
	backlogs atomic.Int64  // expected since then

	// These belong to the goroutine of Signal.watch.
	measuredAt   time.Time
	descriptors  int
	fillingUntil time.Time
}

// ExpectBacklog notes that a socket's buffer may be filling up. After many calls, sockets are measured more often.
func (s *Signal) ExpectBacklog() {
	if s.sockets.backlogs.Add(1) == manyBacklogs {
		s.watcher.hurry()
	}
}

// isFilling reports whether many backlogs have been expected lately.
func (m *socketMeter) isFilling() bool {
	return m.backlogs.Load() >= manyBacklogs || time.Now().Before(m.fillingUntil)
}

// isDue reports whether the pause after the last measurement is over.
func (m *socketMeter) isDue(r Reading) bool {
	pause := time.Duration(m.descriptors) * calmSocketPause
	if m.isFilling() {
		untilFull := time.Duration(r.below(shortPercent, r.footprint())/fillRate) * time.Millisecond
		shortest := time.Duration(m.descriptors) * busySocketPause
		pause = min(pause, max(untilFull, shortest))
	}
	return time.Since(m.measuredAt) >= pause
}

// update measures the sockets.
func (m *socketMeter) update() {
	if m.backlogs.Swap(0) >= manyBacklogs {
		m.fillingUntil = time.Now().Add(fillTime)
	}
	if m.measure == nil {
		return
	}

	bytes, descriptors := m.measure()
	m.bytes.Store(bytes)
	m.descriptors = descriptors
	m.measuredAt = time.Now()

	if onChange := m.onChange.Load(); onChange != nil {
		(*onChange)(bytes)
	}
}
