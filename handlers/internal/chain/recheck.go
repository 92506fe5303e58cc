package chain

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// A service's login runs before the modules of the route, although it is listed after them. Such a module could then
// change the path to one for which the login's condition holds. So a step that runs ahead of its listed place, and that
// its condition may skip, has a copy at that place: its recheck. The recheck runs only if the step has not.

// addRechecks marks the steps that run ahead of their listed place, and returns the steps with their rechecks.
func addRechecks(chain *gateway.Chain, steps []step) []step {
	if chain.Order == nil {
		return steps
	}

	rechecksAfter := make([][]step, len(steps))
	for i := range steps {
		lastOvertaken := i
		for later := i + 1; later < len(steps); later++ {
			if chain.Order.ListedAt(later) < chain.Order.ListedAt(i) {
				lastOvertaken = later
			}
		}

		steps[i].runsAhead = lastOvertaken > i
		if steps[i].runsAhead && steps[i].needsRecheck() {
			recheck := steps[i]
			recheck.isRecheck = true
			rechecksAfter[lastOvertaken] = append(rechecksAfter[lastOvertaken], recheck)
		}
	}

	var all []step
	for i, st := range steps {
		all = append(append(all, st), rechecksAfter[i]...)
	}
	return all
}

// needsRecheck reports whether the step may reject a request, and another step can change what its condition reads.
func (st *step) needsRecheck() bool {
	const unchangeable = policyinfo.Client | policyinfo.Connection | policyinfo.Route
	// The steps of an exclusive policy share one position.
	return !st.traits.NeverRejects && !st.traits.Exclusive && !st.when.Reads().ReadsOnly(unchangeable)
}

// linkRechecks sets the field recheckAt of each step that has a recheck. The positions must be final.
func (c *compiled) linkRechecks() {
	for position, st := range c.steps {
		if st.isRecheck {
			original := slices.IndexFunc(c.steps, func(other step) bool { return other.index == st.index })
			c.steps[original].recheckAt = position
		}
	}
}
