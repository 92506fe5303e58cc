package candidate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// mix has the shares of the requests that fail, get 404, and take a second longer.
type mix struct{ failing, missing, slow float64 }

// noisyRollout is a canary of the command deploy. Each of its five routes is about a third as busy as the last.
type noisyRollout struct {
	noise, added mix    // for both groups, and for the canary
	only         string // the route that gets added, or "" for all
	brokenOnce   bool   // whether the canary has a further route with one request, which fails

	// route draws the route of a request. Default: one of the five.
	route func(*rand.Rand) int
}

func (n noisyRollout) play(random *rand.Rand, rate float64) (state, reason string, seconds int) {
	r := newRun(1, 5*time.Minute, 0.05, 0.25, 0.9)
	r.rec.By, r.rec.Max4xx, r.rec.MaxLatency = ByRequest, new(DefaultMax4xx), DefaultMaxLatency
	if n.route == nil {
		n.route = func(random *rand.Rand) int { return min(4, int(random.ExpFloat64()/math.Log(3))) }
	}
	if n.brokenOnce {
		r.send("rare", true, 1, 1, http.StatusBadGateway)
	}

	state, seconds = r.play(7200, func(int) {
		for at := random.ExpFloat64(); at < rate; at += random.ExpFloat64() {
			route := strconv.Itoa(n.route(random))
			request, m, status := OpenRequest{Route: Route{Namespace: "n", Name: route}}, n.noise, http.StatusOK
			r.rec.assign(&request, "", random.Float64)
			if request.InCanary && (n.only == "" || n.only == route) {
				m.failing, m.slow = m.failing+n.added.failing, m.slow+n.added.slow
			}

			took := time.Duration(20 * math.Exp(random.NormFloat64()/2) * float64(time.Millisecond))
			if random.Float64() < m.slow {
				took += time.Second
			}
			if random.Float64() < m.missing {
				status = http.StatusNotFound
			}

			request.latency.Store(int64(took))
			r.nodes[0].CountResponse(&request, status, random.Float64() < m.failing)
		}
	})

	return state, r.rec.Aborted, seconds
}

// TestNoisyRollouts produces the figures in SIMULATIONS.md.
func TestNoisyRollouts(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	rates := mark.Sample(t, []int{1}, []int{1, 10, 100})
	t.Parallel()
	usual := mix{failing: 0.003, missing: 0.02}

	for i, tt := range []struct {
		name    string
		rollout noisyRollout
		want    string
	}{
		{"errors and 404s", noisyRollout{noise: usual}, Promoted},
		{"and a slow tail of 5%", noisyRollout{noise: mix{0.003, 0.02, 0.05}}, Promoted},
		{"and a slow tail of 15%", noisyRollout{noise: mix{0.003, 0.02, 0.15}}, Promoted},
		{"one failure in six", noisyRollout{noise: usual, added: mix{failing: 1.0 / 6}}, Aborted},
		{"the same on one route", noisyRollout{noise: usual, added: mix{failing: 1.0 / 6}, only: "1"}, Aborted},
		{"a route with one failure", noisyRollout{noise: usual, brokenOnce: true}, Aborted},
		{"a new slow tail", noisyRollout{noise: usual, added: mix{slow: 0.15}}, Aborted},
	} {
		for _, rate := range rates {
			// Quiet rollouts are both the cheapest to simulate and the hardest to judge.
			runs := *rollouts / int(math.Sqrt(float64(rate)))
			if tt.rollout.brokenOnce { // chance plays no part, and every step is extended
				runs = 1
			}

			random, wrong := seedtest.Rand(uint64(200+i), uint64(rate)), 0
			for range runs {
				if state, reason, _ := tt.rollout.play(random, float64(rate)); state != tt.want {
					wrong++
					t.Log(state, reason)
				}
			}

			t.Logf("%s, %d/s: %d of %d were not %s", tt.name, rate, wrong, runs, tt.want)
			allowed := 0
			if tt.want == Promoted {
				allowed = int(math.Round(float64(runs) / 20))
			}
			if !seedtest.Default() {
				allowed += 2
			}
			if wrong > allowed {
				t.Errorf("%s, %d/s: too many wrong decisions", tt.name, rate)
			}
		}
	}
}

// Among 60 routes, chance always gives one more failures than its baseline. That neither aborts a canary, nor holds it
// for long.
func TestManyRoutes(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	runs := mark.Sample(t, 4, max(20, *rollouts))
	t.Parallel()

	const (
		routes = 60
		// patience is twice the time of the three steps, in seconds.
		patience = 2 * 3 * 300
	)

	alike := func(random *rand.Rand) int { return random.IntN(routes) }
	longTail := func(random *rand.Rand) int { return min(routes-1, int(8*random.ExpFloat64())) }
	noise, harm := mix{failing: 0.007}, mix{failing: 1.0 / 6}

	for i, tt := range []struct {
		name    string
		rollout noisyRollout
		want    string
	}{
		{"routes that are alike", noisyRollout{noise: noise, route: alike}, Promoted},
		{"a long tail", noisyRollout{noise: noise, route: longTail}, Promoted},
		{"one failure in six", noisyRollout{noise: noise, route: alike, added: harm}, Aborted},
		{"the same on one route", noisyRollout{noise: noise, route: longTail, added: harm, only: "1"}, Aborted},
		{"one broken route", noisyRollout{noise: noise, route: alike, added: mix{failing: 1}, only: "1"}, Aborted},
	} {
		for _, rate := range []int{1, 5} {
			t.Run(fmt.Sprint(tt.name, " at ", rate), func(t *testing.T) {
				random, wrong, slow := seedtest.Rand(uint64(300+i), uint64(rate)), 0, 0
				for range runs {
					state, reason, seconds := tt.rollout.play(random, float64(rate))
					if state != tt.want {
						wrong++
						t.Log(state, reason)
					}
					if state == Promoted && seconds > patience {
						slow++
					}
				}
				t.Logf("of %d, %d were not %s, and %d were slow", runs, wrong, tt.want, slow)

				allowed := 1
				if !seedtest.Default() {
					allowed += 2
					// A single route then has only a few failures, which chance sometimes explains.
					if tt.rollout.only != "" && tt.rollout.added == harm && rate == 1 {
						allowed += runs / 4
					}
				}
				if wrong > allowed || slow > allowed+runs/4 {
					t.Error("too many wrong or slow decisions")
				}
			})
		}
	}
}

func TestExpects(t *testing.T) {
	rec := Record{Expected: []Expectation{{"route/n/a", "401"}, {"route/n/gone", AnyRejection}}}
	for _, tt := range []struct {
		resource      string
		status        int
		relayed, want bool
	}{
		{"route/n/a", 401, false, true},
		{"route/n/a", 401, true, false},
		{"route/n/a", 403, false, false},
		{"route/n/b", 401, false, false},
		{"route/n/gone", 404, true, true},
		{"route/n/gone", 502, false, false},
	} {
		if got := rec.Expects([]string{tt.resource}, tt.status, tt.relayed); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}
