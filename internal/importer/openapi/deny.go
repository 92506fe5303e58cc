package openapi

import (
	"bytes"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const (
	// closedBySchemeDirective is the first step of a route whose security requirements have no policy.
	closedBySchemeDirective = `error "the security scheme was not imported" 501`
	// closedByDefaultDirective is the first step of a route that denyByDefault would reject. If the route were left out
	// instead, a wider one could get its requests.
	closedByDefaultDirective = `error "the route has no guard and is not public" 501`
)

// isDirective returns a predicate for the caddy step with this text.
func isDirective(text string) func(step) bool {
	return func(s step) bool { return bytes.Equal(s["caddy"], encode(text)) }
}

// HasGuard reports whether one of a resource's steps admits only some clients, as denyByDefault requires. holder may be
// nil.
func HasGuard(holder resource.PolicyHolder) bool {
	return holder != nil && slices.ContainsFunc(holder.Steps(), func(s resource.Step) bool {
		options := optionsOf(s.Options)
		return s.Guard || (slices.Contains(authenticators, s.Policy) && string(options["optional"]) != "true") ||
			(s.Policy == "ip" && options["allow"] != nil)
	})
}

// AdaptToDenyByDefault adapts the routes to a namespace with denyByDefault, which accepts only routes that have a guard
// or are marked public. Of the routes that have neither, those that the description opens to everyone become public,
// and the others are closed: they respond with 501.
//
// serviceHasGuard reports whether a service or its namespace has a guard. It is nil if that is unknown, as when the
// import only writes files. No route is closed then.
func (f *Result) AdaptToDenyByDefault(serviceHasGuard func(service string) bool) {
	guardsAreKnown := serviceHasGuard != nil
	for _, route := range f.Routes {
		// The import has already closed some routes, whose authentication it could not convert. The step that does so
		// admits nobody, so it is marked as their guard.
		steps := stepsOf(route.Use)
		for _, s := range steps {
			if isDirective(closedBySchemeDirective)(s) || isDirective(closedByKongDirective)(s) {
				s["guard"] = encode(true)
				route.Use = encode(steps)
			}
		}

		isAcceptable := route.Public || HasGuard(route) || (guardsAreKnown && serviceHasGuard(route.Service))
		switch {
		case isAcceptable: // it needs no change
		case f.openToEveryone[route]:
			route.Public = true
		case guardsAreKnown:
			f.closeUnguardedRoute(route, steps)
		}
	}
}

// closeUnguardedRoute puts a step that responds with 501 in front of steps, those of the route. It warns about that,
// and marks the import as incomplete.
func (f *Result) closeUnguardedRoute(route *resource.Route, steps []step) {
	route.Use = encode(slices.Insert(steps, 0, step{
		"caddy": encode(closedByDefaultDirective), "guard": encode(true),
	}))
	f.IsIncomplete = true
	f.Warnings = append(f.Warnings, Warning{
		Rule: lint.DeniedByDefault, Place: "paths." + route.Paths[0], Resource: route.Key(),
		Problem: "responds 501, because the namespace has denyByDefault; " +
			"pass --security to enforce the description's requirements and make operations without any public, or put a guard on the service and import again",
	})
}
