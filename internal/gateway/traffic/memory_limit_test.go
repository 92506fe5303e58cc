package traffic

import (
	"fmt"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const (
	activeRoutes = 10_000
	memoryLimit  = 64 << 20
)

// routeAndServiceCounters returns routes and as many services, with names of 32 bytes.
func routeAndServiceCounters(routes, namespaces int) []counter {
	all := make([]counter, 2*routes)
	for i := range all {
		all[i].key = Key{Route + Kind(i%2), fmt.Sprint("namespace-", i/2%namespaces), fmt.Sprintf("%032d", i/2), ""}
	}
	return all
}

func heapUsage() (live, allocated uint64) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc, m.TotalAlloc
}

// With full budgets and the largest failures, the limit holds with the collector's headroom of 100%, and even if
// nothing of a save, a query or a sample is collected before it ends.
func TestMemoryLimit(t *testing.T) {
	mark.Bulky(t)
	if testing.Short() {
		t.Skip("takes seconds")
	}

	sources := routeAndServiceCounters(activeRoutes, 2000)
	before, _ := heapUsage()
	// meters count, and so do the names of deleted routes
	before -= uint64(len(sources)) * uint64(reflect.TypeFor[Meter]().Size()+32)
	r, now, peak := NewRecorder(), int64(epoch), map[*history]int{}

	load := func() {
		for i := range sources {
			for n := range 16 { // over three decades
				sources[i].count(r, 100+30*n, 3*perDecade+3*n, 1<<12)
			}
		}
	}

	long := strings.Repeat("x", 4096)
	for i := range MaxFailures {
		r.RecordFailure(&tail.Event{
			Status:         500,
			Method:         long,
			Host:           long,
			Path:           long,
			Reason:         long,
			User:           fmt.Sprint(i, long),
			Upstream:       long,
			FailedUpstream: long,
		})
	}

	var most uint64
	for ; now < epoch+day; now += hour {
		load()
		r.Tick(unixTime(now))
		live, _ := heapUsage()
		unused := uint64(totalsBudget + detailsBudget - r.namespaceHistory.size - r.detailHistory.size)
		most, peak[r.namespaceHistory], peak[r.detailHistory] = max(
			most, live-before+unused,
		), max(
			peak[r.namespaceHistory], r.namespaceHistory.size,
		), max(
			peak[r.detailHistory], r.detailHistory.size,
		)
	}

	for h, size := range peak {
		if size < h.budget*3/4 || h.frames[0].Start != epoch {
			t.Fatalf("%d of %d bytes were used, and the frames begin at %d; want at least three quarters, and 0",
				size, h.budget, h.frames[0].Start-epoch)
		}
	}

	t.Logf("at most %.1f MiB live", float64(most)/(1<<20))
	if 2*most > memoryLimit {
		t.Error("that is more than half of the limit")
	}
	reporter := newCluster("a")["a"].Reporter
	reporter.Recorder = r
	q := Query{Kind: Route, Route: sources[0].key.Name, From: unixTime(epoch), To: unixTime(now), Limit: MaxRows}

	for name, use := range map[string]func(){
		"save":     func() { _ = r.encode(io.Discard) },
		"sample":   func() { load(); r.Tick(unixTime(now)) },
		"series":   func() { r.timeline(&q, unixTime(now)) },
		"ranking":  func() { r.ranking(&q, unixTime(now)) },
		"failures": func() { reporter.Failures(t.Context(), Query{Limit: MaxRows}) },
	} {
		_, start := heapUsage()
		use()
		_, end := heapUsage()
		t.Logf("%s allocates %.1f MiB", name, float64(end-start)/(1<<20))
		if most+end-start > memoryLimit {
			t.Errorf("with %s, the history takes %d bytes, want at most %d", name, most+end-start, memoryLimit)
		}
	}
}
