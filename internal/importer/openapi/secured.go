package openapi

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// digestTag is the prefix of a tag that holds the hash of the guards that an import has written for a route. It tells
// a later import that the description's security requirements were enforced.
const digestTag = "import-digest:"

// digestOf returns the digest tag for a route's guards.
func digestOf(guards []step) string {
	// Decoding and encoding again gives equal values the same JSON.
	canonical, _ := decode(encode(guards))
	return fmt.Sprintf("%s%.6x", digestTag, sha256.Sum256(encode(canonical)))
}

func recordedDigest(tags []string) string {
	if i := slices.IndexFunc(tags, func(tag string) bool { return strings.HasPrefix(tag, digestTag) }); i >= 0 {
		return tags[i]
	}
	return ""
}

// RecordGuards tags the routes that have guards, for [Result.CheckSecurity] in a later import.
func (f *Result) RecordGuards() {
	for _, route := range f.Routes {
		if guards := guardsOf(route.Use); guards != nil {
			route.Tags = append(route.Tags, digestOf(guards))
		}
	}
}

// CheckSecurity returns an error if an earlier import has enforced the API's security requirements, and this one, run
// without --security, would leave a route unguarded. owns reports whether the earlier import has created a route.
func (f *Result) CheckSecurity(existing []*resource.Route, owns func(resource.Key) bool) error {
	if f.enforcesSecurity || !wasSecuredByImport(existing, owns) {
		return nil
	}

	stored := map[string]bool{}
	for _, route := range existing {
		stored[route.Name] = true
	}

	for _, route := range f.Routes {
		// A stored route whose operation has no requirements was already open.
		wouldBeSecured := !stored[route.Name] || f.hasRequirements[route]
		if wouldBeSecured && !f.openToEveryone[route] && guardsOf(route.Use) == nil {
			return fmt.Errorf(
				"the route %s would have no authentication, although an earlier import enforced the security requirements; pass --security",
				route.Name,
			)
		}
	}
	return nil
}

// wasSecuredByImport reports whether an earlier import has written guards for security requirements into one of the
// routes that it owns.
func wasSecuredByImport(routes []*resource.Route, owns func(resource.Key) bool) bool {
	// The step that blocks a route with an unconverted Kong extension is written even without --security.
	kongOnlyDigest := digestOf([]step{{"caddy": encode(closedByKongDirective)}})
	guardPolicies := slices.Concat(authenticators, []string{"caddy", "module"})
	return slices.ContainsFunc(routes, func(route *resource.Route) bool {
		digest := recordedDigest(route.Tags)
		gotGuards := owns(route.Key()) && digest != "" && digest != kongOnlyDigest
		return gotGuards && indexOfPolicy(stepsOf(route.Use), guardPolicies...) >= 0
	})
}
