package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// coverage returns what the earlier traffic of this node says about the changes of a rehearsal.
func (n *Node) coverage(ctx context.Context, t *gateway.Candidate, inUse []int) candidate.Coverage {
	changes, err := change.ChangesOf(t.Record)
	diversions, complete := check.Changes{Gateway: n.Gateway}.Diversions(changes)
	c := candidate.Coverage{InUse: inUse, Diverts: err != nil || !complete}

	// Unused routes count too: the next rehearsal may see their first request.
	c.Routes = map[string]uint64{}
	addRoute := func(key resource.Key) {
		if t.Record.Rules >= candidate.Rules2 {
			c.Routes[key.Namespace+"/"+key.Name] = 0 // the tally adds its requests
		}
	}
	for _, key := range t.ChangedRoutes(n.Gateway.Table()) {
		addRoute(key)
	}
	if len(diversions) == 0 {
		return c
	}

	used := n.Gateway.InUse(ctx)
	recent := n.trafficBefore(ctx, t.Record)
	shadows := map[resource.Key]bool{}
	for _, d := range diversions {
		if !used[d.From] {
			continue
		}
		c.Diverts = true
		rare := recent[candidate.Route{Namespace: d.From.Namespace, Name: d.From.Name}].Requests < candidate.Enough
		if d.From.Kind == "route" && rare {
			shadows[d.To] = true
			addRoute(d.From)
		}
	}
	c.Shadowing = t.Overlay.Positions(func(key resource.Key) bool { return shadows[key] })
	return c
}
