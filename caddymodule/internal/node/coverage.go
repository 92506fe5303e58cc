package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// rehearsalCoverage describes what a rehearsal (a replay of live requests against the proposed changes in cand) has to
// cover on this node: which routes are changed, and whether requests are diverted, that is, moved to another route or
// namespace. If the diversions cannot be determined, it assumes that there are some. inUse has the positions, in cand's
// list of changes, of the resources that this node has used.
func (n *Node) rehearsalCoverage(ctx context.Context, cand *gateway.Candidate, inUse []int) candidate.Coverage {
	changes, err := change.ChangesOf(cand.Record)
	diversions, foundAll := check.Changes{Gateway: n.Gateway}.Diversions(changes)
	coverage := candidate.Coverage{InUse: inUse, Diverts: err != nil || !foundAll}

	scheduled := n.Gateway.ModulesOfSchedules(ctx)
	coverage.Scheduled = cand.Overlay.PositionsOfChanges(func(key resource.Key) bool {
		return scheduled[key] && !cand.Overlay.Deletes(key)
	})

	// List unused routes too, because the next rehearsal may see their first request.
	coverage.Routes = map[string]uint64{}
	addRoute := func(key resource.Key) {
		coverage.Routes[key.Namespace+"/"+key.Name] = 0 // the route's request count, filled in later
	}
	for _, key := range cand.ChangedRoutes(n.Gateway.Table()) {
		addRoute(key)
	}
	if len(diversions) == 0 {
		return coverage
	}

	resourcesInUse := n.Gateway.ResourcesInUse()
	earlierTraffic := n.trafficBeforeCandidate(ctx, cand.Record)
	shadowing := map[resource.Key]bool{}
	for _, d := range diversions {
		if !resourcesInUse[d.From] {
			continue
		}
		coverage.Diverts = true
		earlier := earlierTraffic[candidate.Route{Namespace: d.From.Namespace, Name: d.From.Name}]
		isRarelyUsed := earlier.Requests < candidate.EnoughRequests
		// The route d.To shadows d.From if it takes over requests that are too rare for the rehearsal to see.
		if d.From.Kind == "route" && isRarelyUsed {
			shadowing[d.To] = true
			addRoute(d.From)
		}
	}
	coverage.Shadowing = cand.Overlay.PositionsOfChanges(func(key resource.Key) bool { return shadowing[key] })
	return coverage
}
