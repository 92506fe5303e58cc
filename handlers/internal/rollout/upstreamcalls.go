package rollout

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// A rehearsal replays requests against a change without calling upstreams. This file records what only a canary, which
// serves the change to real clients, can show: how upstreams respond to it.

// wasRedirected reports whether an upstream has redirected the request, and the canary's version of the rules treats
// redirects like rejections.
func (req *Request) wasRedirected(status int, state *request.State) bool {
	isRedirect := status/100 == 3 && status != http.StatusNotModified
	return isRedirect && req.candidate.Record.Rules >= candidate.Rules2 && state.CalledService() != ""
}

// countAwaitedChanges counts a request of the canary for each awaited change that it has used. A change is awaited if
// the canary must not be promoted until an upstream has responded to a request with that change.
func (req *Request) countAwaitedChanges(state *request.State, succeeded bool) {
	record := req.candidate.Record
	if !req.tallyEntry.InCanary || len(record.Awaited) == 0 {
		return
	}

	// A view of the overlay records which of the canary's changes are used. req.view has the services that hooks and
	// steps have chosen, but not the route or its service, so those are recorded in a second view.
	routeView := req.candidate.Overlay.View(overlay.Baseline)
	if match, calledService := req.candidateMatch.Match, state.CalledService(); calledService != "" {
		noHookRan := func(string) bool { return false }
		proxiedToOwnService := calledService == match.Names().Service
		routeView.RecordUse(match.UsedResources(noHookRan, proxiedToOwnService)...)
	}

	var names []string
	for _, i := range append(routeView.UsedChangePositions(), req.view.UsedChangePositions()...) {
		name := record.Changes[i].Name()
		if slices.Contains(record.Awaited, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	req.candidate.Tally.CountUpstreamCall(names, succeeded)
}
