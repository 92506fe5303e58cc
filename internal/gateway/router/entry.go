package router

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Entry is a pattern of a route on one of its hosts.
type Entry struct {
	Route         *Route
	Host          HostKey
	Index         int // in the paths of the route
	matcher       *pathtree.Pattern
	foldedPattern func() *pathtree.Pattern // only for routes with guards; compiled on first use
}

// Pattern returns the parsed pattern of the entry.
func (e *Entry) Pattern() *resource.Pattern { return &e.Route.Patterns[e.Index] }

// anyMethod is a request method that every route matches.
const anyMethod = ""

func (e *Entry) serves(method string) bool {
	return method == anyMethod || e.Route.Resource.MatchesMethod(method)
}

// servesOrImplies is like serves, but a route for GET counts for HEAD too, as upstreams run the same handler.
func (e *Entry) servesOrImplies(method string) bool {
	return e.serves(method) || (method == http.MethodHead && e.serves(http.MethodGet))
}

// compareSpecificity orders entries that match the same request by host, then by pattern.
func compareSpecificity(a, b *Entry) int {
	return cmp.Or(a.Host.Compare(b.Host), pathtree.Compare(a.matcher, b.matcher))
}

// Compare orders entries like compareSpecificity. Among equals, those with a condition come first, by the name of their
// route.
func Compare(a, b *Entry) int {
	order := cmp.Or(compareSpecificity(a, b), compareBools(a.Route.condition == nil, b.Route.condition == nil))
	if order != 0 || a.Route.condition == nil {
		return order
	}
	return cmp.Or(cmp.Compare(a.Route.Resource.Name, b.Route.Resource.Name), a.Index-b.Index)
}

// precedes reports whether e wins a request that both entries match. They have the same host and no condition.
func (e *Entry) precedes(other *Entry) bool {
	if order := pathtree.Compare(e.matcher, other.matcher); order != 0 {
		return order < 0
	}
	if e.Route == other.Route || e.Pattern().Equivalent(*other.Pattern()) {
		return compareEntries(e, other) < 0
	}
	// Equally specific, such as two regular expressions. Stored routes rely on this arbitrary order.
	return compareEntries(e, other) > 0
}

// compareEntries orders entries that fit a request equally; the first wins. The store rejects two routes with the same
// method and pattern, with two exceptions: a route may name a method that another has through "*", and older releases
// stored different spellings of one pattern.
func compareEntries(a, b *Entry) int {
	return cmp.Or(
		compareBools(a.Route.Resource.AnyMethod(), b.Route.Resource.AnyMethod()),
		// Earlier releases could match only the patterns that were written in normal form, so those still win.
		compareBools(a.Pattern().Respelled, b.Pattern().Respelled),
		cmp.Compare(a.Route.Resource.Name, b.Route.Resource.Name),
		cmp.Compare(a.Index, b.Index),
	)
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// nonstandardMethods returns the methods that a route names besides the standard ones.
func nonstandardMethods(route *resource.Route) (methods []string) {
	for _, m := range route.Methods {
		if m != "*" && !slices.Contains(resource.Methods, m) {
			methods = append(methods, m)
		}
	}
	return methods
}

// namedMethods returns the sorted methods that any of the routes names besides the standard ones.
func namedMethods[R routable](routes map[string]R) []string {
	found := map[string]bool{}
	for _, route := range routes {
		for _, m := range nonstandardMethods(route.routerRoute().Resource) {
			found[m] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// findClashes returns a description of each combination of method and pattern that several routes have, with the names
// of those routes. The store rejects such routes, but an older release accepted them if one of the patterns was not in
// normal form, such as /%61 for /a.
func findClashes[R routable](routes map[string]R) []string {
	if !anyPatternRespelled(routes) {
		return nil
	}

	// A claim is a combination of host, method, pattern and condition. Equal tokens mean that two claims collide.
	routesByClaim := map[string][]string{}
	for name, route := range routes {
		for _, claim := range route.routerRoute().Resource.Claims() {
			if !slices.Contains(routesByClaim[claim.Token], name) {
				routesByClaim[claim.Token] = append(routesByClaim[claim.Token], name)
			}
		}
	}

	var found []string
	for token, names := range routesByClaim {
		if len(names) > 1 {
			slices.Sort(names)
			found = append(found, token+": "+strings.Join(names, ", "))
		}
	}
	slices.Sort(found)
	return found
}

// anyPatternRespelled reports whether some route has a pattern that was not written in normal form.
func anyPatternRespelled[R routable](routes map[string]R) bool {
	isRespelled := func(pattern resource.Pattern) bool { return pattern.Respelled }
	for _, route := range routes {
		if slices.ContainsFunc(route.routerRoute().Patterns, isRespelled) {
			return true
		}
	}
	return false
}
