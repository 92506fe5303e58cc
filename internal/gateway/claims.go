package gateway

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// claim is a pattern of a plan on one of its hosts.
type claim struct {
	plan    *Plan
	host    hostKey
	index   int // in the paths of the route
	matcher *pathtree.Pattern
	folded  func() *pathtree.Pattern // only for plans with guards; compiled on first use
}

func (c *claim) pattern() *resource.Pattern { return &c.plan.patterns[c.index] }

// compareReach orders claims that match the same request by host, then by pattern.
func compareReach(a, b *claim) int {
	return cmp.Or(a.host.compare(b.host), pathtree.Compare(a.matcher, b.matcher))
}

// compareTurns is compareReach, followed by the order of conditions: by the route's name, and no condition last.
func compareTurns(a, b *claim) int {
	order := cmp.Or(compareReach(a, b), compareBools(a.plan.condition == nil, b.plan.condition == nil))
	if order != 0 || a.plan.condition == nil {
		return order
	}
	return cmp.Or(cmp.Compare(a.plan.route.Name, b.plan.route.Name), a.index-b.index)
}

// precedes reports whether c wins a request that both claims match. They have the same host and no condition.
func (c *claim) precedes(other *claim) bool {
	if order := pathtree.Compare(c.matcher, other.matcher); order != 0 {
		return order < 0
	}
	if c.plan == other.plan || c.pattern().Equivalent(*other.pattern()) {
		return compareClaims(c, other) < 0
	}
	// Equally specific, such as two regular expressions. Stored routes rely on this arbitrary order.
	return compareClaims(c, other) > 0
}

// compareClaims orders claims: of those that a request fits equally, the first has it. The store lets
// no two routes have a method and a pattern in common, but for two cases: a route may name a method
// that another one has by "*", and an earlier version of the program told spellings apart.
func compareClaims(a, b *claim) int {
	return cmp.Or(
		compareBools(a.plan.route.AnyMethod(), b.plan.route.AnyMethod()),
		compareBools(a.pattern().Respelled, b.pattern().Respelled), // earlier versions found it only if it was not
		cmp.Compare(a.plan.route.Name, b.plan.route.Name),
		cmp.Compare(a.index, b.index),
	)
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// unusual are the methods that a route names beside the usual ones.
func unusual(route *resource.Route) (methods []string) {
	for _, m := range route.Methods {
		if m != "*" && !slices.Contains(resource.Methods, m) {
			methods = append(methods, m)
		}
	}
	return methods
}

// namedMethods are the methods that routes name beside the usual ones.
func namedMethods(plans map[string]*Plan) []string {
	found := map[string]bool{}
	for _, p := range plans {
		for _, m := range unusual(p.route) {
			found[m] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// clashes tells what several routes claim. That can only be if one of them is written with escapes, and
// was stored by an earlier version of the program.
func clashes(plans map[string]*Plan) []string {
	respelled := false
	for _, p := range plans {
		respelled = respelled || slices.ContainsFunc(p.patterns, func(pattern resource.Pattern) bool { return pattern.Respelled })
	}
	if !respelled {
		return nil
	}
	owners := map[string][]string{}
	for name, p := range plans {
		for _, c := range p.route.Claims() {
			if !slices.Contains(owners[c.Token], name) {
				owners[c.Token] = append(owners[c.Token], name)
			}
		}
	}
	var found []string
	for token, names := range owners {
		if len(names) > 1 {
			slices.Sort(names)
			found = append(found, token+": "+strings.Join(names, ", "))
		}
	}
	slices.Sort(found)
	return found
}
