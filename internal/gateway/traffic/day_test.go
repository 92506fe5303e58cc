//go:build unix

package traffic

import (
	"fmt"
	"io"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"
)

// BenchmarkDay is the background work of 24 hours in which each route and service has requests in every sample. It
// reports the processor time for one route and its service in a sample, which is the most that one request can cause,
// the memory, and the resulting steps of a route's series.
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
	sources, random := routeAndServiceCounters(routes, 10), rand.New(rand.NewPCG(1, 0))
	before, _ := heapUsage()
	r, now := NewRecorder(), int64(epoch)
	var busy time.Duration
	var most uint64

	for due := now; now < epoch+day; now += tick {
		for i := range sources {
			sources[i].count(nil, 200+300*(random.IntN(100)/99), 3*perDecade+random.IntN(22), 1)
		}
		began := processorTime()
		for i := range sources {
			r.enqueue(sources[i].key, &sources[i].meter)
		}

		r.Tick(unixTime(now))
		if now >= due {
			_ = r.encode(io.Discard) // it cannot fail
			due = now + int64(savePause(int64(r.detailHistory.size+r.namespaceHistory.size)).Seconds())
		}

		busy += processorTime() - began
		if now%hour == 0 {
			live, _ := heapUsage()
			most = max(most, live-min(before, live))
		}
	}

	b.ReportMetric(float64(busy)/float64(routes)/(day/tick), "ns/route")
	b.ReportMetric(100*busy.Seconds()/day, "%core")
	b.ReportMetric(float64(most)/(1<<20), "MiB")
	for name, seconds := range map[string]int64{"15m": 15 * minute, "1h": hour, "24h": day} {
		q := queryForLast(seconds, now)
		q.Route = sources[0].key.Name
		b.ReportMetric(float64(r.timeline(q, unixTime(now)).Step), "s/step-"+name)
	}

	began := processorTime()
	r.ranking(&Query{Kind: Route, To: unixTime(now)}, unixTime(now))
	b.ReportMetric(float64((processorTime() - began).Milliseconds()), "ms/ranking")
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
