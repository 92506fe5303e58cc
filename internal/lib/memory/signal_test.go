package memory

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// percent is a hundredth of the limit in these tests.
const percent = 10 << 20

// fakeProcess is a heap that tests fill. Its sizes are in percent of the limit.
type fakeProcess struct {
	*Signal

	mu          sync.Mutex
	live        uint64 // what a collection would find
	used        uint64 // what the last one has found
	garbage     uint64
	collections int
}

// withProcess runs a test on a fake clock, with a signal whose limit is 100 percent.
func withProcess(t *testing.T, test func(*testing.T, *fakeProcess)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := &fakeProcess{}
		p.Signal = NewSignal(p.measureHeap, p.collectGarbage)
		p.SetLimit(100 * percent)
		defer p.SetLimit(0)
		test(t, p)
	})
}

func (p *fakeProcess) measureHeap() Heap {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := max(p.live, p.used) + p.garbage
	return Heap{Used: p.used * percent, WithGarbage: all * percent, Occupied: all * percent}
}

func (p *fakeProcess) collectGarbage() {
	p.update(func() {
		p.used = p.live
		p.garbage = 0
		p.collections++
	})
}

func (p *fakeProcess) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// fill sets the live heap as if a collection had just found it, and lets the signal react.
func (p *fakeProcess) fill(live uint64) {
	p.update(func() {
		p.live = live
		p.used = live
	})
	p.Read()
	time.Sleep(time.Second)
	synctest.Wait()
}

func TestLevels(t *testing.T) {
	tests := map[string]struct {
		used, occupied uint64
		want           Level
		wantRoom       bool
	}{
		"at the threshold":    {used: 85, occupied: 85, want: Enough, wantRoom: true},
		"garbage":             {used: 50, occupied: 97, want: Enough},
		"short":               {used: 86, occupied: 90, want: Short},
		"critical":            {used: 93, occupied: 95, want: Critical},
		"collector is behind": {used: 50, occupied: 102, want: Enough},
		"short and behind":    {used: 86, occupied: 102, want: Overrun},
		"collector is outrun": {used: 50, occupied: 104, want: Exhausted},
	}
	for name, test := range tests {
		heap := Heap{Used: test.used * percent, WithGarbage: test.occupied * percent, Occupied: test.occupied * percent}
		r := Reading{Heap: heap, Limit: 100 * percent}
		if r.Level() != test.want || r.HasRoom() != test.wantRoom {
			t.Errorf("%s: got %v and room %t, want %v and %t", name, r.Level(), r.HasRoom(), test.want, test.wantRoom)
		}
	}

	garbage := Heap{Used: 70 * percent, WithGarbage: 105 * percent, Occupied: 110 * percent, SoftLimit: 111 * percent}
	if got := (Reading{Heap: garbage, Limit: 100 * percent}).Level(); got != Enough {
		t.Errorf("garbage within a higher GOMEMLIMIT: got %v, want enough", got)
	}
	if off := new(Signal).Read(); off.Level() != Enough || !off.HasRoom() {
		t.Errorf("a signal that is off has %v and room %t, want enough and true", off.Level(), off.HasRoom())
	}
}

func TestMeasureHeap(t *testing.T) {
	if h := new(heapMeter).measure(); h.WithGarbage == 0 || h.Occupied < h.WithGarbage {
		t.Errorf("got %+v, want a heap within the occupied memory", h)
	}
}

func TestNoCollectionsBelowTheThreshold(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		p.fill(80)
		p.update(func() { p.garbage = 15 })
		time.Sleep(time.Minute)

		p.update(func() {
			if p.collections > 0 {
				t.Errorf("got %d collections, want none", p.collections)
			}
		})
	})
}

func TestIdleNodeNoticesTheEndOfAShortage(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		reports := make(chan string, 10)
		p.SetObserver(&Observer{
			Short: func(Reading, []Holding) { reports <- "short" },
			Ended: func() { reports <- "ended" },
		})

		p.fill(90)
		p.update(func() { p.live = 10 })
		began := time.Now()
		if first, second := <-reports, <-reports; first != "short" || second != "ended" {
			t.Errorf("got the reports %q and %q, want short and ended", first, second)
		}
		if took, want := time.Since(began), idlePause+calmTime+calmInterval; took > want {
			t.Errorf("the end was reported after %v, want at most %v", took, want)
		}
	})
}

func TestIsAloneSince(t *testing.T) {
	var s Signal
	s.BeginRequest()
	first := s.Mark()
	if !s.IsAloneSince(first) {
		t.Error("the only request is not alone")
	}

	s.BeginRequest()
	second := s.Mark()
	s.EndRequest()
	if s.IsAloneSince(first) || s.IsAloneSince(second) {
		t.Error("one of two overlapping requests is alone after the other has ended")
	}

	s.EndRequest()
	s.BeginRequest()
	if !s.IsAloneSince(s.Mark()) {
		t.Error("a request that follows the others is not alone")
	}
}

func TestRefusalIsReportedWithoutShortage(t *testing.T) {
	withProcess(t, func(t *testing.T, p *fakeProcess) {
		reports := make(chan struct{}, 10)
		p.SetObserver(&Observer{Short: func(Reading, []Holding) { reports <- struct{}{} }, Ended: func() {}})

		p.fill(84)
		p.ReportRefusal()
		synctest.Wait()
		if len(reports) != 1 {
			t.Errorf("got %d reports, want 1", len(reports))
		}
	})
}

func TestMeasureDoesNotWaitForAnotherCaller(t *testing.T) {
	var meter heapMeter
	want := meter.measure()

	meter.mu.Lock()
	defer meter.mu.Unlock()
	if got := meter.measure(); got != want || got.Occupied == 0 {
		t.Errorf("got %+v, want the previous result, %+v", got, want)
	}
}
