package openapi

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// step is an element of a use list.
type step = map[string]json.RawMessage

// Merge replaces each route in f.Routes, which come from an OpenAPI description, by an updated copy of the existing
// route for the same requests, if there is one. The copy's first validate step follows the description, and so does its
// authentication unless the user has edited it. The resources for which followsDescription is true can also lose their
// authentication, or get another service. Merge reports whether any route exists already.
func (f *Result) Merge(existing []*resource.Route, followsDescription func(resource.Key) bool) (anyExists bool) {
	m := newRouteMatcher(existing, f.Routes)
	for i, route := range f.Routes {
		place := "paths." + route.Paths[0]
		old, origin := m.counterpart(route)
		oldFollowsDescription := old != nil && followsDescription(origin.Key())

		switch {
		case old == nil:
			f.prepareNewRoute(place, route, m)
		case coversMoreThan(old, route):
			f.recordConflict(place, route, old)
			f.Routes[i] = nil // removed below
		default:
			merged := *old
			oldService := resource.Key{Kind: "service", Namespace: old.Namespace, Name: old.Service}
			if oldFollowsDescription && followsDescription(oldService) {
				merged.Service = route.Service
			}
			f.Routes[i] = f.updatedRoute(place, merged, route, oldFollowsDescription)
			anyExists = true
		}
	}

	f.Routes = slices.DeleteFunc(f.Routes, func(r *resource.Route) bool { return r == nil })
	return anyExists
}

// routeMatcher finds the existing routes that correspond to imported ones. A claim stands for the requests that one
// pattern of a route matches. Routes for the same requests have claims with equal tokens.
type routeMatcher struct {
	byClaim map[string]*resource.Route
	byName  map[string]*resource.Route
	byPath  map[string]*resource.Route // by the first method and the first path
	matched map[*resource.Route]bool   // the existing routes that have the requests of an imported one

	takenNames nameSet         // the names of existing and imported routes
	nameInUse  map[string]bool // the imported names that an existing route has
}

// newRouteMatcher indexes the existing routes, and reserves their names and those of the imported ones.
func newRouteMatcher(existing, imported []*resource.Route) *routeMatcher {
	m := &routeMatcher{
		byClaim:    map[string]*resource.Route{},
		byName:     map[string]*resource.Route{},
		byPath:     map[string]*resource.Route{},
		matched:    map[*resource.Route]bool{},
		takenNames: nameSet{},
		nameInUse:  map[string]bool{},
	}
	const taken = 1 // without a number appended so far

	for _, route := range existing {
		m.takenNames[route.Name] = taken
		m.byName[route.Name] = route
		m.byPath[route.Methods[0]+route.Paths[0]] = route
		for _, claim := range route.Claims() {
			m.byClaim[claim.Token] = route
		}
	}

	for _, route := range imported {
		m.matched[m.byClaim[route.Claims()[0].Token]] = true
		m.nameInUse[route.Name] = m.takenNames[route.Name] > 0
		m.takenNames[route.Name] = taken
	}
	return m
}

// counterpart returns the route into which an imported one is merged, or nil if there is none. That is the existing
// route origin or, for a new variant, a copy of it under a name that is then reserved.
func (m *routeMatcher) counterpart(imported *resource.Route) (old, origin *resource.Route) {
	if route := m.existingVersion(imported); route != nil {
		return route, route
	}
	if imported.When == "" {
		return nil, nil
	}

	// A variant is an operation that differs from another only by its query string, and so has a condition. A new
	// variant must not bypass the steps of the route that now gets its requests, so it starts as a copy of that route.
	plain := resource.Route{Paths: imported.Paths, Methods: imported.Methods}
	base := cmp.Or(m.byClaim[plain.Claims()[0].Token], m.byPath[imported.Methods[0]+imported.Paths[0]])
	if base == nil {
		return nil, nil
	}
	variant := copyForVariant(base, imported)
	if m.nameInUse[imported.Name] {
		variant.Name = m.takenNames.reserveUnique(imported.Name)
	}
	return variant, base
}

// existingVersion returns the existing route for the requests of an imported one, or nil.
func (m *routeMatcher) existingVersion(imported *resource.Route) *resource.Route {
	if route := m.byClaim[imported.Claims()[0].Token]; route != nil {
		return route
	}

	// The user may have added hosts or a condition since the import. A second route would lack those and its guards.
	route := m.byName[imported.Name]
	if route == nil || m.matched[route] {
		return nil
	}
	if slices.Equal(route.Paths, imported.Paths) && slices.Equal(route.Methods, imported.Methods) {
		return route
	}
	return nil
}

