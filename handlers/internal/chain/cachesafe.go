package chain

import (
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// mayFollowCache reports whether a cache may stand before a step, which it then skips on a hit. That requires the step
// to treat all requests for a URL alike. Limits and mirrors are the exception: after a cache, they are meant for
// misses.
func mayFollowCache(traits *policyinfo.Traits, condition string) bool {
	switch {
	case !traits.CacheSafe:
		return false
	case condition == "" || traits.ForCacheMisses:
		return true
	}

	// A step with a condition is safe only if the URL decides whether it runs. A step whose policy declares no phase
	// (its place in a chain) might do anything.
	return traits.HasPhase && dependsOnlyOnURL(when.Reads(condition))
}

// capturesDependOnlyOnURL reports whether the placeholders {re.*} of a chain, which hold the groups of regular
// expressions, are known to be determined by the URL. That is so if at least one condition sets them, and every
// condition that sets them reads only the URL.
func capturesDependOnlyOnURL(chain *gateway.Chain, steps []step) bool {
	var readsOfConditions []policyinfo.Reads
	if chain.CaptureCondition != nil { // the route's own condition has regular expressions
		readsOfConditions = append(readsOfConditions, when.Reads(chain.CaptureCondition.When))
	}

	for _, st := range steps {
		if st.traits.PlaceholderReads.SetsCaptures { // in a directive, whose matcher may read anything
			return false
		}
		readsOfConditions = append(readsOfConditions, st.when.Reads())
	}

	anySetsCaptures := false
	for _, reads := range readsOfConditions {
		if reads.SetsCaptures && !dependsOnlyOnURL(reads) {
			return false
		}
		anySetsCaptures = anySetsCaptures || reads.SetsCaptures
	}
	return anySetsCaptures
}

// dependsOnlyOnURL reports whether the result of a condition is determined by the method and the URL, provided that
// the captures that it reads are.
func dependsOnlyOnURL(reads policyinfo.Reads) bool {
	return reads.ReadsOnly(policyinfo.URL | policyinfo.Captures)
}
