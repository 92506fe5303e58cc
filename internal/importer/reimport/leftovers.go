package reimport

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Leftovers returns the stored resources of an earlier import without a project that the files no longer have.
func (im *Import) Leftovers(imported []resource.Object) (leftovers []resource.Object) {
	needed := map[resource.Key]bool{}
	for _, obj := range imported {
		needed[obj.Key()] = true
		if route, ok := obj.(*resource.Route); ok {
			needed[serviceOf(route)] = true // --service may select a service of the earlier import
		}
	}

	for _, obj := range im.stored {
		if im.Owns(obj.Key()) && !needed[obj.Key()] {
			leftovers = append(leftovers, obj)
		}
	}
	return leftovers
}

// DisplacedRoutes returns the leftover routes whose requests an imported route has under another name. The server does
// not store both.
func (im *Import) DisplacedRoutes(imported []resource.Object) (displaced []resource.Key) {
	importedByClaim := indexByClaim(imported)
	isImported := func(claim resource.Claim) bool { return importedByClaim[claim.Token] != nil }
	for _, route := range OfType[*resource.Route](im.Leftovers(imported)) {
		if slices.ContainsFunc(route.Claims(), isImported) {
			displaced = append(displaced, route.Key())
		}
	}
	return displaced
}

// UnadoptedWarnings warns about the leftovers that no import will delete, which are all but the displaced routes.
func (im *Import) UnadoptedWarnings(imported []resource.Object) (warnings lint.Findings) {
	displaced := im.DisplacedRoutes(imported)
	for _, obj := range im.Leftovers(imported) {
		if key := obj.Key(); !slices.Contains(displaced, key) {
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s is from an import without a project, and stays until you delete it", key,
			))
		}
	}
	return warnings.LimitPerRule()
}
