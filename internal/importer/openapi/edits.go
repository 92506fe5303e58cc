package openapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// digestTag is the prefix of a tag that holds the hash of what an import has written: the guards of a route (its steps
// that admit only some clients), or the URLs of a service. It lets a later import tell the user's edits from changes in
// the OpenAPI description.
const digestTag = "import-digest:"

// digestOf returns the digest tag for what an import writes, or "" if that is nothing.
func digestOf[T any](written []T) string {
	if len(written) == 0 {
		return ""
	}
	// Decoding and encoding again gives equal values the same JSON.
	canonical, _ := decode(encode(written))
	return fmt.Sprintf("%s%.6x", digestTag, sha256.Sum256(encode(canonical)))
}

func recordedDigest(tags []string) string {
	if i := slices.IndexFunc(tags, func(tag string) bool { return strings.HasPrefix(tag, digestTag) }); i >= 0 {
		return tags[i]
	}
	return ""
}

// withDigestTag returns tags with the digest of written in place of the previous one. It does not modify tags.
func withDigestTag[T any](tags []string, written []T) []string {
	old := recordedDigest(tags)
	next := digestOf(written)
	if old == next {
		return tags
	}
	return slices.DeleteFunc(append(slices.Clone(tags), next), func(tag string) bool { return tag == old || tag == "" })
}

// MergeService returns the service to store in place of an existing one, which may be nil. It keeps the existing URLs,
// unless prune is set and the user has not edited them.
func (f *Result) MergeService(old, imported *resource.Service, prune bool) *resource.Service {
	merged := *cmp.Or(old, imported)
	urlsChanged := imported.URLs != nil && !slices.Equal(merged.URLs, imported.URLs)
	// If the recorded digest still fits the URLs, the user has not edited them.
	if urlsChanged && recordedDigest(merged.Tags) == digestOf(merged.URLs) {
		if prune {
			merged.URLs = imported.URLs
		} else {
			f.Warnings = append(f.Warnings, Warning{
				Rule: lint.ImportKeepsEdit, Place: "servers", Resource: merged.Key(),
				Problem: "has changed, but the service " + merged.Name + " keeps its URL; --prune replaces it",
			})
		}
	}

	if slices.Equal(merged.URLs, imported.URLs) {
		merged.Tags = withDigestTag(merged.Tags, merged.URLs)
	}
	return &merged
}

// HasUserEdits reports whether a service has steps or URLs from the user, which its routes would lose with another
// service.
func (f *Result) HasUserEdits(service *resource.Service) bool {
	return len(service.Steps()) > 0 ||
		(recordedDigest(service.Tags) != digestOf(service.URLs) && !slices.Equal(service.URLs, f.Service.URLs))
}

var authenticators = []string{"key-auth", "jwt", "auth", "oidc"}

