package memory

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// calmInterval and busyInterval are the times between two checks, with and without room.
	calmInterval = time.Second
	busyInterval = 50 * time.Millisecond

	// Collections for those who wait take at most a fifth of the time, unless they take longer than maxPause allows.
	pauseFactor = 4
	maxPause    = 2 * time.Second
	// idlePause is the time between collections during a shortage in which nobody waits. A node that takes on no work
	// allocates little, so Go would take minutes to find that the shortage is over.
	idlePause = 5 * time.Second
)

// Process is the signal of this process. It is off until it gets a limit.
var Process = newProcessSignal() //nolint:gochecknoglobals // a process has one heap

func newProcessSignal() *Signal {
	s := NewSignal(new(heapMeter).measure, runtime.GC)
	s.sockets.measure = newSocketMeasure()
	return s
}

// Signal compares the memory of a process with a limit, and decides which work may take more. The zero value is
// a signal that stays off.
type Signal struct {
	measure func() Heap
	collect func()

	limit    atomic.Uint64 // 0 while the signal is off
	isWanted atomic.Bool   // whether someone waits for a collection, or was refused
	wake     chan struct{} // capacity 1; asks for a check
	requests atomic.Uint64 // see BeginRequest

	observer   atomic.Pointer[Observer]
	hasRefused atomic.Bool // whether any work was refused since the last report

	watcher watcher
	sockets socketMeter
	crowd   crowd
	clients clientList

	collecting     sync.Mutex // guards the next two fields, and is held during a collection
	lastCollection time.Time  // when it ended
	collectionTime time.Duration

	mu        sync.Mutex
	isRunning bool          // whether the goroutine of monitor exists
	changed   chan struct{} // see Changed; nil if nobody has asked for it
	holders   map[Holder]*registration
	admission
}

// NewSignal returns a signal that is off. Tests pass their own functions, which measure the heap and collect garbage.
func NewSignal(measure func() Heap, collect func()) *Signal {
	s := &Signal{measure: measure, collect: collect, wake: make(chan struct{}, 1)}
	s.watcher.wake = make(chan struct{}, 1)
	return s
}

// SetLimit sets the limit, in bytes. 0 turns the signal off.
func (s *Signal) SetLimit(limit uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.limit.Store(limit)
	if limit > 0 && !s.isRunning {
		s.isRunning = true
		go s.monitor()
	}
	s.checkSoon()
}

// Limit returns the limit, or 0 if the signal is off.
func (s *Signal) Limit() uint64 { return s.limit.Load() }

// Read measures the process. During a shortage, it has the signal react at once.
func (s *Signal) Read() Reading {
	r := s.read()
	if r.Level() > Enough {
		s.checkSoon()
	}
	return r
}

// ReadBefore is [Signal.Read] for a caller that is about to allocate size bytes quickly. If they would take the heap
// above the critical level, and much of it may be garbage, it first waits for a collection.
func (s *Signal) ReadBefore(size uint64) Reading {
	r := s.Read()
	after := r
	after.WithGarbage += size
	if r.Limit == 0 || after.WithGarbage <= r.percent(criticalPercent) || !after.hasMuchGarbage() {
		return r
	}

	s.Collect()
	return s.Read()
}

// Throttle waits for a collection if the collector has fallen behind. It is for work that leaves much garbage quickly.
// Go's own limit does not slow that enough, because what is allocated during a collection survives it.
func (s *Signal) Throttle() {
	if s.read().IsCollectorBehind() {
		s.Collect()
	}
}

func (s *Signal) read() Reading {
	limit := s.limit.Load()
	if limit == 0 {
		return Reading{}
	}
	return Reading{Heap: s.measure().withSockets(s.sockets.bytes.Load()), Limit: limit}
}

func (s *Signal) checkSoon() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Changed asks for a collection, and returns a channel that is closed after it, or when there is room again.
func (s *Signal) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	s.wantCollection()
	return s.changed
}

func (s *Signal) wantCollection() {
	if !s.isWanted.Swap(true) {
		s.checkSoon()
	}
}

// Collect collects garbage, unless another caller has done so while this one waited for its turn.
func (s *Signal) Collect() {
	asked := time.Now()
	s.collecting.Lock()
	defer s.collecting.Unlock()

	if began := s.lastCollection.Add(-s.collectionTime); began.After(asked) {
		return
	}

	began := time.Now()
	s.collect()
	s.lastCollection = time.Now()
	s.collectionTime = s.lastCollection.Sub(began)
}

// monitor checks the memory until the signal is turned off.
func (s *Signal) monitor() {
	shedder := shedder{signal: s}
	reporter := reporter{signal: s}
	timer := time.NewTimer(calmInterval)
	defer timer.Stop()

	stopWatching := make(chan struct{})
	defer close(stopWatching)
	go s.watch(stopWatching)

	for {
		hasCollected := s.collectIfDue()
		r := s.read()
		reporter.update(r)
		if shedder.isDue(r) {
			shedder.shed()
			r = s.read()
		}
		shedder.shedForCrowd()

		if !s.wakeWaiters(r, hasCollected) {
			return
		}

		interval := calmInterval
		if !r.HasRoom() {
			interval = busyInterval
		}
		timer.Reset(interval)
		select {
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// collectIfDue collects garbage if that may end a wait or a shortage, and reports whether it did.
func (s *Signal) collectIfDue() bool {
	r := s.read()
	isWanted := s.isWanted.Load()
	if r.HasRoom() || (!isWanted && r.Level() == Enough) {
		return false
	}

	s.collecting.Lock()
	since := time.Since(s.lastCollection)
	pause := min(pauseFactor*s.collectionTime, maxPause)
	s.collecting.Unlock()

	switch {
	case !isWanted:
		pause = idlePause
	case r.hasMuchGarbage():
		pause = 0
	default:
		pause = max(pause, busyInterval)
	}
	if since < pause {
		return false
	}

	s.Collect()
	return true
}

// wakeWaiters lets those who wait act on a reading. It reports whether the signal is still on.
func (s *Signal) wakeWaiters(r Reading, hasCollected bool) (isOn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if hasCollected {
		s.settle(r)
	}
	s.admitWaiting(r)

	if hasCollected || r.HasRoom() {
		s.isWanted.Store(len(s.waiting) > 0)
		if s.changed != nil {
			close(s.changed)
			s.changed = nil
		}
	}

	s.isRunning = r.Limit > 0 || s.limit.Load() > 0
	return s.isRunning
}
