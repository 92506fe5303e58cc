package rollouts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const headerEffectPrefix = "header-"

// clientEffectsOf names what a difference changes for clients, such as 401, body or header-Location. Such a name is the
// last part of a value for --accept, as in response:<route>:401.
func clientEffectsOf(diff candidate.Difference) (effects []string) {
	switch {
	case diff.Status == http.StatusTooManyRequests && diff.NewStatus < http.StatusBadRequest && diff.Error == "":
		return nil // a limit was raised
	case diff.NewStatus != 0 && diff.NewStatus != diff.Status:
		return []string{strconv.Itoa(diff.NewStatus)}
	case diff.Error != "":
		effects = []string{"error"}
	case !diff.AltersClientParts(): // the response comes from an upstream instead of the gateway, or the reverse
		return []string{"source"}
	}

	for _, part := range diff.NoticedParts() {
		slug := strings.NewReplacer(" ", "-", "/", "-").Replace(part)
		effects = append(effects, url.QueryEscape(slug))
	}
	return effects
}

func routeKey(namespace, name string) resource.Key {
	return resource.Key{Kind: "route", Namespace: namespace, Name: name}
}

// addReasonsForChangedResponses adds a reason to stop for each way in which the rehearsal has seen the responses of a
// route change, and for each deleted route that still gets requests.
func (d *deployment) addReasonsForChangedResponses(report *candidate.Report) {
	// Count the changed responses that no finding covers. Changed also includes requests that differ only at the
	// upstream.
	unlistedCount := report.Changed - report.ChangedUpstream
	for _, f := range report.Findings {
		if f.Impact == candidate.ImpactResponse {
			unlistedCount -= f.Count
		}

		// Route serves these requests now, and NewRoute would after the change. Either may be empty.
		route := routeKey(f.Namespace, cmp.Or(f.Route, f.NewRoute))
		switch {
		case d.isDeletedWithoutRenaming(route, f.NewRoute):
			d.addUntested(route, adminapi.Deleted)
		case f.Impact == candidate.ImpactResponse:
			d.addReasonsForEffects(route, f.Difference, "responses change: "+f.Text)
		}
	}

	// The value response:unlisted covers the other effects.
	for _, e := range report.Coverage.Unlisted {
		route := routeKey(e.Namespace, e.Route)
		if e.Impact == candidate.ImpactUpstream && d.isDeletedWithoutRenaming(route, e.NewRoute) {
			d.addUntested(route, adminapi.Deleted)
		}
	}

	if unlistedCount > 0 {
		text := fmt.Sprintf("%d responses change in more ways than a report lists", unlistedCount)
		d.addStopReason("response:unlisted", text)
	}
}

// isDeletedWithoutRenaming reports whether the plan deletes a route, and does not create successor, the route that
// would get its requests.
func (d *deployment) isDeletedWithoutRenaming(route resource.Key, successor string) bool {
	deleted := effectOn(d.plan, route).Action == adminapi.Deleted
	renamed := effectOn(d.plan, routeKey(route.Namespace, successor)).Action == adminapi.Created
	return deleted && !renamed
}

// addReasonsForEffects adds a reason to stop, with the given text, for each effect on the clients of a route. The
// route's name is empty for requests that match no route.
func (d *deployment) addReasonsForEffects(route resource.Key, diff candidate.Difference, text string) {
	namespace := resource.Key{Kind: "namespace", Name: cmp.Or(route.Namespace, d.namespace())}
	routeChanged := effectOn(d.plan, route).Action == adminapi.Changed
	onlyNamespaceChanged := !routeChanged && effectOn(d.plan, namespace).Action == adminapi.Changed

	// A new guard or limit is rarely meant for all routes. Accepting it for one must not lock out the clients of
	// another, such as a webhook, that only a later attempt sees.
	locksOut := diff.Status < http.StatusBadRequest && diff.NewStatus/100 == 4
	isEffectOfNamespace := d.changesOnly(namespace) && !locksOut

	for _, effect := range clientEffectsOf(diff) {
		blamed := route
		// What a step of the namespace does appears on whichever routes happen to get requests. If the reason named the
		// route, accepting it would not help, because the next rehearsal would stop for other routes.
		isHeaderOfNamespace := onlyNamespaceChanged && strings.HasPrefix(effect, headerEffectPrefix)
		if route.Name == "" || isHeaderOfNamespace || isEffectOfNamespace {
			blamed = namespace
		}
		d.addResponseReason(route, blamed, effect, text)
	}
}

// addResponseReason adds a reason to stop the deployment for one effect on a route. blamed is that route, or its
// namespace. Each reason has a value for --accept that is printed, and may have alternatives that also accept it.
func (d *deployment) addResponseReason(route, blamed resource.Key, effect, text string) {
	exactValue := d.responseAcceptValue(blamed, effect)
	routeValue := d.responseAcceptValue(route, effect)
	quietValue := d.quietAcceptValue(route)

	// The values for a quiet route, one with very few requests, accept new headers and bodies, but no new status or
	// error.
	_, err := strconv.Atoi(effect)
	isStatusOrError := err == nil || effect == "error"
	precaution := d.precautionFor(route).acceptValue
	switch {
	case isStatusOrError || route.Name == "":
		d.addStopReason(exactValue, text, routeValue)
	case !d.isQuietRoute(route):
		d.addStopReason(exactValue, text, routeValue, quietValue)
	case blamed == route && precaution == quietValue:
		d.addStopReason(quietValue, text, exactValue)
	default:
		d.addStopReason(exactValue, text, routeValue, quietValue, precaution)
	}
}

