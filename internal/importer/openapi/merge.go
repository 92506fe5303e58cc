package openapi

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"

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
				earlier := byName[route.Name]
				route.Name = taken.unique(route.Name)
				if earlier.Service == route.Service {
					f.Warnings = append(f.Warnings, Warning{place, "gets the new route " + route.Name + ", without the steps of " + earlier.Name + ", which keeps its old path"})
				}
			}
			if len(claims) > 1 && byClaim[claims[1].Token] != nil {
				route.Paths = route.Paths[:1]
			}
		case len(old.Methods) > 1 || old.AnyMethod() || len(old.Paths) > 1 && !slices.Equal(old.Paths, route.Paths):
			f.Warnings = append(f.Warnings, Warning{place, "is skipped, because the route " + old.Name + " also covers other paths or methods"})
			f.Routes[i] = nil
		default:
			merged := *old
			merged.Use = f.withAuthentication(place, withValidate(old.Use, withParameterNames(route, old.Paths[0])), route.Use)
			f.Routes[i], again = &merged, true
		}
	}
	f.Routes = slices.DeleteFunc(f.Routes, func(r *resource.Route) bool { return r == nil })
	return again
}

// withParameterNames returns the steps of an imported route with the names that an existing route's pattern has for the
// path parameters. Renaming those instead could break its modules.
func withParameterNames(imported *resource.Route, pattern string) json.RawMessage {
	steps := stepsOf(imported.Use)
	at := indexOf(steps, "validate")
	from, to := parameterNames(imported.Paths[0]), parameterNames(pattern)
	if at < 0 || len(from) != len(to) || slices.Equal(from, to) {
		return imported.Use
	}
	renamed := func(name string) string {
		if i := slices.Index(from, name); i >= 0 {
			return to[i]
		}
		return name
	}
	renameKeys := func(data json.RawMessage, prefix string) json.RawMessage {
		members := step{}
		for key, value := range optionsOf(data) {
			if name, ok := strings.CutPrefix(key, prefix); ok {
				key = prefix + renamed(name)
			}
			members[key] = value
		}
		return encode(members)
	}
	options := optionsOf(steps[at]["validate"])
	if schema := optionsOf(options["path"]); schema["properties"] != nil {
		var required []string
		if json.Unmarshal(schema["required"], &required) == nil {
			for i, name := range required {
				required[i] = renamed(name)
			}
			schema["required"] = encode(required)
		}
		schema["properties"] = renameKeys(schema["properties"], "")
		options["path"] = encode(schema)
	}
	if options["styles"] != nil {
		options["styles"] = renameKeys(options["styles"], "path.")
	}
	steps[at]["validate"] = encode(options)
	return encode(steps)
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