// prepareNewRoute edits an imported route without a counterpart so that it can be stored beside the existing ones.
// place is as for [Result.updatedRoute].
func (f *Result) prepareNewRoute(place string, route *resource.Route, m *routeMatcher) {
	claims := route.Claims()
	// A tag records the imported guards, so that a later import can tell whether the user has edited them.
	route.Tags = withDigestTag(route.Tags, guardsOf(route.Use))

	if m.nameInUse[route.Name] {
		namesake := m.byName[route.Name]
		route.Name = m.takenNames.reserveUnique(route.Name)
		if namesake.Service == route.Service {
			f.Warnings = append(f.Warnings, Warning{
				Rule:     lint.ImportChangesAccess,
				Place:    place,
				Resource: route.Key(),
				Problem: "gets the new route " + route.Name + ", without the steps of " + namesake.Name +
					", which keeps its old path",
			})
		}
	}

	// An imported route may have a second, fallback pattern. Drop it if a stored route already has it.
	if len(claims) > 1 && m.byClaim[claims[1].Token] != nil {
		route.Paths = route.Paths[:1]
	}
}

// coversMoreThan reports whether an existing route has methods or paths besides those of an imported one.
func coversMoreThan(old, imported *resource.Route) bool {
	hasOtherPaths := len(old.Paths) > 1 && !slices.Equal(old.Paths, imported.Paths)
	return len(old.Methods) > 1 || old.AnyMethod() || hasOtherPaths
}

// recordConflict records that an imported route is skipped, and that the wider route old stays as it is.
func (f *Result) recordConflict(place string, imported, old *resource.Route) {
	f.Warnings = append(f.Warnings, Warning{
		Rule:     lint.ImportConflict,
		Place:    place,
		Resource: old.Key(),
		Problem:  "is skipped, because the route " + old.Name + " also covers other paths or methods",
	})
	f.IsIncomplete = f.IsIncomplete || guardsOf(imported.Use) != nil
	f.UnchangedRoutes = append(f.UnchangedRoutes, old.Key())
}

// copyForVariant returns a copy of the existing route base, with the name and the condition of an imported variant. A
// condition that the user has written for base is kept.
func copyForVariant(base, variant *resource.Route) *resource.Route {
	route := new(*base)
	route.Name = variant.Name
	route.When = variant.When
	if base.When != "" && !variantCondition.MatchString(base.When) {
		route.When += " && (" + base.When + ")"
	}
	return route
}

// SkipForeignOperations leaves out the operations whose requests another import sends to another service. Merge would
// give their checks and authentication to the routes of that API.
func (f *Result) SkipForeignOperations(existing []*resource.Route, foreign func(resource.Key) bool) {
	byClaim := map[string]*resource.Route{}
	for _, route := range existing {
		byClaim[route.Claims()[0].Token] = route
	}

	f.Routes = slices.DeleteFunc(f.Routes, func(route *resource.Route) bool {
		old := byClaim[route.Claims()[0].Token]
		if old == nil || old.Service == route.Service || !foreign(old.Key()) {
			return false
		}
		f.Warnings = append(f.Warnings, Warning{
			Rule:     lint.ImportConflict,
			Place:    "paths." + route.Paths[0],
			Resource: old.Key(),
			Problem: "is skipped, because another import has a route for it; " +
				"use another namespace or, if this is the same API, pass --service " + old.Service,
		})
		f.IsIncomplete = true
		return true
	})
}

// variantCondition matches the conditions that separateQueryVariants writes, for operations that differ only by a
// query.
var variantCondition = regexp.MustCompile(`^(query\(\{'[^']+': '[^']+'\}\)| && |!\(|\))+$`)

// updatedRoute returns route, a copy of an existing one, with the changes that the imported route brings. place is the
// operation's position in the description, for warnings. Only with mayLoseGuards are guards removed.
func (f *Result) updatedRoute(
	place string, route resource.Route, imported *resource.Route, mayLoseGuards bool,
) *resource.Route {
	// A step by which an earlier import has closed the route for denyByDefault is removed. It is added again if needed.
	keptSteps := slices.DeleteFunc(stepsOf(route.Use), isDirective(closedByDefaultDirective))
	route.Use = replaceValidateStep(encode(keptSteps), withParameterNames(imported, route.Paths[0]))

	// A condition that the user has written is kept.
	if route.When == "" || (variantCondition.MatchString(route.When) && f.hasQueryInTemplate[imported]) {
		route.When = imported.When
	}
	// f.Service is the description's main server. An operation with another service has a server of its own.
	if route.Service != imported.Service && imported.Service != f.Service.Name {
		f.Warnings = append(f.Warnings, Warning{
			Rule:     lint.ImportKeepsEdit,
			Place:    place,
			Resource: route.Key(),
			Problem:  "has its own server, but its route keeps the service " + route.Service,
		})
	}

	f.openToEveryone[&route] = f.openToEveryone[imported]
	// A route that an import has made public stops being so if the description no longer opens it.
	if !f.openToEveryone[imported] && slices.Contains(route.Tags, publicTag) {
		route.Public = false
		route.Tags = slices.DeleteFunc(slices.Clone(route.Tags), func(tag string) bool { return tag == publicTag })
	}

	f.hasRequirements[&route] = f.hasRequirements[imported]
	f.updateGuards(place, &route, guardsOf(imported.Use), mayLoseGuards)
	return &route
}

