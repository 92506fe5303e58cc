package candidate

import "slices"

// Effect is what a [Difference] means for the requests of a route. A report lists a limited number of findings, but
// there are only a few effects for each route, so it can have them all.
type Effect struct {
	// Namespace, Route, NewRoute and Impact are those of the difference.
	Namespace string `json:"namespace,omitempty"`
	Route     string `json:"route,omitempty"`
	NewRoute  string `json:"newRoute,omitempty"`
	Impact    string `json:"impact,omitempty"`
	// Moves is set if the requests go to another upstream than they do now.
	Moves bool `json:"moves,omitempty"`
	// AltersRequest is the result of [Difference.AltersRequest].
	AltersRequest bool `json:"altersRequest,omitempty"`
}

func (d Difference) effect() Effect {
	return Effect{
		Namespace:     d.Namespace,
		Route:         d.Route,
		NewRoute:      d.NewRoute,
		Impact:        d.Impact,
		Moves:         d.Upstream != "" && d.NewUpstream != "",
		AltersRequest: d.AltersRequest(),
	}
}

// Effects returns the effects of all differences that an unattended rehearsal has found, listed or not.
func (c *Counts) Effects() (all []Effect) {
	for _, f := range c.Findings {
		all = append(all, f.effect())
	}
	if c.Coverage != nil {
		all = append(all, c.Coverage.Unlisted...)
	}
	return all
}

// distinct returns the items of two lists in their order, without repetitions.
func distinct[T comparable](a, b []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(slices.Concat(a, b), func(item T) bool {
		isRepeated := seen[item]
		seen[item] = true
		return isRepeated
	})
}
