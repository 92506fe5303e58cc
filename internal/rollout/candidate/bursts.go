package candidate

import (
	"math"
	"sync"
)

// The costs of starting a burst and of each second in it, as negative logarithms of probabilities. They model a burst
// every few minutes that lasts about 10 seconds.
const (
	burstCost       = 7
	burstSecondCost = 0.1
)

// maxWeight is the number of requests beyond which a second is no stronger evidence of the state.
const maxWeight = 20

// errorLevels are the error rates of the model's states.
var errorLevels = [...]float64{0.003, 0.02, 0.05, 0.1, 0.15, 0.2, 0.3, 0.4, 0.55, 0.7, 0.85, 0.98}

// levelCosts returns the costs of a success and of a failure at each level.
var levelCosts = sync.OnceValue(func() *[len(errorLevels)][2]float64 {
	var costs [len(errorLevels)][2]float64
	for i, p := range errorLevels {
		costs[i] = [2]float64{-math.Log1p(-p), -math.Log(p)}
	}
	return &costs
})

// firstBurstLevel returns the lowest level that counts as a burst, given the usual level. It is about 10 percentage
// points higher.
func firstBurstLevel(usual int) int { return max(usual+2, 3) }

// hypothesis is one way to divide the requests so far into usual ones and bursts.
type hypothesis struct {
	cost          float64    // its negative log-likelihood
	outsideBursts samplePair // the requests outside bursts

	// burst has the requests of the burst in progress, if any, and seconds is its length.
	burst   samplePair
	seconds int
}

// burstFilter separates usual requests from bursts of failures. It runs the Viterbi algorithm on a Gilbert-Elliott
// model, once for each level that the usual rate may have. It looks only at the sum of both groups, so it favours
// neither.
type burstFilter struct {
	// hypotheses has the cheapest ones for each usual level. The first of each list ends outside a burst, and the
	// others end in a burst of each possible level.
	hypotheses [len(errorLevels)][]hypothesis

	lastSecond int        // the last second with requests
	likeliest  hypothesis // the most likely hypothesis
}

// add updates the hypotheses with the requests of one second, and selects the most likely hypothesis. requestsByGroup
// has the requests and failures of the baseline and of the canary. second is the number of that second.
func (f *burstFilter) add(requestsByGroup samplePair, second int) {
	both := requestsByGroup.sum()
	if both.requests == 0 {
		return
	}

	costs := costsByLevel(both)
	elapsed := second - f.lastSecond
	f.lastSecond = second

	lowestCost := math.Inf(1)
	for usualLevel := range errorLevels {
		// For a high usual level, no level may be left for bursts.
		burstLevelCosts := costs[min(firstBurstLevel(usualLevel), len(errorLevels)):]
		if f.hypotheses[usualLevel] == nil {
			f.hypotheses[usualLevel] = make([]hypothesis, 1+len(burstLevelCosts))
		}
		states := f.hypotheses[usualLevel]
		advanceHypotheses(states, costs[usualLevel], burstLevelCosts, requestsByGroup, elapsed)

		for i := range states {
			if cost := states[i].cost - hysteresis(states[i].seconds); cost < lowestCost {
				f.likeliest = states[i]
				lowestCost = cost
			}
		}
	}
}

// costsByLevel returns the cost of one second's requests at each error level. They count as at most maxWeight
// requests.
func costsByLevel(s sample) (costs [len(errorLevels)]float64) {
	weighted := s.scaledBy(min(1, maxWeight/s.requests))
	for i, c := range levelCosts() {
		successCost, failureCost := c[0], c[1]
		costs[i] = (weighted.requests-weighted.failed)*successCost + weighted.failed*failureCost
	}
	return costs
}

// advanceHypotheses is one step of the Viterbi algorithm. It extends the hypotheses for one usual level by the requests
// of a second that comes elapsed seconds after the last one. states[0] ends outside a burst, where the requests cost
// usualCost, and states[1+i] in a burst, where they cost burstLevelCosts[i]. Each state either continues, or is entered
// from the cheapest one.
func advanceHypotheses(
	states []hypothesis, usualCost float64, burstLevelCosts []float64, requests samplePair, elapsed int,
) {
	cheapestSoFar := cheapest(states)
	states[0] = hypothesis{
		cost:          cheapestSoFar.cost + usualCost,
		outsideBursts: cheapestSoFar.outsideBursts.plus(requests),
	}

	for i, cost := range burstLevelCosts {
		state := &states[1+i]
		state.cost += burstSecondCost * float64(elapsed)
		if state.seconds == 0 || state.cost > cheapestSoFar.cost+burstCost { // entering is cheaper
			*state = cheapestSoFar // a burst that only changes its level continues
			state.cost += burstCost
			state.seconds++
		} else {
			state.seconds += elapsed
		}
		state.cost += cost
		state.burst = state.burst.plus(requests)
	}
}

// hysteresis is the evidence that it takes to consider a burst of some length over. A few successes are not enough.
func hysteresis(seconds int) float64 { return float64(min(seconds, 25)) / 5 }

// isLasting reports whether the burst in progress has lasted too long to be a mere burst: as long as the run before it,
// but from 20 to 90 seconds.
func (f *burstFilter) isLasting() bool {
	const shortest, longest = 20, 90
	return f.likeliest.seconds >= min(max(f.lastSecond-f.likeliest.seconds, shortest), longest)
}

func cheapest(all []hypothesis) hypothesis {
	best := 0
	for i := range all {
		if all[i].cost < all[best].cost {
			best = i
		}
	}
	return all[best]
}
