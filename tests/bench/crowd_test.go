package bench

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// countFailuresInCrowd has some clients ask for a script of two milliseconds, all at once and one request after the
// other, and counts the answers that are not 200.
func countFailuresInCrowd(server *caddyhttp.Server, clients, requests int) (failed int64) {
	var left, bad atomic.Int64
	left.Store(int64(requests))
	var asking sync.WaitGroup
	for range clients {
		asking.Go(func() {
			for left.Add(-1) >= 0 {
				w := httptest.NewRecorder()
				server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://bench/busy", nil))
				if w.Code != http.StatusOK {
					bad.Add(1)
				}
			}
		})
	}

	asking.Wait()
	return bad.Load()
}

// A script that computes little is never taken for one that computes without end, however many of
// them wait for a processor.
func TestCrowdDoesNotTripCPULimit(t *testing.T) {
	requests := mark.Sample(t, 150, 500)
	if failed := countFailuresInCrowd(benchmarkServer(t, benchmarkResources), 50, requests); failed > 0 {
		t.Errorf("%d of %d answers are not 200, want none", failed, requests)
	}
}

// BenchmarkCrowd tells how long a request takes when so many clients ask at once, and how many fail.
func BenchmarkCrowd(b *testing.B) {
	server := benchmarkServer(b, benchmarkResources)
	for _, clients := range []int{1, 50, 100, 300} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) {
			failed := countFailuresInCrowd(server, clients, b.N)
			b.ReportMetric(float64(failed), "failed")
		})
	}
}