// CheckSecurity returns an error if an earlier import has enforced the API's security requirements, and this one, run
// without --security, would leave a route unguarded. owns reports whether the earlier import has created a route. Call
// it after Merge.
func (f *Result) CheckSecurity(existing []*resource.Route, owns func(resource.Key) bool) error {
	if f.enforcesSecurity || !wasSecuredByImport(existing, owns) {
		return nil
	}

	stored := map[string]bool{}
	for _, route := range existing {
		stored[route.Name] = true
	}

	for _, route := range f.Routes {
		// Only a route that is new, or that no import has secured, counts. If a stored route has a digest but no
		// guards, the user has removed them.
		neverSecured := !stored[route.Name] || (f.hasRequirements[route] && recordedDigest(route.Tags) == "")
		if neverSecured && !f.openToEveryone[route] && guardsOf(route.Use) == nil {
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

// isImportedGuardKind reports whether a step is of a kind that an import writes for access: authentication, or a
// response with 501.
func isImportedGuardKind(s step) bool {
	return indexOfPolicy([]step{s}, authenticators...) == 0 || isDirective(closedBySchemeDirective)(s) ||
		isDirective(closedByKongDirective)(s)
}

// guardsOf returns the steps of the kinds that an import writes for access.
func guardsOf(use json.RawMessage) (guards []step) {
	for _, s := range stepsOf(use) {
		delete(s, "guard") // ignore whether the step is declared as a guard
		if isImportedGuardKind(s) {
			guards = append(guards, s)
		}
	}
	return guards
}

// updateGuards merges the imported guards into a stored route. It adds them if the route has none, and replaces those
// of an earlier import unless the user has edited them. It removes a route's last guards only with prune. place is the
// location in the OpenAPI description, for warnings.
func (f *Result) updateGuards(place string, route *resource.Route, imported []step, prune bool) {
	steps, ok := f.mergeGuards(place, route, imported, prune)
	if !ok {
		return
	}

	route.Use = encode(steps)
	route.Tags = withDigestTag(route.Tags, imported)
	if len(steps) == 0 {
		route.Use = nil
	}
}

// mergeGuards returns the steps of a route after updateGuards. ok is false if the route must stay as it is.
func (f *Result) mergeGuards(place string, route *resource.Route, imported []step, prune bool) (_ []step, ok bool) {
	steps := stepsOf(route.Use)
	recorded := recordedDigest(route.Tags) // of the guards that the last import wrote
	descriptionChanged := recorded != digestOf(imported)
	routeUnedited := recorded == digestOf(guardsOf(route.Use))

	outdatedImport := descriptionChanged && routeUnedited && recorded != ""
	// Without --security, imported has no authentication, so it must not replace any.
	if outdatedImport && (f.enforcesSecurity || indexOfPolicy(steps, authenticators...) < 0) {
		if imported == nil && !prune {
			f.warnOfKeptEdit(place, route, "keeps guards that the document no longer has; --prune removes them")
			return nil, false
		}
		firstGuard := slices.IndexFunc(steps, isImportedGuardKind)
		steps = slices.DeleteFunc(steps, isImportedGuardKind)
		return slices.Insert(steps, firstGuard, imported...), true
	}

	closesForKong := isDirective(closedByKongDirective)
	switch {
	case imported == nil:
		return nil, false
	case !hasGuardInPlaceOf(steps, imported):
		return slices.Insert(steps, afterCORSAndIP(steps), imported...), true
	case descriptionChanged && slices.ContainsFunc(imported, closesForKong) && !slices.ContainsFunc(steps, closesForKong):
		// The description has gained a Kong guard that cannot be converted, so make the route respond with 501.
		return slices.Insert(steps, 0, step{"caddy": encode(closedByKongDirective)}), true
	case !includesAllSteps(steps, imported):
		// The route lacks one of the imported guards, but has others.
		f.warnOfKeptEdit(
			place,
			route,
			"keeps the authentication of its existing route, which differs from the document",
		)
		if descriptionChanged && recorded != "" {
			f.IsIncomplete = true
		}
		return nil, false
	}
	return steps, true
}

func (f *Result) warnOfKeptEdit(place string, route *resource.Route, problem string) {
	warning := Warning{Rule: lint.ImportKeepsEdit, Place: place, Resource: route.Key(), Problem: problem}
	f.Warnings = append(f.Warnings, warning)
}

// hasGuardInPlaceOf reports whether steps has a guard that may stand for the imported ones, of which there must be
// some.
func hasGuardInPlaceOf(steps, imported []step) bool {
	if slices.ContainsFunc(steps, isImportedGuardKind) {
		return true
	}
	// A caddy step in imported responds with 501. The user may have replaced it with a caddy or module step.
	return imported[0]["caddy"] != nil && indexOfPolicy(steps, "caddy", "module") >= 0
}

// afterCORSAndIP returns the index of the first step that is neither cors nor ip, or len(steps). New guards go there.
func afterCORSAndIP(steps []step) int {
	for i, s := range steps {
		if s["cors"] == nil && s["ip"] == nil {
			return i
		}
	}
	return len(steps)
}

// includesAllSteps reports whether each step of wanted is included in one of steps; see stepIncludes.
func includesAllSteps(steps, wanted []step) bool {
	for _, want := range wanted {
		if !slices.ContainsFunc(steps, func(s step) bool { return stepIncludes(s, want) }) {
			return false
		}
	}
	return true
}

// stepIncludes reports whether the step have always runs, and has at least the options of the step want.
func stepIncludes(have, want step) bool {
	for policy, options := range want {
		for name, data := range optionsOf(options) {
			a, _ := decode(optionsOf(have[policy])[name])
			if b, _ := decode(data); !reflect.DeepEqual(a, b) {
				return false
			}
		}
	}
	return have["when"] == nil
}
