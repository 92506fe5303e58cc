package rollouts

import (
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// It is chance whether a quiet route gets a request in a rehearsal. If it does, its response may differ, and if not,
// it is untested. So that the next attempt passes either way, a stopped deployment prints values for both.

// fewRequests is how many requests a rehearsal must have seen for the next one to see any, with a chance of over 99%.
const fewRequests = 6

const quietText = "each route with a value quiet:route/… has too few requests for a reliable test; " +
	"that value accepts it untested, and with any new headers and bodies, but with no new status"

// hasRules2 reports whether the server has counted the requests of the rehearsal.
func (d *deployment) hasRules2() bool {
	return d.rehearsal != nil && d.rehearsal.Rules >= candidate.Rules2
}

func (d *deployment) quietValue(route resource.Key) string { return "quiet:" + d.subject(route) }

// isFew reports whether so many requests in the rehearsal leave the next one, or the canary, to chance.
func (d *deployment) isFew(requests uint64) bool {
	untilDeadline := float64(requests) * float64(d.deadline) / float64(d.rehearse)
	return d.hasRules2() && (requests < fewRequests || untilDeadline < 2*candidate.Enough)
}

func (d *deployment) isQuietRoute(route resource.Key) bool {
	requests, affected := d.rehearsal.Coverage.Routes[route.Namespace+"/"+route.Name]
	return affected && d.isFew(requests)
}

// isQuietChange takes the position of a change in the rehearsal.
func (d *deployment) isQuietChange(position int) bool {
	return d.isFew(d.rehearsal.Coverage.Requests[position])
}

// addPrecautions adds what could stop the next attempt. It is printed only if something else stops this one.
func (d *deployment) addPrecautions() {
	add := func(r reason) {
		r.precaution = true
		d.reasons = append(d.reasons, r)
	}
	addQuiet := func(route resource.Key) { add(reason{text: quietText, value: d.quietValue(route)}) }

	coverage := d.rehearsal.Coverage
	for i, c := range d.rehearsal.Changes {
		key := keyOfChange(c)
		if !d.isQuietChange(i) {
			continue
		}
		if slices.Contains(coverage.Shadowing, i) {
			add(d.shadowing(key))
		}

		switch {
		case !d.needsTest(i):
		case c.Kind == "route" && c.Action != adminapi.Deleted:
			addQuiet(key)
		default:
			add(d.untested(key, c.Action))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(coverage.Routes)) {
		namespace, routeName, _ := strings.Cut(name, "/")
		route := routeKey(namespace, routeName)
		if d.isQuietRoute(route) && effectOn(d.plan, route).Action != adminapi.Deleted {
			addQuiet(route)
		}
	}
}

// needsTest reports whether the change at a position stops a deployment whose rehearsal does not reach it.
func (d *deployment) needsTest(position int) bool {
	coverage := d.rehearsal.Coverage
	inUse := slices.Contains(coverage.InUse, position) || slices.Contains(coverage.Reached, position)
	return inUse && !onlyAdds(effectOn(d.plan, keyOfChange(d.rehearsal.Changes[position])))
}
