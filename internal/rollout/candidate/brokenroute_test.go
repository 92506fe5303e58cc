package candidate

import (
	"math/rand/v2"
	"net/http"
	"testing"
	"time"
)

// A quiet route that fails with and without the changes, such as one under maintenance, does not abort a canary.
func TestRouteThatAlwaysFails(t *testing.T) {
	t.Parallel()
	healthy, broken := Route{Namespace: "n", Name: "healthy"}, Route{Namespace: "n", Name: "broken"}
	earlierByStatus := map[int]Group{
		http.StatusServiceUnavailable: {Requests: 100, Failures: 100},
		http.StatusGone:               {Requests: 100, Rejected: 100},
	}

	for status, earlier := range earlierByStatus {
		for seed := range uint64(40) {
			random := rand.New(rand.NewPCG(seed, 0))
			r := newRun(1, time.Duration(4+seed%8)*time.Second, 0.05, 0.25, 0.9)
			r.rec.Max4xx = new(DefaultMax4xx)
			r.judge.setEarlier(map[Route]EarlierTraffic{healthy: {Requests: 1200}, broken: {Group: earlier}})

			send := func(route Route, status int) {
				request := OpenRequest{Route: route, InCanary: random.Float64() < r.rec.Share}
				r.nodes[0].CountResponse(&request, status, status >= http.StatusInternalServerError)
			}
			state, _ := r.play(5000, func(int) {
				for range 12 {
					send(healthy, http.StatusOK)
				}
				send(broken, status)
			})

			if state != Promoted {
				t.Errorf("status %d, seed %d: got %s (%s), want promoted", status, seed, state, r.rec.Aborted)
			}
		}
	}
}
