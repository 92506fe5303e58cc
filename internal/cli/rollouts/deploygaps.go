package rollouts

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxRoutesNamed is how many routes a line about a gap names.
const maxRoutesNamed = 20

// noteGaps says what the rehearsal and the canary have not tested, or have seen without judging it.
func (d *deployment) noteGaps() {
	if d.rehearsal == nil {
		return
	}
	coverage := d.rehearsal.Coverage

	for _, i := range coverage.Scheduled {
		d.notef("scheduled runs are untested: %s", keyOfChange(d.rehearsal.Changes[i]))
	}

	uncompared := map[string]string{}
	for route, requests := range coverage.Uncompared {
		uncompared[route] = fmt.Sprint(requests)
	}
	d.noteRoutes("responses that the rehearsal could not compare", uncompared)

	onlyOpen := map[string]string{}
	for route, requests := range coverage.Open {
		if hasEndedRequests := coverage.Routes[route] > 0; !hasEndedRequests {
			onlyOpen[route] = fmt.Sprint(requests)
		}
	}
	d.noteRoutes("changed routes that had only open requests, which a rehearsal cannot test", onlyOpen)

	closed := map[string]string{}
	rejected := map[string]string{}
	for route, counts := range d.unjudged {
		if sockets := counts.ClosedSockets; sockets.Canary > 0 {
			closed[route] = fmt.Sprintf("%d with the changes, %d without", sockets.Canary, sockets.Live)
		}
		if counts.AcceptedRejections > 0 {
			rejected[route] = fmt.Sprint(counts.AcceptedRejections)
		}
	}
	d.noteRoutes("WebSockets that a step closed, which the canary does not judge", closed)
	d.noteRoutes("rejections in the canary that were accepted", rejected)
}

// noteRoutes prints a line that lists routes, each with a count. The keys of counts are NAMESPACE/NAME.
func (d *deployment) noteRoutes(label string, counts map[string]string) {
	if len(counts) == 0 {
		return
	}

	var items []string
	for _, route := range slices.Sorted(maps.Keys(counts)) {
		items = append(items, fmt.Sprintf("route %s (%s)", route, counts[route]))
	}
	if more := len(items) - maxRoutesNamed; more > 0 {
		items = append(items[:maxRoutesNamed], fmt.Sprintf("and %d more routes", more))
	}
	d.notef("%s: %s", label, strings.Join(items, ", "))
}
