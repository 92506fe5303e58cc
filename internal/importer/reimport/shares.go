package reimport

import (
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// splitEntriesAsRoutes returns each entry of a route's split as a route with that service, whose steps end with the
// entry's.
func splitEntriesAsRoutes(route *resource.Route) (shares []*resource.Route) {
	var entries []struct {
		Service string            `json:"service"`
		Use     []json.RawMessage `json:"use"`
	}
	_ = json.Unmarshal(route.Split, &entries) // it is valid or empty
	for _, entry := range entries {
		share := *route
		share.Service = entry.Service
		share.Use = joinSteps(splitSteps(route.Use), entry.Use)
		share.Split = nil
		shares = append(shares, &share)
	}
	return shares
}

// keepLostSteps gives a route the steps that its service loses through this import, with keepServiceSteps. For a route
// with a split, it does so for each entry. It returns the services whose steps it has added.
func (p *planner) keepLostSteps(route *resource.Route) (losingServices []string) {
	if p.keepServiceSteps(route) {
		return []string{route.Service}
	}

	var entries []map[string]json.RawMessage
	_ = json.Unmarshal(route.Split, &entries) // it is valid or empty
	for i, share := range splitEntriesAsRoutes(route) {
		if !p.keepServiceSteps(share) {
			continue
		}
		// The share's steps begin with those of the route, which do not belong in the entry.
		entrySteps := splitSteps(share.Use)[len(splitSteps(route.Use)):]
		entries[i]["use"] = joinSteps(entrySteps, nil)
		route.Split, _ = resource.MarshalUnescaped(entries) // it comes from JSON
		if !slices.Contains(losingServices, share.Service) {
			losingServices = append(losingServices, share.Service)
		}
	}
	return losingServices
}

// usesImportedService reports whether a route sends requests to an imported service.
func (p *planner) usesImportedService(route *resource.Route) bool {
	return p.imported[serviceOf(route)] != nil ||
		slices.ContainsFunc(splitEntriesAsRoutes(route), p.usesImportedService)
}
