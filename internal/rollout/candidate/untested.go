package candidate

import (
	"fmt"
	"slices"
	"strings"
)

// path joins the kind and the given fields of the key, as far as it has them.
func (c Change) path(fields ...string) string {
	path := []string{c.Kind}
	for _, field := range fields {
		if value := c.Key[field]; value != "" {
			path = append(path, value)
		}
	}
	return strings.Join(path, "/")
}

// Name returns the resource as KIND/NAMESPACE/NAME.
func (c Change) Name() string { return c.path("namespace", "collection", "name", "id") }

// Is reports whether name is the result of [Change.Name], with or without the namespace.
func (c Change) Is(name string) bool {
	return name == c.Name() || name == c.path("collection", "name", "id")
}

// recordUntested lists in r.Untested the changes that no request has exercised. It returns why they make a rehearsal (a
// replay of live requests against the changes) inconclusive, or "". accepted names the changes that need not be tested.
func (r *Report) recordUntested(accepted []string) string {
	// The sets hold indexes of r.Changes. inUse has the changes whose resources were in use before the rehearsal.
	exercised := setOf(r.Exercised)
	reached := setOf(r.Reached)
	inUse := setOf(r.InUse)
	var inUseButUntested []string
	allAccepted := len(accepted) > 0 // whether the user has accepted every untested change

	for i, c := range r.Changes {
		if exercised[i] {
			continue
		}
		r.Untested = append(r.Untested, c)
		if reached[i] {
			r.Uncompared = append(r.Uncompared, c)
		}

		if slices.ContainsFunc(accepted, c.Is) {
			continue
		}
		allAccepted = false
		if inUse[i] && c.Action != "created" {
			inUseButUntested = append(inUseButUntested, c.Name())
		}
	}

	if len(r.Untested) == len(r.Changes) && !allAccepted {
		return "no decided request exercised the changes"
	}
	if len(inUseButUntested) == 0 {
		return ""
	}

	const shown = 10
	if more := len(inUseButUntested) - shown; more > 0 {
		inUseButUntested = append(inUseButUntested[:shown], fmt.Sprintf("and %d more", more))
	}
	names := strings.Join(inUseButUntested, ", ")
	return "in use, but not exercised: " + names + " (send requests, or use --accept-untested)"
}

func setOf(positions []int) map[int]bool {
	set := map[int]bool{}
	for _, i := range positions {
		set[i] = true
	}
	return set
}
