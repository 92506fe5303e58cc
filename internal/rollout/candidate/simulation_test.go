package candidate

import (
	"flag"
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

var rollouts = flag.Int("rollouts", 12, "harmless and harmful `rollouts` for each row of a simulation")

// run drives the tallies of some nodes and a judge in virtual time, as a node's pilot does.
type run struct {
	rec   *Record
	nodes []*Tally
	judge Judge
	now   time.Time
}

func newRun(nodes int, step time.Duration, shares ...float64) *run {
	r := &run{now: time.Unix(1e9, 0), rec: &Record{Mode: Canary, Share: shares[0], MaxErrors: 0.01}}
	if step > 0 {
		r.rec.Schedule = &Schedule{Shares: shares, Step: step, Due: r.now.Add(step), MinRequests: EnoughRequests}
	}
	for range nodes {
		r.nodes = append(r.nodes, NewTally())
	}
	return r
}

func (r *run) counts() Counts {
	all := make([]Counts, len(r.nodes))
	for i, n := range r.nodes {
		all[i] = n.Counts()
	}
	return Sum(all...)
}

// play calls traffic for each second, and returns the state and the second in which the canary has ended.
func (r *run) play(seconds int, traffic func(second int)) (string, int) {
	for second := range seconds {
		traffic(second)
		r.now = r.now.Add(time.Second)
		switch d := r.judge.Observe(r.rec, r.counts(), len(r.nodes), r.now); {
		case d.AbortReason != "":
			r.rec.Aborted = d.AbortReason
			return Aborted, second + 1
		case d.Advance:
			share, more := r.rec.Schedule.ShareAfter(r.rec.Share)
			if !more {
				return Promoted, second + 1
			}
			r.rec.Share, r.rec.Schedule.Due = share, r.now.Add(r.rec.Schedule.Step)
		}
	}

	return Running, seconds
}

// scenario is the traffic of a rollout to 5%, 25% and 100% of the clients.
type scenario struct {
	rate    float64 // requests a second, as a Poisson process
	step    int     // seconds
	pattern string  // of the background errors
}

// outages returns the error rate of each second. Bursts last 1 to 30 seconds, but at most a quarter of a step, and fail
// 30% to 100% of the requests.
func (s scenario) outages(random *rand.Rand, background float64) func() float64 {
	longest, left, rate := min(30, s.step/4), 0, 0.0
	duty := background / 0.65
	return func() float64 {
		if left == 0 && random.Float64() < duty/(duty+(1-duty)*float64(1+longest)/2) {
			left, rate = 1+random.IntN(longest), 0.3+0.7*random.Float64()
		}
		if left == 0 {
			return 0
		}
		left--
		return rate
	}
}

// simulate adds errors to the first route, of which the canary serves 500 requests if no step is extended.
func (s scenario) simulate(random *rand.Rand, background, added float64) (state string, seconds int) {
	r := newRun(1+2*random.IntN(2), time.Duration(s.step)*time.Second, 0.05, 0.25, 1)
	clients := make([]struct {
		address string
		rank    float64
	}, []int{20, 200, 2000}[random.IntN(3)])

	for i := range clients {
		clients[i].address, clients[i].rank = strconv.Itoa(random.IntN(1e9)), random.Float64()
	}
	routes := []Route{
		{Namespace: "n", Name: "a"},
		{Namespace: "n", Name: "b"},
		{Namespace: "n", Name: "c"},
		{Namespace: "n", Name: "d"},
	}

	first, outage := 500/(s.rate*float64(s.step)*1.3), s.outages(random, background)
	return r.play(3*((1+extraSteps)*s.step+int(maxWait.Seconds())), func(int) {
		usual := 0.0
		switch s.pattern {
		case "independent":
			usual = background
		case "bursts":
			usual = outage()
		}

		for at := random.ExpFloat64(); at < s.rate; at += random.ExpFloat64() {
			u := random.Float64()
			client, risk := clients[1+int(u*math.Sqrt(u)*float64(len(clients)-1))], usual // some send more than others
			if s.pattern == "client" && random.Float64() < background {
				client, risk = clients[0], 1
			}

			request := OpenRequest{InCanary: client.rank < r.rec.Share, Client: client.address, Route: routes[0]}
			if random.Float64() >= first {
				request.Route = routes[1+random.IntN(len(routes)-1)]
			} else if request.InCanary {
				risk += added
			}

			r.nodes[random.IntN(len(r.nodes))].CountResponse(&request, http.StatusOK, random.Float64() < risk)
		}
	})
}

// TestRolloutsAtScale produces the figures in SIMULATIONS.md.
func TestRolloutsAtScale(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	highestRate := mark.Sample(t, 10.0, math.Inf(1))
	var all, allAborted, allMissed int
	for i, s := range []scenario{
		{rate: 1, step: 385}, {rate: 10, step: 60}, {rate: 100, step: 60}, {rate: 1000, step: 60},
	} {
		if float64(s.rate) > highestRate {
			break
		}
		for k, row := range []struct {
			pattern    string
			background float64
		}{
			{"independent", 0},
			{"independent", 0.02},
			{"independent", 0.1},
			{"bursts", 0.02},
			{"bursts", 0.1},
			{"client", 0.02},
			{"client", 0.1},
		} {
			random, n := seedtest.Rand(uint64(i), uint64(k)), *rollouts
			s.pattern = row.pattern
			if s.rate == 1000 && n < 100 { // these take the longest
				n = max(1, n/4)
			}

			t.Run(fmt.Sprint(s.rate, "-", row.pattern, "-", row.background), func(t *testing.T) {
				var aborted, missed, took, longest int
				for range n {
					harmless, seconds := s.simulate(random, row.background, 0)
					harmful, _ := s.simulate(random, row.background, 0.1)
					if harmless == Running || harmful == Running {
						t.Fatal("a rollout has not ended")
					}

					took, longest = took+seconds, max(longest, seconds)
					if harmless == Aborted {
						aborted++
					}
					if harmful == Promoted {
						missed++
					}
				}

				planned := float64(3 * s.step)
				t.Logf(
					"%s: of %d, %d harmless aborted, %d harmful promoted; harmless took %.1f times the plan, at most %.1f",
					t.Name(),
					n,
					aborted,
					missed,
					float64(took)/float64(n)/planned,
					float64(longest)/planned,
				)

				all, allAborted, allMissed = all+n, allAborted+aborted, allMissed+missed
				if tooManyWrong(aborted, n) ||
					tooManyWrong(missed, n) {
					t.Error("more than 1% of the decisions are wrong")
				}
			})
		}
	}
	if tooManyWrong(allAborted, all) || tooManyWrong(allMissed, all) {
		t.Errorf(
			"of %d rollouts, %d harmless ones were aborted, and %d harmful ones promoted", all, allAborted, allMissed,
		)
	}
}

// tooManyWrong reports whether more than 1% were wrong. A short run or another seed gets an allowance for chance.
func tooManyWrong(wrong, of int) bool {
	limit := float64(of) / 100
	if of < 500 || !seedtest.Default() {
		limit += 1 + 3*math.Sqrt(limit)
	}
	return float64(wrong) > limit
}
