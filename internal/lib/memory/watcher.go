package memory

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// minConnections is by how many the connections may increase between two checks, however short memory is.
	minConnections = 32
	// roomPerConnection is the free memory for which they may increase by one. It is far more than a connection holds,
	// because its request may take many checks to fill its buffers.
	roomPerConnection = 16 << 20
	// floodConnections replaces both during a flood of HTTP/2 streams, in which each connection brings hundreds.
	floodConnections = 1
	// savedChecks is of how many checks the unused connections are saved, so that an ordinary burst does not wait.
	savedChecks = 4
)

// watcher checks what clients hold: it measures the sockets, moves the crowd's ceiling, and ends stalled clients. It
// has its own goroutine, which never waits for a collection. Among thousands of busy goroutines, that takes seconds.
type watcher struct {
	running sync.Mutex                    // held by that goroutine
	wake    chan struct{}                 // capacity 1; asks for a check
	checked atomic.Pointer[chan struct{}] // closed after the next check; nil while the signal is off

	connections atomic.Int64 // how many more may be accepted before the next check; if negative, a debt
	isRefusing  atomic.Bool  // whether the last check has found requests refused or ended

	refusedStreams atomic.Int64 // since the last check
	lastFlood      time.Time    // when a check has last found many of those
}

// hurry asks for a check soon.
func (w *watcher) hurry() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// PaceConnection is called for each accepted connection. If those since the last check could fill the node, it waits
// for the next. Meanwhile further ones stay in the listener's backlog, where they cost the node nothing.
func (s *Signal) PaceConnection() {
	w := &s.watcher
	if checked := w.checked.Load(); checked != nil && w.connections.Add(-1) < 0 {
		w.hurry()
		<-*checked
	}
}

// NoteClosedConnection lets another connection be accepted, so that only the growth of their number is paced. Clients
// that were refused or ended earn no such place, because they come back at once.
func (s *Signal) NoteClosedConnection() {
	if !s.watcher.isRefusing.Load() {
		s.watcher.connections.Add(1)
	}
}

// NoteTunnel is called for each request of a crowd that asks for a tunnel, such as a WebSocket. Its connection then
// counts twice, because both of its sockets can fill without any further request that could be refused.
func (s *Signal) NoteTunnel() { s.watcher.connections.Add(-1) }

// NoteRefusedStream is called for each request of HTTP/2 that is not admitted.
func (s *Signal) NoteRefusedStream() { s.watcher.refusedStreams.Add(1) }

// refillConnections sets how many connections may be accepted before the next check.
func (w *watcher) refillConnections(r Reading) {
	// At the critical level, connections are closed at their first refusal, so their other streams are not counted.
	refused := w.refusedStreams.Swap(0)
	if refused > CrowdSize || (refused > 0 && r.Occupied > r.percent(criticalPercent)) {
		w.lastFlood = time.Now()
	}
	if time.Since(w.lastFlood) < fillTime {
		w.connections.Store(floodConnections)
		return
	}

	refill := int64(max(r.below(shortPercent, r.Occupied)/roomPerConnection, minConnections))
	w.connections.Store(min(w.connections.Load()+refill, savedChecks*refill))
}

// watch checks the clients until stop is closed.
func (s *Signal) watch(stop <-chan struct{}) {
	w := &s.watcher
	w.running.Lock()
	defer w.running.Unlock()
	defer w.announceCheck(nil)

	evictor := evictor{signal: s}
	var keeper ceilingKeeper
	for {
		s.checkClients(&evictor, &keeper)
		w.announceCheck(new(make(chan struct{})))

		select {
		case <-time.After(busyInterval):
		case <-stop:
			return
		}

		select {
		case <-w.wake:
		case <-time.After(calmInterval):
		case <-stop:
			return
		}
	}
}

// checkClients makes one check.
func (s *Signal) checkClients(evictor *evictor, keeper *ceilingKeeper) {
	w := &s.watcher
	if s.sockets.isDue(s.read()) {
		s.sockets.update()
	}

	hasRefused := s.crowd.refusals.Swap(0) > 0
	hasEnded := evictor.endStalledClients(hasRefused)
	w.isRefusing.Store(hasRefused || hasEnded)
	if hasRefused || hasEnded {
		s.ReportRefusal()
	}

	r := s.read()
	s.crowd.ceiling.Store(keeper.next(r, s.crowd.estimates.Load()))
	w.refillConnections(r)

	if s.sockets.isFilling() || (r.IsScarce() && s.IsCrowded()) {
		w.hurry()
	}
}

// announceCheck wakes those who wait for a check. Later ones wait for next, unless that is nil.
func (w *watcher) announceCheck(next *chan struct{}) {
	if checked := w.checked.Swap(next); checked != nil {
		close(*checked)
	}
}
