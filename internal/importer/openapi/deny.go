package openapi

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const (
	// closedByScheme is the first step of a route whose security requirements have no policy.
	closedByScheme = `error "the security scheme was not imported" 501`
	// closedByDefault is the first step of a route that denyByDefault would reject. If the route were left out instead,
	// a wider one could get its requests.
	closedByDefault = `error "the route has no guard and is not public" 501`
	// publicTag marks a route that an import has made public.
	publicTag = "import-public"
)

// isDirective returns a predicate for the caddy step with this text.
func isDirective(text string) func(step) bool {
	return func(s step) bool { return bytes.Equal(s["caddy"], encode(text)) }
}

// HasGuard reports whether a step admits only some clients, as denyByDefault requires.
func HasGuard(holder resource.PolicyHolder) bool {
	return holder != nil && slices.ContainsFunc(holder.Steps(), func(s resource.Step) bool {
		options := optionsOf(s.Options)
		return s.Guard || (slices.Contains(authenticators, s.Policy) && string(options["optional"]) != "true") ||
			(s.Policy == "ip" && options["allow"] != nil)
	})
}

// DenyByDefault prepares the routes for a namespace with that setting. Of those without a guard, the ones that the
// description leaves open become public, and the others respond 501. guarded reports whether a service or its namespace
// has a guard; if it is nil, that is unknown, and no route is closed.
func (f *Found) DenyByDefault(guarded func(service string) bool) {
	for _, route := range f.Routes {
		steps := stepsOf(route.Use)
		for _, s := range steps {
			if isDirective(closedByScheme)(s) || isDirective(closedByKong)(s) {
				s["guard"] = encode(true)
				route.Use = encode(steps)
			}
		}

		switch {
		case route.Public || HasGuard(route) || (guarded != nil && guarded(route.Service)):
		case f.openToEveryone[route]:
			route.Public = true
			route.Tags = append(slices.Clip(route.Tags), publicTag)
		case guarded != nil:
			route.Use = encode(slices.Insert(steps, 0, step{
				"caddy": encode(closedByDefault), "guard": encode(true),
			}))
			f.Incomplete = true
			f.Warnings = append(f.Warnings, Warning{
				Rule: lint.DeniedByDefault, Place: "paths." + route.Paths[0], Resource: route.Key(),
				Problem: "responds 501, because the namespace has denyByDefault; " +
					"pass --security to enforce the description's requirements and make operations without any public, or put a guard on the service and import again",
			})
		}
	}
}
