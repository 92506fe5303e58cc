package candidate

import (
	"math"
	"sync"
)

// The costs of a burst, as negative logarithms of probabilities. They expect one in a few minutes, for about 10
// seconds.
const (
	burstCost       = 7
	burstSecondCost = 0.1
)

// maxWeight is the number of requests beyond which a second is no stronger evidence of the state.
const maxWeight = 20

// levels are the error rates of the states.
var levels = [...]float64{0.003, 0.02, 0.05, 0.1, 0.15, 0.2, 0.3, 0.4, 0.55, 0.7, 0.85, 0.98}

// levelCosts returns the costs of a success and of a failure at each level.
var levelCosts = sync.OnceValue(func() *[len(levels)][2]float64 {
	var costs [len(levels)][2]float64
	for i, p := range levels {
		costs[i] = [2]float64{-math.Log1p(-p), -math.Log(p)}
	}
	return &costs
})

// firstBurstLevel returns the lowest level that is a burst for a usual one: about 10 points higher.
func firstBurstLevel(usual int) int { return max(usual+2, 3) }

// reading is one way to divide the requests so far into usual ones and bursts.
type reading struct {
	cost  float64
	usual pair
	// burst is the one in progress, if any, and seconds is its length.
	burst   pair
	seconds int
}

// burstFilter separates usual requests from bursts of failures. It runs the Viterbi algorithm on a Gilbert-Elliott
// model, once for each level that the usual rate may have. It goes by the sum of both groups, so it favours neither.
type burstFilter struct {
	// readings has the cheapest one for each usual level. The first ends outside a burst, the others in one of each
	// level.
	readings [len(levels)][]reading
	last     int     // second
	best     reading // the most likely
}

func (f *burstFilter) add(p pair, second int) {
	s := p.sum()
	if s.n == 0 {
		return
	}
	var costs [len(levels)]float64
	weighted := s.times(min(1, maxWeight/s.n))
	for i, c := range levelCosts() {
		costs[i] = (weighted.n-weighted.failed)*c[0] + weighted.failed*c[1]
	}
	elapsed, least := second-f.last, math.Inf(1)
	f.last = second
	for level := range levels {
		bursts := costs[min(firstBurstLevel(level), len(levels)):]
		if f.readings[level] == nil {
			f.readings[level] = make([]reading, 1+len(bursts))
		}
		all := f.readings[level]
		from := cheapest(all)
		all[0] = reading{cost: from.cost + costs[level], usual: from.usual.plus(p)}
		for i, cost := range bursts {
			r := &all[1+i]
			r.cost += burstSecondCost * float64(elapsed)
			if r.seconds == 0 || r.cost > from.cost+burstCost {
				*r = from // a burst that only changes its level continues
				r.cost = r.cost + burstCost
				r.seconds = r.seconds + 1
			} else {
				r.seconds += elapsed
			}
			r.cost, r.burst = r.cost+cost, r.burst.plus(p)
		}
		for i := range all {
			if cost := all[i].cost - hysteresis(all[i].seconds); cost < least {
				f.best = all[i]
				least = cost
			}
		}
	}
}

// hysteresis is the evidence that it takes to consider a burst of some length over. A few successes are not enough.
func hysteresis(seconds int) float64 { return float64(min(seconds, 25)) / 5 }

// lasting reports whether the burst in progress is too long to be one: it has lasted as long as the run before it,
// within bounds.
func (f *burstFilter) lasting() bool {
	const shortest, longest = 20, 90
	return f.best.seconds >= min(max(f.last-f.best.seconds, shortest), longest)
}

func cheapest(all []reading) reading {
	best := 0
	for i := range all {
		if all[i].cost < all[best].cost {
			best = i
		}
	}
	return all[best]
}
