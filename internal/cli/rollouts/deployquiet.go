package rollouts

import (
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// A rehearsal replays live requests against a change. A quiet route has so few requests that it gets one in a rehearsal
// only by chance. If it does, its response may differ, and if not, it is untested. So that the next attempt passes
// either way, a stopped deployment prints values of --accept for both cases.

// fewRequests is how many requests a rehearsal must have seen for the next one to see any, with a chance of over 99%.
const fewRequests = 6

const quietRouteExplanation = "a value quiet:… is for routes with too few requests for a reliable test; " +
	"it accepts them untested, and with any new headers and bodies, but with no new status"

func (d *deployment) quietAcceptValue(route resource.Key) string {
	return "quiet:" + d.nameForAccept(route)
}

// isTooFewRequests reports whether this number of requests in the rehearsal is so low that chance decides the next
// rehearsal, or the canary, which has until d.deadline to get enough requests.
func (d *deployment) isTooFewRequests(requests uint64) bool {
	expectedByDeadline := float64(requests) * float64(d.deadline) / float64(d.rehearsalDuration)
	return requests < fewRequests || expectedByDeadline < 2*candidate.EnoughRequests
}

func (d *deployment) isQuietRoute(route resource.Key) bool {
	requests, affected := d.rehearsal.Coverage.Routes[route.Namespace+"/"+route.Name]
	return affected && d.isTooFewRequests(requests)
}

// hasFewRequests reports whether the change at a position of the rehearsal's report has had few requests.
func (d *deployment) hasFewRequests(position int) bool {
	return d.isTooFewRequests(d.rehearsal.Coverage.Requests[position])
}

// addPrecautionaryReasons adds the values of --accept that the next attempt may need, because chance decides whether it
// tests quiet changes and routes. They are printed only if something else stops this attempt.
func (d *deployment) addPrecautionaryReasons() {
	for i := range d.rehearsal.Changes {
		if d.hasFewRequests(i) {
			d.addPrecautionsForChange(i)
		}
	}

	coverage := d.rehearsal.Coverage
	for _, name := range slices.Sorted(maps.Keys(coverage.Routes)) {
		namespace, routeName, _ := strings.Cut(name, "/")
		route := routeKey(namespace, routeName)

		// A deleted route needs no precaution, unless another route may take its requests (Diverts). The responses to
		// those are listed under the deleted route's name.
		getsNoMoreRequests := effectOn(d.plan, route).Action == adminapi.Deleted && !coverage.Diverts
		if d.isQuietRoute(route) && !getsNoMoreRequests {
			d.stopReasons = append(d.stopReasons, d.precautionFor(route))
		}
	}
}

// precautionFor returns the precaution for a quiet route. If the route stays as it is, the value names the change that
// affects it, so that one edit needs one value.
func (d *deployment) precautionFor(route resource.Key) stopReason {
	for i, c := range d.rehearsal.Changes {
		key := keyOfChange(c)
		if c.Action == adminapi.Changed && d.hasFewRequests(i) && d.isAffectedThrough(route, key) {
			value := d.untestedReason(key, c.Action).acceptValue
			return stopReason{text: describeQuietChange(key), acceptValue: value, isPrecaution: true}
		}
	}

	blamed := route
	if namespace := (resource.Key{Kind: "namespace", Name: route.Namespace}); d.changesOnly(namespace) {
		blamed = namespace
	}
	return stopReason{text: quietRouteExplanation, acceptValue: d.quietAcceptValue(blamed), isPrecaution: true}
}

// isAffectedThrough reports whether a route stays as it is, and is known to depend on a changed resource.
func (d *deployment) isAffectedThrough(route, changed resource.Key) bool {
	if changed.Kind == "route" {
		return false
	}
	if d.changesOnly(changed) {
		return true
	}

	for i, op := range d.plan.Ops {
		if op.Put != nil && op.Put.Key() == route && d.plan.Effects.PerOperation[i].Action == adminapi.Unchanged {
			isChanged := func(r resource.Reference) bool { return r.Target == changed }
			return slices.ContainsFunc(op.Put.References(), isChanged)
		}
	}
	return false
}

func describeQuietChange(key resource.Key) string {
	return key.String() + " has so few requests that the next attempt may not test it"
}

// addPrecautionsForChange adds the precautions for the change at a position of the rehearsal's report, which has had
// few requests.
func (d *deployment) addPrecautionsForChange(position int) {
	coverage := d.rehearsal.Coverage // its lists Shadowing, InUse and Reached hold positions
	change := d.rehearsal.Changes[position]
	key := keyOfChange(change)
	text := describeQuietChange(key)

	// A shadowing route can take requests from another route that is rarely used.
	if slices.Contains(coverage.Shadowing, position) {
		d.addPrecaution(d.shadowingReason(key).acceptValue, text)
	}

	// The resource was in use before the rehearsal, or a request of the rehearsal has exercised the change.
	hasRequests := slices.Contains(coverage.InUse, position) || slices.Contains(coverage.Reached, position)
	// A new service has no requests of its own yet, but is awaited as soon as a rehearsal reaches it.
	isNewService := d.awaitUpstreams && change.Kind == "service" && change.Action == adminapi.Created
	if !hasRequests && !isNewService {
		return
	}
	// Existing requests cannot test a change that only adds something.
	if d.changeAtOnlyAdds(position) && !d.changesUpstream(position) {
		return
	}

	if change.Kind == "route" && change.Action != adminapi.Deleted {
		d.addPrecaution(d.quietAcceptValue(key), quietRouteExplanation)
	} else {
		d.addPrecaution(d.untestedReason(key, change.Action).acceptValue, text)
	}
}

func (d *deployment) addPrecaution(acceptValue, text string) {
	d.stopReasons = append(d.stopReasons, stopReason{text: text, acceptValue: acceptValue, isPrecaution: true})
}

// changeAtOnlyAdds is [onlyAdds] for the change at a position of the rehearsal's report.
func (d *deployment) changeAtOnlyAdds(position int) bool {
	return onlyAdds(effectOn(d.plan, keyOfChange(d.rehearsal.Changes[position])))
}
