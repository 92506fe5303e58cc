package candidate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// caller is a client whose requests fare the same with and without the change.
type caller struct {
	failing, rejected float64 // shares of its requests
	median            float64 // of its log-normal latency, in milliseconds
}

// regression is what a change adds to the requests of the canary.
type regression struct {
	failing, slow float64 // shares of the requests
}

// rollOutByRequest simulates a rollout with all three limits. Traffic is spread over the callers by a power law of
// random steepness. One caller in four fails, or is rejected, at a rate of up to 100%.
func rollOutByRequest(t *testing.T, random *rand.Rand, clients int, rate float64, added regression) string {
	t.Helper()
	step := max(60, int(400/rate))
	r := newRun(1+2*random.IntN(2), time.Duration(step)*time.Second, 0.05, 0.25, 1)
	r.rec.By, r.rec.Max4xx, r.rec.MaxLatency = ByRequest, new(0.05), time.Millisecond
	callers, skew := make([]caller, clients), 1+9*random.Float64()
	worst := 1.25 // a fifth of the bad callers never succeed
	if added != (regression{}) {
		worst, r.rec.MaxLatency = 0.1, 100*time.Millisecond // harm shows only in requests that would succeed
	}

	for i := range callers {
		callers[i].median = 2 * math.Pow(50, random.Float64())
		switch random.IntN(8) {
		case 0:
			callers[i].failing = worst * random.Float64()
		case 1:
			callers[i].rejected = worst * random.Float64()
		}
	}

	assigned := map[float64]sample{}
	state, _ := r.play(3*((1+extraSteps)*step+int(maxWait.Seconds())), func(int) {
		for at := random.ExpFloat64(); at < rate; at += random.ExpFloat64() {
			i := int(math.Pow(random.Float64(), skew) * float64(clients))
			request, c, status := OpenRequest{Route: Route{Namespace: "n", Name: "r"}}, callers[i], http.StatusOK
			r.rec.assign(&request, strconv.Itoa(i), random.Float64)
			assigned[r.rec.Share] = assigned[r.rec.Share].plus(sampleOf(oneRequest(request.InCanary)))
			took := time.Duration(c.median * math.Exp(random.NormFloat64()/2) * float64(time.Millisecond))
			if request.InCanary {
				c.failing += added.failing
				if random.Float64() < added.slow {
					took += time.Second
				}
			}

			if random.Float64() < c.rejected {
				status = http.StatusTooManyRequests
			}
			request.latency.Store(int64(took))
			r.nodes[random.IntN(len(r.nodes))].CountResponse(&request, status, random.Float64() < c.failing)
		}
	})

	for share, s := range assigned {
		if math.Abs(s.failed-share*s.requests) > 3+6*math.Sqrt(s.requests*share*(1-share)) {
			t.Errorf("the step of %s served %v of %v requests", Percent(share), s.failed, s.requests)
		}
	}
	if state == Aborted && added == (regression{}) {
		t.Log("harmless, at", Percent(r.rec.Share), r.rec.Aborted)
	}

	return state
}

// TestRolloutsByRequest checks that, however traffic is spread among clients, the canary gets its share and at most 1%
// of the decisions are wrong. It produces the figures in SIMULATIONS.md.
func TestRolloutsByRequest(t *testing.T) {
	mark.Thorough(t)
	for i, tt := range []struct {
		name  string
		added regression
		want  string
	}{
		{"harmless", regression{}, Promoted},
		{"errors", regression{failing: 0.1}, Aborted},
		{"slow", regression{slow: 1}, Aborted},
		{"tail", regression{slow: 0.2}, Aborted},
	} {
		for _, clients := range []int{1, 3, 200} {
			random := seedtest.Rand(uint64(100+i), uint64(clients))
			t.Run(fmt.Sprint(tt.name, "-", clients), func(t *testing.T) {
				wrong := 0
				for n := range *rollouts {
					if rollOutByRequest(t, random, clients, []float64{1, 10, 100}[n%3], tt.added) != tt.want {
						wrong++
					}
				}
				t.Logf("%s: %d of %d were not %s", t.Name(), wrong, *rollouts, tt.want)
				if tooManyWrong(wrong, *rollouts) {
					t.Error("more than 1% of the decisions are wrong")
				}
			})
		}
	}
}

func TestLatencyLimit(t *testing.T) {
	const ms = time.Millisecond
	route := Route{Namespace: "n", Name: "r"}
	for name, tt := range map[string]struct {
		share              float64
		limit, live, tried time.Duration // the latencies begin after 20 seconds at 10 ms
		want               string
	}{
		"no limit":           {0.5, 0, 10 * ms, 900 * ms, Promoted},
		"within the limit":   {0.5, 100 * ms, 10 * ms, 105 * ms, Promoted},
		"above the limit":    {0.5, 100 * ms, 10 * ms, 120 * ms, Aborted},
		"both slow down":     {0.5, 100 * ms, 900 * ms, 900 * ms, Promoted},
		"slower than before": {1, 100 * ms, 0, 900 * ms, Aborted},
	} {
		r := newRun(1, time.Minute, tt.share)
		r.rec.MaxLatency = tt.limit
		r.nodes[0].SetEarlierTraffic(map[Route]EarlierTraffic{
			route: {Group{Requests: 500}, Latency{P50: 10 * ms, P95: 10 * ms}},
		})

		state, _ := r.play(1000, func(second int) {
			for i := range 20 {
				request, took := OpenRequest{
					Route:      route,
					InCanary:   i%2 == 0 || tt.share == 1,
					maxLatency: tt.limit,
				}, tt.live
				if second < 20 {
					took = 10 * ms
				} else if request.InCanary {
					took = tt.tried
				}
				request.latency.Store(int64(took))
				r.nodes[0].CountResponse(&request, http.StatusOK, false)
			}
		})

		p95 := r.counts().Latency.Canary.P95
		if state != tt.want {
			t.Errorf("%s: the canary is %s (%q) with a p95 of %s, want %s", name, state, r.rec.Aborted, p95, tt.want)
		}
		if state == Promoted && (p95-tt.tried).Abs() > tt.tried/10 {
			t.Errorf("%s: p95 of the promoted canary = %s, want within 10%% of %s", name, p95, tt.tried)
		}
	}
}

func TestEmptyStepsAreReported(t *testing.T) {
	r := newRun(1, 2*time.Second, 0.05, 0.25, 0.5, 1)
	r.play(6, func(second int) { r.send("r", second == 2, 5, 0, 0) })
	report := NewReport(r.rec, r.now)
	r.judge.CompleteReport(report)
	if !slices.Equal(report.EmptySteps, []float64{0.05, 0.5}) {
		t.Errorf("got %v", report.EmptySteps)
	}
}
