package rollout

import (
	"cmp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// replayCold compares the versions as they behave once values in dgate/storage have expired, because a hit skips the
// code that computes the value. The first pair of replays has an empty cache, and each further pair keeps one more of
// the hits. That is needed because without an earlier value, such as a session, a request may never get to a later one.
func (c *comparison) replayCold(hits []any) (all []pairResult) {
	sameCode := c.live.Err == nil && c.cand.Err == nil && c.live.Match.SameCode(c.cand.Match)
	for i := range hits {
		cold := *c
		cold.expired = func(key any) bool { return !slices.Contains(hits[:i], key) }
		v := cold.replayBoth()
		v.Cold = true

		if v.undecided != "" {
			if sameCode && len(v.cand.view.Used()) == 0 {
				continue // an unchanged computation, such as fetching a token, says nothing about the change
			}
			v.undecided += ", once dgate/storage has no value"
		}
		all = append(all, v)
	}
	return all
}

// worse returns the result that matters more to the user, or a if they matter equally.
func worse(a, b pairResult) pairResult {
	if b.severity() > a.severity() {
		a, b = b, a
	}
	if differs(a.Difference) && a.Impact == candidate.ImpactUpstream {
		a.Unknown = cmp.Or(a.Unknown, b.Unknown, b.undecided)
	}
	return a
}

// severity ranks a result by how much it matters to the user.
func (v pairResult) severity() int {
	const same, undecided, upstream, response, failure = 0, 1, 2, 3, 4
	switch {
	case v.undecided != "":
		return undecided
	case !differs(v.Difference):
		return same
	case v.Impact == candidate.ImpactUpstream:
		return upstream
	case v.Error == "":
		return response
	}
	return failure
}
