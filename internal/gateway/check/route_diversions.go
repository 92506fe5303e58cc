package check

import (
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Diversion says that a change moves requests from one route to another, or from one namespace to another.
type Diversion struct{ From, To resource.Key }

// Diversions returns the diversions that valid changes would cause. complete is false if the patterns are too complex
// to tell.
func (g Changes) Diversions(changes []change.Change) (all []Diversion, complete bool) {
	exposure := uncompiledExposure(changes, g.Table())
	// An opening normally records requests that move to a route with fewer guards. This makes every move an opening.
	exposure.recordAllMoves = true

	for _, d := range exposure.changedDrafts() {
		exposure.findOpeningsIn(d)
	}

	for _, o := range exposure.openings {
		from := o.from.Resource.Key()
		to := o.to.Resource.Key()
		if from != to {
			all = append(all, Diversion{From: from, To: to})
		}
	}

	namespace := resource.MustKind("namespace")
	for _, move := range exposure.hostMoves(changes, !g.Options().NoDefaultNamespace) {
		all = append(all, Diversion{From: namespace.KeyOf(move.from), To: namespace.KeyOf(move.to)})
	}
	return all, !exposure.searchBudget.Exhausted()
}
