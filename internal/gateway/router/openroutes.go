package router

import (
	"slices"
	"strings"
)

// OpenRoutes predicts on which other hosts a router requires the guards of a route that lists hosts; see [Bypass].
// The zero value has no routes.
type OpenRoutes struct {
	prefixes   map[applicationPrefix]bool // of the open routes for all hosts
	takenHosts map[HostKey]bool           // a route for the host gets all its requests
}

// applicationPrefix is the start, in lower case, of the paths that an application gets through a pattern.
type applicationPrefix struct{ application, prefix string }

// Add records a route of the router, which may be open or not.
func (o *OpenRoutes) Add(route *Route) {
	if o.prefixes == nil {
		o.prefixes = map[applicationPrefix]bool{}
		o.takenHosts = map[HostKey]bool{}
	}

	if route.hosts != nil {
		if route.condition == nil && route.Resource.AnyMethod() && slices.Contains(route.Resource.Paths, "/*") {
			for _, host := range route.hosts {
				o.takenHosts[host] = true
			}
		}
		return
	}

	for _, share := range route.ServingRoutes() {
		if !share.listsAdmitter {
			o.addPrefixes(share)
		}
	}
}

func (o *OpenRoutes) addPrefixes(open *Route) {
	for _, destination := range open.Destinations {
		for _, pattern := range open.forwardedPatterns(destination.BasePath) {
			// No guarded pattern is more specific than a constant one.
			if end := strings.IndexAny(pattern.text, "*{"); end >= 0 {
				o.prefixes[applicationPrefix{destination.Application, strings.ToLower(pattern.text[:end])}] = true
			}
		}
	}
}

// MayLeadTo reports whether an open route for all hosts may be a second way to the paths of a guarded route.
func (o *OpenRoutes) MayLeadTo(guarded *Route) bool {
	for _, destination := range guarded.Destinations {
		for _, pattern := range guarded.forwardedPatterns(destination.BasePath) {
			if pattern.text != "/*" && o.hasPrefixOf(destination.Application, strings.ToLower(pattern.text)) {
				return true
			}
		}
	}
	return false
}

func (o *OpenRoutes) hasPrefixOf(application, text string) bool {
	for end := range len(text) + 1 {
		if o.prefixes[applicationPrefix{application, text[:end]}] {
			return true
		}
	}
	return false
}

// MayServe reports whether the routes for all hosts can get a request for a canonical host.
func (o *OpenRoutes) MayServe(host string) bool {
	for key := range keysOfHost(host) {
		if o.takenHosts[key] {
			return false
		}
	}
	return true
}
