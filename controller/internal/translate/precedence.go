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
	for _, c := range g.drafts {
		for _, host := range c.hosts {
			for _, pattern := range c.patterns {
				at := cell{host: host, pattern: pattern}
				cells[at] = append(cells[at], c)
			}
		}
	}

	for at, competitors := range cells {
		if len(competitors) > 1 {
			g.resolveCell(at, competitors)
		}
	}

	for _, c := range g.drafts {
		g.addRoutesOfDraft(c)
	}
}

// resolveCell marks the drafts of a cell that no request can reach as lost, and those whose order matters as contested.
func (g *gateway) resolveCell(at cell, competitors []*routeDraft) {
	// The lowest rank wins. A stable sort keeps them in the order of age and of rules within a rank.
	slices.SortStableFunc(competitors, func(a, b *routeDraft) int { return cmp.Compare(a.rank, b.rank) })

	portsByCondition := map[string]portSet{} // the ports that earlier drafts serve; "" is no condition
	var conditional []*routeDraft
	var used, shared portSet // the ports of at least one, and of several, conditional drafts
	for _, c := range competitors {
		// On all its ports, an earlier draft has the same condition or none.
		if c.ports&^(portsByCondition[""]|portsByCondition[c.when]) == 0 {
			c.lost = append(c.lost, at)
			continue
		}
		portsByCondition[c.when] |= c.ports
		if c.when != "" || g.portCondition(c.ports) != "" {
			conditional = append(conditional, c)
			shared |= used & c.ports
			used |= c.ports
		}
	}

	for _, c := range conditional {
		c.contested = c.contested || c.ports&shared != 0
	}
}

// addRoutesOfDraft adds one DGate route for a draft, or one for each pattern if these differ in their hosts or
// rewrites.
func (g *gateway) addRoutesOfDraft(c *routeDraft) {
	if c.lost == nil && c.action.rewrite == nil {
		g.addDGateRoute(c, c.hosts, c.patterns)
		return
	}

	for _, pattern := range c.patterns {
		hosts := slices.DeleteFunc(slices.Clone(c.hosts), func(host string) bool {
			return slices.Contains(c.lost, cell{host, pattern})
		})
		if len(hosts) > 0 {
			g.addDGateRoute(c, hosts, []string{pattern})
		}
	}

	// It has lost all its cells. That is expected only of error routes and fallbacks, which rank from rankWidened on.
	if len(c.lost) == len(c.hosts)*len(c.patterns) && c.rank < rankWidened {
		g.statusOf(c.route.ref.Kind, c.route.object).addWarning(
			"a rule for %s%s gets no requests on %s, because an older route or an earlier rule has the same match",
			c.hosts[0], c.patterns[0], g.Ref,
		)
	}
}

// addDGateRoute adds the DGate route for some hosts and patterns of a draft, with the resources that it needs.
func (g *gateway) addDGateRoute(c *routeDraft, hosts, patterns []string) {
	if hosts[0] == "" { // all hosts
		hosts = nil
	}

	matchJSON := encode(struct {
		Hosts []string `json:"hosts,omitempty"`
		Paths []string `json:"paths"`
		When  string   `json:"when,omitempty"`
	}{hosts, patterns, allOf(g.portCondition(c.ports), c.when)})

	// The name depends on what the route matches, so editing its action keeps its statistics.
	name := c.namePrefix() + "-" + digestOf(string(matchJSON)).shortHex()
	body := joinObjects(matchJSON, c.body)
	if c.action.rewrite != nil {
		body = joinObjects(body, encode(fields{"rewrite": rewriteFor(patterns[0], c.action.rewrite)}))
	}

	tags := append(revisionTags(c.action.revision), reasonTags(c.fault)...)
	resource := newResource(g.Namespace, Key{Kind: "route", Name: name}, c.route.ref, body, tags...)
	resource.Cause = c.cause
	resource.Filler = c.action.filler

	g.addResources(c.action.needs...)
	g.addResources(resource)
}

// namePrefix returns the beginning of the names of a draft's routes. DGate tries routes in the order of their names, so
// if the draft is contested, these sort by rank, age, object and rule.
func (c *routeDraft) namePrefix() string {
	name := c.route.ref.Namespace + "." + c.route.ref.Name
	if c.rank == rankNoRoute {
		return "no-route" // sorts after all ranks
	}
	if !c.contested {
		return name
	}
	created := max(c.route.object.GetCreationTimestamp().Unix(), 0)
	// The two hyphens sort the object a before the object a-b.
	return fmt.Sprintf("%s-%010d-%s--%02d", c.rank, created, name, c.ruleIndex)
}