// changesOnly reports whether a resource is the only one that the deployment changes.
func (d *deployment) changesOnly(key resource.Key) bool {
	changes := d.rehearsal.Changes
	return len(changes) == 1 && keyOfChange(changes[0]) == key
}

func keyOfChange(c candidate.Change) resource.Key {
	key, _ := adminapi.Effect{Kind: c.Kind, Key: c.Key}.ResourceKey()
	return key
}

// addReasonsForUntestedChanges adds a reason to stop for each change that may affect requests of a kind that the
// rehearsal has not seen.
func (d *deployment) addReasonsForUntestedChanges(report *candidate.Report) {
	for i, c := range report.Changes {
		key := keyOfChange(c)
		tested, inUse := coverageOf(report, i)

		// These are the paths, methods and hosts that a route loses, and that no other route takes over.
		droppedText := strings.Join(droppedMatches(d.plan, key), ", ")
		switch {
		case inUse && droppedText != "":
			text := key.String() + " is in use, and would no longer serve " + droppedText
			d.addStopReason("untested:"+d.nameForAccept(key), text)
		case tested: // no reason to stop
		case slices.Contains(report.Coverage.Shadowing, i): // it can take requests from a rarely used route
			d.stopReasons = append(d.stopReasons, d.shadowingReason(key))
		case inUse && !onlyAdds(effectOn(d.plan, key)):
			d.addUntested(key, c.Action)
		}
	}
}

// coverageOf reports whether the rehearsal has tested report.Changes[i], and whether its resource is in use.
func coverageOf(report *candidate.Report, i int) (tested, inUse bool) {
	c := report.Changes[i]
	isDeletion := c.Action == adminapi.Deleted
	reached := slices.Contains(report.Coverage.Reached, i)
	// Missing lists the nodes that have not reported, which may have used anything.
	inUse = slices.Contains(report.Coverage.InUse, i) || (len(report.Missing) > 0 && isDeletion)
	if c.Kind != "route" || !isDeletion {
		return reached, inUse
	}

	// A deleted route that gets requests is in use. It counts as tested only if the rehearsal could compare the
	// responses to one, which may show that the route was renamed.
	key := keyOfChange(c)
	untested := slices.ContainsFunc(report.Untested, func(u candidate.Change) bool { return keyOfChange(u) == key })
	return !untested, inUse || reached
}

// shadowingReason is the reason to stop for a change that takes over the requests of a route whose traffic is too low
// to test the takeover.
func (d *deployment) shadowingReason(key resource.Key) stopReason {
	return stopReason{
		text:        key.String() + " takes requests from a rarely used route",
		acceptValue: "untested:" + d.nameForAccept(key),
	}
}

func (d *deployment) addUntested(key resource.Key, action string) {
	d.stopReasons = append(d.stopReasons, d.untestedReason(key, action))
}

// untestedReason is the reason to stop for a change that has had too few requests.
func (d *deployment) untestedReason(key resource.Key, action string) stopReason {
	if action == adminapi.Deleted {
		text := key.String() + " is in use, and would be deleted"
		if name := d.newNameOf(key); name != "" {
			text = fmt.Sprintf("%s is renamed to %s, but too few requests have tested that", key, name)
		}
		return stopReason{text: text, acceptValue: "deleted:" + d.nameForAccept(key)}
	}

	reason := stopReason{
		text:        key.String() + " is in use, but too few requests have tested the change",
		acceptValue: "untested:" + d.nameForAccept(key),
	}
	if key.Kind != "route" {
		return reason
	}

	// For a route, both "untested:" and "quiet:" accept the reason. "quiet:" is the printed value.
	reason.alternatives = []string{reason.acceptValue}
	reason.acceptValue = d.quietAcceptValue(key)
	return reason
}

// onlyAdds reports whether a change only adds something, and so leaves the requests that a resource gets now as they
// are. Those requests cannot test such a change. A new certificate of a domain counts too, because a rehearsal could
// never test it.
func onlyAdds(e adminapi.Effect) bool {
	if e.Action != adminapi.Changed {
		return e.Action == adminapi.Created
	}

	affectsRequests := func(f resource.Difference) bool {
		switch f.Field {
		case "project":
			return false
		case "tags": // a client's tags can decide its access
			return e.Kind == "consumer" || e.Kind == "key"
		case "cert", "key":
			return e.Kind != "domain"
		case "paths", "patterns", "methods", "hosts":
			return !keepsAllItems(f)
		}
		return true
	}
	return len(e.Fields) > 0 && !slices.ContainsFunc(e.Fields, affectsRequests)
}

// keepsAllItems reports whether a changed list still has all its old items. An empty list stands for everything, so any
// change narrows it.
func keepsAllItems(f resource.Difference) bool {
	var before, after []string
	if json.Unmarshal(f.Old, &before) != nil || json.Unmarshal(f.New, &after) != nil {
		return false
	}

	return len(before) > 0 &&
		!slices.ContainsFunc(before, func(item string) bool { return !slices.Contains(after, item) })
}

// affectsNothing reports whether a complete rehearsal has shown that a canary would have no requests to evaluate.
// r.Touched does not show that, because it includes the requests that were replayed only as a precaution.
func affectsNothing(r *candidate.Report) bool {
	complete := len(r.Missing) == 0 && !r.Restarted && r.Skipped == 0 && len(r.Undecided) == 0
	unused := len(r.Coverage.Reached) == 0 && len(r.Coverage.InUse) == 0 && !r.Coverage.Diverts
	return complete && unused && r.Changed == 0
}
