package reimport

import (
	"slices"
	"time"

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

// Removals returns the leftovers that the user expects to stop working, which the first import with a project deletes.
// With prune, those are all. Otherwise they are the displaced routes, and the valid keys, because whoever removes a key
// from the files means to revoke it.
func (im *Import) Removals(imported []resource.Object, prune bool) (keys []resource.Key) {
	displaced := im.DisplacedRoutes(imported)
	for _, obj := range im.Leftovers(imported) {
		apiKey, isKey := obj.(*resource.APIKey)
		isValidKey := isKey && !apiKey.ExpiresAt.HasPassed(time.Now())
		if prune || isValidKey || slices.Contains(displaced, obj.Key()) {
			keys = append(keys, obj.Key())
		}
	}
	return keys
}

// UnadoptedWarnings warns about the leftovers that are not among [Import.Removals].
func (im *Import) UnadoptedWarnings(imported []resource.Object, prune bool) (warnings lint.Findings) {
	isRemoved := map[resource.Key]bool{}
	for _, key := range im.Removals(imported, prune) {
		isRemoved[key] = true
	}

	for _, obj := range im.Leftovers(imported) {
		if key := obj.Key(); !isRemoved[key] {
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s is from an import without a project, and stays until you delete it", key,
			))
		}
	}
	return warnings.LimitPerRule()
}
