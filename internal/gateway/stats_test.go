package gateway

import (
	"context"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// Nothing is lost when requests end at the same time.
func TestRouteStatsCountConcurrentResponses(t *testing.T) {
	const each = 200
	var (
		s  RouteStats
		wg sync.WaitGroup
	)

	want := map[Response]uint64{}
	for _, status := range []int{200, 404, 500, 502, 200} {
		want[Response{Status: status}] += each
		wg.Go(func() {
			for range each {
				s.observe(status, time.Millisecond)
			}
		})
	}

	wg.Wait()
	if diff := cmp.Diff(want, maps.Collect(s.Responses())); diff != "" {
		t.Errorf("answers (-want +got):\n%s", diff)
	}
}

// BenchmarkMeasure is what metrics and traces that nobody records add to a request on a route with a
// service and one hook.
func BenchmarkMeasure(b *testing.B) {
	var (
		route   RouteStats
		service upstream.Stats
		hook    script.HookStats
	)

	type key int // as many values as Caddy has in the context of a request
	ctx := b.Context()
	for i := range 8 {
		ctx = context.WithValue(ctx, key(i), i) //nolint:fatcontext // that is what is wanted
	}

	b.ReportAllocs()
	for b.Loop() {
		began := time.Now()
		if telemetry.Traced(ctx) {
			b.Fatal("a trace is recorded")
		}
		for _, took := range []*telemetry.Durations{&service.AttemptDurations, &hook.CallDurations} {
			began := time.Now()
			took.Observe(time.Since(began))
		}
		route.observe(200, time.Since(began))
	}
}
