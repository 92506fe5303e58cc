package openapi

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// step is an element of a list use.
type step = map[string]json.RawMessage

// Merge replaces imported routes by those that the namespace has for the same requests. Only their first validate step
// follows the description, and those without authentication get the imported steps for it. Merge reports whether any
// imported route exists already.
func (f *Found) Merge(existing []*resource.Route) (again bool) {
	byClaim, taken := map[string]*resource.Route{}, names{}
	byName := map[string]*resource.Route{}
	for _, route := range existing {
		taken[route.Name], byName[route.Name] = 1, route
		for _, claim := range route.Claims() {
			byClaim[claim.Token] = route
		}
	}
	used := map[string]bool{}
	for _, route := range f.Routes {
		used[route.Name] = taken[route.Name] > 0
		taken[route.Name] = 1
	}
	for i, route := range f.Routes {
		claims, place := route.Claims(), "paths."+route.Paths[0]
		old := byClaim[claims[0].Token]
		if named := byName[route.Name]; old == nil && named != nil && slices.Equal(named.Paths, route.Paths) && slices.Equal(named.Methods, route.Methods) {
			old = named // it has got hosts or when since; a second route would lack those and its guards
		}
		switch {
		case old == nil:
			if used[route.Name] {
				route.Name = taken.unique(route.Name)
			}
			if len(claims) > 1 && byClaim[claims[1].Token] != nil {
				route.Paths = route.Paths[:1]
			}
		case len(old.Methods) > 1 || old.AnyMethod() || len(old.Paths) > 1 && !slices.Equal(old.Paths, route.Paths):
			f.Warnings = append(f.Warnings, Warning{place, "is skipped, because the route " + old.Name + " also covers other paths or methods"})
			f.Routes[i] = nil
		default:
			merged := *old
			merged.Use = f.withAuthentication(place, withValidate(old.Use, route.Use), route.Use)
			f.checkParameters(&merged, route)
			f.Routes[i], again = &merged, true
		}
	}
	f.Routes = slices.DeleteFunc(f.Routes, func(r *resource.Route) bool { return r == nil })
	return again
}

// checkParameters warns if validate would not find path parameters, because an existing route has other names for them.
// Renaming them could break its modules.
func (f *Found) checkParameters(merged, imported *resource.Route) {
	steps := stepsOf(imported.Use)
	if at := indexOf(steps, "validate"); at >= 0 && optionsOf(steps[at]["validate"])["path"] != nil && merged.Paths[0] != imported.Paths[0] {
		f.Warnings = append(f.Warnings, Warning{"paths." + imported.Paths[0], "has path parameters that are not checked, because the existing route names them differently"})
	}
}

func stepsOf(use json.RawMessage) (steps []step) {
	_ = json.Unmarshal(use, &steps) // it is valid or empty
	return steps
}

func optionsOf(data json.RawMessage) (options step) {
	_ = json.Unmarshal(data, &options) // other values have no members
	return options
}

func indexOf(steps []step, policies ...string) int {
	return slices.IndexFunc(steps, func(s step) bool {
		return slices.ContainsFunc(policies, func(name string) bool { return s[name] != nil })
	})
}

// withValidate puts the imported validate step into an existing list. The option max_body stays.
func withValidate(use, imported json.RawMessage) json.RawMessage {
	steps, fresh := stepsOf(use), stepsOf(imported)
	at, from := indexOf(steps, "validate"), indexOf(fresh, "validate")
	switch {
	case at >= 0 && from >= 0:
		options := optionsOf(fresh[from]["validate"])
		if size := optionsOf(steps[at]["validate"])["max_body"]; size != nil && (options["body"] != nil || options["content"] != nil) {
			options["max_body"] = size
		}
		steps[at]["validate"] = encode(options)
	case at >= 0:
		steps = slices.Delete(steps, at, at+1)
	case from >= 0:
		steps = append(steps, fresh[from])
	}
	if len(steps) == 0 {
		return nil
	}
	return encode(steps)
}

// withAuthentication adds the imported authentication steps to a list that has none. It never changes or removes one.
func (f *Found) withAuthentication(place string, use, imported json.RawMessage) json.RawMessage {
	steps, fresh := stepsOf(use), stepsOf(withValidate(imported, nil))
	if fresh == nil {
		return use
	}
	guards := []string{"key-auth", "jwt", "auth", "oidc"}
	if fresh[0]["caddy"] != nil { // the step that responds 501, which the user may have replaced with one of these
		guards = append(guards, "caddy", "module")
	}
	if indexOf(steps, guards...) < 0 {
		at := 0
		for at < len(steps) && (steps[at]["cors"] != nil || steps[at]["ip"] != nil) { // those come first
			at++
		}
		return encode(slices.Insert(steps, at, fresh...))
	}
	for _, want := range fresh {
		if !slices.ContainsFunc(steps, func(s step) bool { return includes(s, want) }) {
			f.Warnings = append(f.Warnings, Warning{place, "keeps the authentication of its existing route, which differs from the document"})
			break
		}
	}
	return use
}

// includes reports whether a step always runs, and has at least the options of another.
func includes(have, want step) bool {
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
