package check

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// CanaryNotes describes the canaries that affect a request, or did until they were aborted. A canary is a change that
// only a share of the traffic gets. siteNamespace is the namespace that the site selects, or "" if the host decides.
func CanaryNotes(g *gateway.Gateway, siteNamespace string, r *http.Request) (notes []string) {
	table := g.Table()
	n := g.NamespaceFor(table, siteNamespace, r)
	for _, canary := range table.Candidates() {
		rec := canary.Record
		coversRequest := rec.Namespace == "" || (n != nil && n.Resource.Name == rec.Namespace)
		if rec.Mode != candidate.Canary || !coversRequest {
			continue
		}

		name := "a canary"
		if rec.Author != "" {
			name += " by " + rec.Author
		}
		// Stopped is the reason why a node has stopped the canary on its own.
		if reason := cmp.Or(rec.Aborted, canary.Tally.Counts().Stopped); reason != "" {
			notes = append(notes, name+" was aborted: "+reason)
		} else if canary.GetsRequests() {
			notes = append(notes, fmt.Sprintf(
				"%s serves %s; %s", name, candidate.DescribeShare(rec.Share, rec.By),
				canaryEffect(g, canary, table, n, siteNamespace, r),
			))
		}
	}
	return notes
}

// canaryEffect describes what changes for the clients of a canary that send r. n is the request's namespace, or nil.
func canaryEffect(
	g *gateway.Gateway, canary *gateway.Candidate, table *gateway.Table, n *gateway.Namespace,
	siteNamespace string, r *http.Request,
) string {
	current, currentErr := g.MatchIn(table, siteNamespace, r.Clone(r.Context()))
	inCanary, canaryErr := g.MatchCandidate(canary, siteNamespace, r.Clone(r.Context()))
	same := gateway.SameMatch(current, currentErr, inCanary, canaryErr)
	if same && current.Route != nil { // with a split, the change may concern another share of the requests
		sameRoute := func(a, b gateway.Match) bool { return a.Route == b.Route }
		same = slices.EqualFunc(current.Shares(), inCanary.Shares(), sameRoute)
	}

	switch {
	case same && canary.MayAffectIndirectly(current):
		return "they get this route, whose policies and modules see the canary's resources"
	case same:
		return "it does not affect this request"
	case inCanary.Route == nil:
		return "for them, this request has no route"
	case n == nil || inCanary.Route.Names.Namespace != n.Resource.Name:
		return "for them, this request goes to another namespace"
	case inCanary.Route.Share != nil:
		return "the change affects this request, which goes to the split of route " + inCanary.Names().Route
	}
	return "the change affects this request, which passes " + describeRouteParts(inCanary)
}

// describeRouteParts lists what a request passes: the route of m, and its steps, final module and service.
func describeRouteParts(m gateway.Match) string {
	route := m.Route
	parts := []string{"route " + route.Resource.Name}
	if route.Chain != nil {
		for _, step := range route.Chain.Steps {
			parts = append(parts, "step "+cmp.Or(step.Module, step.Policy))
		}
	}
	if route.FinalModule != nil {
		parts = append(parts, "module "+route.Names.Module)
	}
	if route.Service != nil {
		parts = append(parts, "service "+route.Service.Resource.Name)
	}
	return strings.Join(parts, ", ")
}