// withParameterNames returns the steps of an imported route, with the path parameters in its validate step renamed to
// those of pattern, the path of the existing route. Renaming the route's parameters instead could break its modules.
func withParameterNames(imported *resource.Route, pattern string) json.RawMessage {
	steps := stepsOf(imported.Use)
	index := indexOfPolicy(steps, "validate")
	importedNames := parameterNames(imported.Paths[0])
	existingNames := parameterNames(pattern)
	if index < 0 || len(importedNames) != len(existingNames) || slices.Equal(importedNames, existingNames) {
		return imported.Use
	}

	renaming := parameterRenaming{from: importedNames, to: existingNames}
	options := optionsOf(steps[index]["validate"])
	if schema := optionsOf(options["path"]); schema["properties"] != nil {
		renaming.applyToSchema(schema)
		options["path"] = encode(schema)
	}
	if options["styles"] != nil {
		options["styles"] = renaming.applyToKeys(options["styles"], "path.")
	}
	steps[index]["validate"] = encode(options)
	return encode(steps)
}

// parameterRenaming replaces each name in from by the one at the same position in to.
type parameterRenaming struct{ from, to []string }

func (r parameterRenaming) apply(name string) string {
	if i := slices.Index(r.from, name); i >= 0 {
		return r.to[i]
	}
	return name
}

// applyToSchema renames the properties of an object's schema, in place.
func (r parameterRenaming) applyToSchema(schema map[string]json.RawMessage) {
	var required []string
	if json.Unmarshal(schema["required"], &required) == nil {
		for i, name := range required {
			required[i] = r.apply(name)
		}
		schema["required"] = encode(required)
	}
	schema["properties"] = r.applyToKeys(schema["properties"], "")
}

// applyToKeys renames the members of a JSON object whose keys consist of prefix and a name.
func (r parameterRenaming) applyToKeys(object json.RawMessage, prefix string) json.RawMessage {
	members := map[string]json.RawMessage{}
	for key, value := range optionsOf(object) {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			key = prefix + r.apply(name)
		}
		members[key] = value
	}
	return encode(members)
}

// parameterName matches the beginning of a parameter in a pattern, but not a repetition such as {2} in its expression.
var parameterName = regexp.MustCompile(`\{([^\d{}:][^{}:]*)[:}]`)

func parameterNames(pattern string) (names []string) {
	for _, match := range parameterName.FindAllStringSubmatch(pattern, -1) {
		names = append(names, match[1])
	}
	return names
}

func stepsOf(use json.RawMessage) (steps []step) {
	_ = json.Unmarshal(use, &steps) // it is valid or empty
	return steps
}

func optionsOf(data json.RawMessage) (options step) {
	_ = json.Unmarshal(data, &options) // other values have no members
	return options
}

// indexOfPolicy returns the index of the first step with one of the policies, or -1.
func indexOfPolicy(steps []step, policies ...string) int {
	return slices.IndexFunc(steps, func(s step) bool {
		return slices.ContainsFunc(policies, func(name string) bool { return s[name] != nil })
	})
}

// replaceValidateStep replaces the first validate step of a use list with that of imported, or removes it if imported
// has none. The option max_body stays.
func replaceValidateStep(use, imported json.RawMessage) json.RawMessage {
	steps := stepsOf(use)
	importedSteps := stepsOf(imported)
	oldIndex := indexOfPolicy(steps, "validate")
	importedIndex := indexOfPolicy(importedSteps, "validate")

	switch {
	case oldIndex >= 0 && importedIndex >= 0:
		options := optionsOf(importedSteps[importedIndex]["validate"])
		size := optionsOf(steps[oldIndex]["validate"])["max_body"]
		checksBody := options["body"] != nil || options["content"] != nil
		if size != nil && checksBody {
			options["max_body"] = size
		}
		steps[oldIndex]["validate"] = encode(options)
	case oldIndex >= 0:
		steps = slices.Delete(steps, oldIndex, oldIndex+1)
	case importedIndex >= 0:
		steps = append(steps, importedSteps[importedIndex])
	}

	if len(steps) == 0 {
		return nil
	}
	return encode(steps)
}
