package translate

import (
	"cmp"
	"fmt"
	"slices"
)

// cell is a host and a pattern. DGate picks the cell of a request as the Gateway API would. Within a cell, it tries the
// routes with a condition in the order of their names, and then the one without. It rejects equal conditions.
type cell struct{ host, pattern string }

// addWinningRoutes turns the drafts into DGate routes that have the Gateway API's precedence. A draft is one match of a
// rule, and competes with those that share one of its cells.
func (g *gateway) addWinningRoutes() {
	cells := make(map[cell][]*routeDraft, 2*len(g.drafts))
	for _, draft := range g.drafts {
		for _, host := range draft.hosts {
			for _, pattern := range draft.patterns {
				key := cell{host: host, pattern: pattern}
				cells[key] = append(cells[key], draft)
			}
		}
	}

	for at, competitors := range cells {
		if len(competitors) > 1 {
			g.resolveCell(at, competitors)
		}
	}

	for _, draft := range g.drafts {
		g.addRoutesOfDraft(draft)
	}
}

// resolveCell compares the drafts that share the cell at. If no request in the cell can reach a draft, it adds the cell
// to that draft's lostCells. If several drafts with conditions share a port, their order matters, so it sets their
// needsOrderedName.
func (g *gateway) resolveCell(at cell, competitors []*routeDraft) {
	// The lowest rank wins. The sort is stable, so drafts of equal rank stay ordered by the age of their route, then by
	// rule.
	slices.SortStableFunc(competitors, func(a, b *routeDraft) int { return cmp.Compare(a.rank, b.rank) })

	// A portSet is a bit mask of the Gateway's ports.
	portsByCondition := map[string]portSet{} // the ports that earlier drafts serve; "" is no condition
	var conditional []*routeDraft
	var usedPorts, sharedPorts portSet // the ports of at least one, and of several, conditional drafts
	for _, draft := range competitors {
		// An earlier draft takes the requests on its ports if it has the same condition, or none.
		takenPorts := portsByCondition[""] | portsByCondition[draft.condition]
		if draft.ports&^takenPorts == 0 {
			draft.lostCells = append(draft.lostCells, at)
			continue
		}
		portsByCondition[draft.condition] |= draft.ports
		if draft.condition != "" || g.portCondition(draft.ports) != "" {
			conditional = append(conditional, draft)
			sharedPorts |= usedPorts & draft.ports
			usedPorts |= draft.ports
		}
	}

	for _, draft := range conditional {
		draft.needsOrderedName = draft.needsOrderedName || (draft.ports&sharedPorts != 0)
	}
}

// addRoutesOfDraft adds one DGate route for a draft, or one for each pattern if these differ in their hosts or
// rewrites.
func (g *gateway) addRoutesOfDraft(draft *routeDraft) {
	if draft.lostCells == nil && draft.action.pathRewrite == nil {
		g.addDGateRoute(draft, draft.hosts, draft.patterns)
		return
	}

	for _, pattern := range draft.patterns {
		hosts := slices.DeleteFunc(slices.Clone(draft.hosts), func(host string) bool {
			return slices.Contains(draft.lostCells, cell{host, pattern})
		})
		if len(hosts) > 0 {
			g.addDGateRoute(draft, hosts, []string{pattern})
		}
	}

	// Warn if the draft has lost all its cells. That is expected of the drafts that only stand in for an invalid rule
	// or serve as a fallback, whose ranks are rankWidened or greater.
	if len(draft.lostCells) == len(draft.hosts)*len(draft.patterns) && draft.rank < rankWidened {
		g.ensureStatus(draft.route.ref.Kind, draft.route.object).addWarning(
			"a rule for %s%s gets no requests on %s, because an older route or an earlier rule has the same match",
			draft.hosts[0], draft.patterns[0], g.Ref,
		)
	}
}

// addDGateRoute adds the DGate route for some hosts and patterns of a draft, with the resources that it needs.
func (g *gateway) addDGateRoute(draft *routeDraft, hosts, patterns []string) {
	if hosts[0] == "" { // all hosts
		hosts = nil
	}

	var selector struct {
		Hosts []string `json:"hosts,omitempty"`
		Paths []string `json:"paths"`
		When  string   `json:"when,omitempty"`
	}
	selector.Hosts = hosts
	selector.Paths = patterns
	selector.When = allOf(g.portCondition(draft.ports), draft.condition)
	matchJSON := encode(selector)

	// The name depends on what the route matches, so editing its action keeps its statistics.
	name := draft.namePrefix() + "-" + digestOf(string(matchJSON)).shortHex()
	body := joinObjects(matchJSON, draft.actionJSON)
	if draft.action.pathRewrite != nil {
		body = joinObjects(body, encode(fields{"rewrite": rewriteFor(patterns[0], draft.action.pathRewrite)}))
	}

	tags := append(revisionTags(draft.action.revision), problemTags(draft.fault)...)
	resource := newResource(g.Namespace, Key{Kind: "route", Name: name}, draft.route.ref, body, tags...)
	resource.RejectionKey = draft.rejectionKey
	resource.IsStub = draft.action.isStub // a stub only responds with 404 or 500

	g.addResources(draft.action.neededResources...)
	g.addResources(resource)
}

// namePrefix returns the beginning of the names of a draft's routes. DGate tries routes in the order of their names, so
// if the draft's order matters, the prefix sorts by rank, age, object and rule.
func (c *routeDraft) namePrefix() string {
	name := c.route.ref.Namespace + "." + c.route.ref.Name
	if c.rank == rankNoRoute {
		return "no-route" // sorts after all ranks
	}
	if !c.needsOrderedName {
		return name
	}
	created := max(c.route.object.GetCreationTimestamp().Unix(), 0)
	// With two hyphens after the name, an object named "a" sorts before one named "a-b".
	return fmt.Sprintf("%s-%010d-%s--%02d", c.rank, created, name, c.ruleIndex)
}
