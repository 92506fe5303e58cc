package rollout

import "github.com/dgate-io/caddy-dgate/internal/rollout/candidate"

// realignRandom returns the result of a pair of replays, unless its changed response only comes from shifted random
// numbers.
//
// Both replays draw from the start of the same sequence. So if one draws a further number, such as an id for a log
// line, all its later numbers differ. A second pair then lets both end at the same place in the sequence instead.
func (c *comparison) realignRandom(first pairResult) pairResult {
	if !first.altersResponse() {
		return first
	}

	aligned := *c
	aligned.skippedByLive = first.live.drawnRandom.Behind(first.cand.drawnRandom)
	aligned.skippedByCand = first.cand.drawnRandom.Behind(first.live.drawnRandom)
	if len(aligned.skippedByLive) == 0 && len(aligned.skippedByCand) == 0 {
		return first
	}

	second := aligned.replayPair()
	if second.undecided != "" || second.altersResponse() {
		return first
	}
	return second
}

// altersResponse reports whether the replays are conclusive, and differ for clients or in stored data.
func (p pairResult) altersResponse() bool {
	return p.undecided == "" && differs(p.Difference) && p.Impact == candidate.ImpactResponse
}
