package traffic

import (
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
)

const (
	activeRoutes = 10_000
	memoryLimit  = 64 << 20
)

// fleet returns routes and as many services, with names of 32 bytes.
func fleet(routes, namespaces int) []counter {
	all := make([]counter, 2*routes)
	for i := range all {
		all[i].key = Key{Route + Kind(i%2), fmt.Sprint("namespace-", i/2%namespaces), fmt.Sprintf("%032d", i/2)}
	}
	return all
}

func heap() (live, allocated uint64) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc, m.TotalAlloc
}

// With full budgets and the largest failures, the limit holds with the collector's headroom of 100%, and even if
// nothing of a save, a query or a sample is collected before it ends.
func TestMemoryLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	sources := fleet(activeRoutes, activeRoutes/2)
	before, _ := heap()
	before -= uint64(len(sources)) * uint64(reflect.TypeFor[Meter]().Size()+32) // meters count, and so do the names of deleted routes
	r, now, peak := NewRecorder(), int64(epoch), map[*history]int{}
	load := func() {
		for i := range sources {
			for column := range columns {
				sources[i].totals[column] += 1 << 20
			}
			r.Changed(sources[i].key, &sources[i].meter, &sources[i])
		}
	}
	long := strings.Repeat("x", 4096)
	for i := range MaxFailures {
		r.Failed(&tail.Event{Status: 500, Method: long, Host: long, Path: long, Reason: long, User: fmt.Sprint(i, long), Upstream: long, FailedUpstream: long})
	}
	var most uint64
	for ; now < epoch+day; now += hour {
		load()
		r.Tick(unix(now))
		live, _ := heap()
		most, peak[r.totals], peak[r.details] = max(most, live-before), max(peak[r.totals], r.totals.size), max(peak[r.details], r.details.size)
	}
	for h, size := range peak {
		if size < h.budget*85/100 || h.frames[0].Start != epoch {
			t.Fatalf("%d of %d bytes were used, and the frames begin at %d", size, h.budget, h.frames[0].Start-epoch)
		}
	}
	if t.Logf("at most %.1f MiB live", float64(most)/(1<<20)); 2*most > memoryLimit {
		t.Error("that is more than half of the limit")
	}
	reporter := newCluster("a")["a"].Reporter
	reporter.Recorder = r
	q := Query{Kind: Route, Route: sources[0].key.Name, From: unix(epoch), To: unix(now), Limit: MaxRows}
	for name, use := range map[string]func(){
		"save":     func() { _ = r.encode(io.Discard) },
		"sample":   func() { load(); r.Tick(unix(now)) },
		"series":   func() { r.timeline(&q, unix(now)) },
		"ranking":  func() { r.ranking(&q, unix(now)) },
		"failures": func() { reporter.Failures(t.Context(), Query{Limit: MaxRows}) },
	} {
		_, start := heap()
		use()
		_, end := heap()
		if t.Logf("%s allocates %.1f MiB", name, float64(end-start)/(1<<20)); most+end-start > memoryLimit {
			t.Errorf("%s exceeds the limit", name)
		}
	}
}

// BenchmarkDay is the background work of 24 hours in which each route and service has requests in every sample. It
// reports the time for one route and its service in a sample, which is the most that one request can cause, the
// memory, and the resulting steps of a route's series.
func BenchmarkDay(b *testing.B) {
	for _, routes := range []int{100, 1000, activeRoutes} {
		b.Run(fmt.Sprint(routes), func(b *testing.B) {
			for b.Loop() {
				simulateDay(b, routes)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

func simulateDay(b *testing.B, routes int) {
	b.Helper()
	sources, random := fleet(routes, 10), rand.New(rand.NewPCG(1, 0))
	before, _ := heap()
	r, now := NewRecorder(), int64(epoch)
	var busy time.Duration
	var most uint64
	for due := now; now < epoch+day; now += tick {
		for i := range sources {
			sources[i].count(nil, 200+300*(random.IntN(100)/99), 4+random.IntN(4), 1)
		}
		began := time.Now()
		for i := range sources {
			r.Changed(sources[i].key, &sources[i].meter, &sources[i])
		}
		if r.Tick(unix(now)); now >= due {
			_ = r.encode(io.Discard) // it cannot fail
			due = now + int64(savePause(int64(r.details.size+r.totals.size)).Seconds())
		}
		if busy += time.Since(began); now%hour == 0 {
			live, _ := heap()
			most = max(most, live-min(before, live))
		}
	}
	b.ReportMetric(float64(busy)/float64(routes)/(day/tick), "ns/route")
	b.ReportMetric(100*busy.Seconds()/day, "%core")
	b.ReportMetric(float64(most)/(1<<20), "MiB")
	for name, seconds := range map[string]int64{"15m": 15 * minute, "1h": hour, "24h": day} {
		q := last(seconds, now)
		q.Route = sources[0].key.Name
		b.ReportMetric(float64(r.timeline(q, unix(now)).Step), "s/step-"+name)
	}
	began := time.Now()
	r.ranking(&Query{Kind: Route, To: unix(now)}, unix(now))
	b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms/ranking")
}
