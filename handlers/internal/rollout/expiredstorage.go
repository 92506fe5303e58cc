package rollout

import (
	"cmp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// replayWithExpiredStorage compares the live version and the candidate (the change under test) as they behave once
// values in dgate/storage have expired, because a hit skips the code that computes the value. hits has the keys that
// the request has found there. In the first pair of replays all values have expired, and each further pair keeps one
// more of the hits. That is needed because without an earlier value, such as a session, a request may never get to a
// later one.
func (c *comparison) replayWithExpiredStorage(hits []any) (all []pairResult) {
	sameCode := c.live.Err == nil && c.cand.Err == nil && c.live.Match.RunsSameModules(c.cand.Match)
	for i := range hits {
		cold := *c
		cold.isStorageKeyExpired = func(key any) bool { return !slices.Contains(hits[:i], key) }
		result := cold.replayBoth()
		result.Cold = true

		if result.undecided != "" { // the replays are inconclusive, for this reason
			dependsOnChange := !sameCode || len(result.cand.view.UsedChangePositions()) > 0
			if !dependsOnChange {
				continue // an unchanged computation, such as fetching a token, says nothing about the change
			}
			result.undecided += ", once dgate/storage has no value"
		}
		all = append(all, result)
	}
	return all
}

// moreSevere returns the result that matters more to the user, or a if they matter equally.
func moreSevere(a, b pairResult) pairResult {
	if b.severity() > a.severity() {
		a, b = b, a
	}
	// If only the upstream request is known to differ, keep any reason why the effect on the response is unknown.
	if differs(a.Difference) && a.Impact == candidate.ImpactUpstream {
		a.Unknown = cmp.Or(a.Unknown, b.Unknown, b.undecided)
	}
	return a
}

// severity ranks a result by how much it matters to the user.
func (p pairResult) severity() int {
	const same, undecided, upstream, response, failure = 0, 1, 2, 3, 4
	switch {
	case p.undecided != "":
		return undecided
	case !differs(p.Difference):
		return same
	case p.Impact == candidate.ImpactUpstream:
		return upstream
	case p.Error == "":
		return response
	}
	return failure
}
