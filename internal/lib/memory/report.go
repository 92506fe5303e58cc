package memory

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxHoldings is how many owners a report names.
	maxHoldings = 5
	// reportInterval is the time between two reports of one shortage.
	reportInterval = time.Minute
	// calmTime is how long memory must be enough for a shortage to count as over. An overload comes in waves.
	calmTime = 5 * time.Second
)

// Owner is the module or the step on whose behalf memory is held. Fields that are unknown or do not apply are empty.
type Owner struct {
	Namespace string
	Route     string
	Module    string
	Policy    string
	// IsCrowd stands for the requests in progress and the buffers of sockets.
	IsCrowd bool
}

// Holding estimates what an owner holds in VMs, cached responses and large bodies. It omits module variables, whose
// size shows only when they are freed.
type Holding struct {
	Owner
	Bytes uint64
}

// Observer tells the operator about shortages. Its functions are called one at a time, and must not block.
type Observer struct {
	// Short is called when a shortage begins, and every minute while it lasts. It gets the largest holdings first.
	Short func(r Reading, largest []Holding)
	// Freed is called after caches or VMs were freed. bytes is how much less the process has used since.
	Freed func(owners []Owner, bytes uint64)
	// Ended is called when a shortage is over.
	Ended func()
}

// SetObserver replaces the observer. It may be nil.
func (s *Signal) SetObserver(o *Observer) { s.observer.Store(o) }

// ReportRefusal tells the observer of a shortage. Work can be refused before any collection has confirmed one.
func (s *Signal) ReportRefusal() {
	s.hasRefused.Store(true)
	s.checkSoon()
}

// reporter calls the observer. It belongs to the goroutine of Signal.monitor.
type reporter struct {
	signal     *Signal
	lastShort  time.Time // zero unless a shortage has been reported, and its end has not
	lastReport time.Time
}

func (p *reporter) update(r Reading) {
	observer := p.signal.observer.Load()
	if observer == nil {
		return
	}

	wasShort := !p.lastShort.IsZero()
	hasRefused := p.signal.hasRefused.Swap(false)
	switch {
	case r.IsShort(), r.Level() == Exhausted, hasRefused:
		p.lastShort = time.Now()
		if !wasShort || time.Since(p.lastReport) >= reportInterval {
			p.lastReport = time.Now()
			observer.Short(r, p.signal.largestHoldings())
		}
	case wasShort && (r.Limit == 0 || time.Since(p.lastShort) >= calmTime):
		p.lastShort = time.Time{}
		observer.Ended()
	}
}

// largestHoldings returns the owners that hold the most.
func (s *Signal) largestHoldings() []Holding {
	bytes := map[Owner]uint64{}
	for _, h := range slices.Concat(s.holdersOf(Caches), s.holdersOf(VMs)) {
		likely, _ := h.Estimate()
		bytes[h.owner] += likely
	}

	s.mu.Lock()
	for c := range s.claims {
		bytes[c.Owner] += c.size.Load()
	}
	s.mu.Unlock()

	if s.IsCrowded() {
		bytes[Owner{IsCrowd: true}] = max(uint64(s.crowd.estimates.Load()), s.sockets.bytes.Load())
	}

	var holdings []Holding
	for owner, n := range bytes {
		if n > 0 {
			holdings = append(holdings, Holding{owner, n})
		}
	}
	slices.SortFunc(holdings, func(a, b Holding) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return holdings[:min(len(holdings), maxHoldings)]
}
