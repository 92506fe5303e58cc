package importexport

import (
	"path"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/importer/reimport"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// projectNames keeps the routes and services of an OpenAPI project apart from those of other APIs. Their names come
// from operation IDs and titles, such as health, which are unique only within one description.
type projectNames struct {
	target  *importTarget
	project string
	adopt   bool // whether the project may take over resources of other projects
}

// renameClashing renames the imported services and routes whose names are used by another API, and points the routes to
// the renamed services. It edits them in place.
func (n projectNames) renameClashing(services []*resource.Service, routes []*resource.Route) {
	storedByClaim := map[string]*resource.Route{}
	for _, route := range reimport.OfType[*resource.Route](n.target.stored) {
		storedByClaim[firstClaimOf(route)] = route
	}

	taken := map[resource.Key]bool{}       // the names that this import uses
	previousService := map[string]string{} // by imported name, the stored service that now has its routes
	for _, route := range routes {
		taken[route.Key()] = true
		if old := storedByClaim[firstClaimOf(route)]; old != nil {
			previousService[route.Service] = old.Service
		}
	}
	for _, service := range services {
		taken[service.Key()] = true
	}

	newServiceNames := map[string]string{} // by imported name
	for _, service := range services {
		name := n.claimServiceName(service, previousService[service.Name], taken)
		newServiceNames[service.Name] = name
		service.Name = name
	}

	for _, route := range routes {
		if name, ok := newServiceNames[route.Service]; ok {
			route.Service = name
		}
		route.Name = n.claimRouteName(route, storedByClaim[firstClaimOf(route)], taken)
	}
}

// firstClaimOf returns a string such as "GET /pets", which identifies requests that a route matches. It serves to
// recognize the stored version of the route, whatever that is named.
func firstClaimOf(route *resource.Route) string { return route.Claims()[0].Token }

// claimServiceName is [projectNames.claimName] for a service.
func (n projectNames) claimServiceName(
	service *resource.Service, previousName string, taken map[resource.Key]bool,
) string {
	key := service.Key()
	stored := n.target.StoredResource(key)
	// Users create a service named after the API's title so that the import takes it over. So a service that belongs to
	// no project and to no other import is no clash.
	unowned := stored != nil && stored.Metadata().Project == "" && !n.target.IsFromOtherImport(key)
	return n.claimName(key, previousName, unowned || n.adopt, taken)
}

// claimRouteName is [projectNames.claimName] for a route. previous is the stored route with the same first claim, or
// nil.
func (n projectNames) claimRouteName(route, previous *resource.Route, taken map[resource.Key]bool) string {
	previousName := ""
	if previous != nil {
		previousName = previous.Name
	}

	stored, isStored := n.target.StoredResource(route.Key()).(*resource.Route)
	isSameRoute := isStored && (slices.Equal(stored.Paths, route.Paths) || (n.adopt && stored.Service == route.Service))
	return n.claimName(route.Key(), previousName, isSameRoute, taken)
}

// claimName returns the name for an imported resource, and marks it as taken. The name is one of these:
//
//   - the plain name, key.Name
//   - the plain name with the project's name as a prefix
//   - previousName, the name of the stored resource that now serves the same requests ("" if there is none)
//
// mayTakeOver is true if the stored resource with the plain name is a version of this one, whoever owns it.
func (n projectNames) claimName(
	key resource.Key,
	previousName string,
	mayTakeOver bool,
	taken map[resource.Key]bool,
) string {
	prefixed := key
	prefixed.Name = path.Base(n.project) + "-" + key.Name
	prefixed.Name = prefixed.Name[:min(len(prefixed.Name), resource.MaxNameLength)]
	previous := key
	previous.Name = previousName

	hasFormerPrefix := n.adopt && strings.HasSuffix(previousName, "-"+key.Name) // the project is being renamed
	plainNameIsFree := n.target.StoredResource(key) == nil || n.owns(key)
	switch {
	case !n.owns(key) && n.owns(prefixed) && !taken[prefixed]: // keep the prefix even if the clash is gone
		key = prefixed
	case plainNameIsFree || previousName == key.Name: // keep the plain name
	case (n.owns(previous) || hasFormerPrefix) && !taken[previous]: // the plain name clashes: keep the earlier one
		key = previous
	case !mayTakeOver && !taken[prefixed]: // the plain name clashes: add the prefix
		key = prefixed
	}

	taken[key] = true
	return key.Name
}

// owns reports whether a stored resource is a member of the project, or comes from an import of this API without a
// project.
func (n projectNames) owns(key resource.Key) bool {
	stored := n.target.StoredResource(key)
	return stored != nil && (stored.Metadata().Project == n.project || n.target.Owns(key))
}
