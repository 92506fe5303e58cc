package gateway

import (
	"context"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Only the policy authenticate calls the hook of that name. A route that lists such a module as an ordinary step is
// refused when it is created or changed. This file closes a stored one, if nothing else keeps clients out.

// possibleSkippedLogins returns the module steps that may have the hook authenticate, on a route without a guard.
// Only compiling them can tell, which building a table must not wait for.
func (rt *Route) possibleSkippedLogins() (modules []*script.Step) {
	if rt.Chain == nil || rt.Resource.Public {
		return nil
	}

	for i, module := range rt.Chain.Scripts {
		if module != nil && !rt.Chain.Steps[i].Public && script.MayLeaveAuthenticateToGateway(module.Modules) {
			modules = append(modules, module)
		}
	}

	isGuard := func(s resource.Step) bool { return s.Module == "" && s.Traits().AdmitsAsGuard }
	if modules == nil || len(rt.Chain.Authenticators) > 0 || slices.ContainsFunc(rt.Chain.Steps, isGuard) {
		return nil
	}
	return modules
}

// SkippedLoginError returns an error if the route must stay closed, because it lists a login that never runs, and so
// would admit everyone.
func (rt *Route) SkippedLoginError() error {
	if rt.uncalledLogins == nil {
		return nil
	}
	return rt.findSkippedLogin()
}

func (rt *Route) findSkippedLogin() error {
	ctx := context.Background()
	isLogin := func(s *script.Step) bool { return s.Bundle.HasHook(ctx, hook.Authenticate) }
	mayReject := func(s *script.Step) bool { return s.Bundle.HasHook(ctx, hook.RequestModifier) }

	i := slices.IndexFunc(rt.uncalledLogins, isLogin)
	if i < 0 || slices.ContainsFunc(rt.Scripts(), mayReject) {
		return nil
	}
	return fmt.Errorf("%s: %s", rt.Resource.Key(), SkippedLoginProblem(rt.uncalledLogins[i].Names.Module))
}

// SkippedLoginProblem says that a route does not call the hook authenticate of a module, and how to correct that.
func SkippedLoginProblem(module string) string {
	return fmt.Sprintf(
		"no step runs the hook authenticate of module %s: add authenticate: { module: %[1]s } to use, "+
			"before the module, or set public: true on a route that needs no login",
		module,
	)
}

// OpenModuleGuards describes the routes that have a [Route.SkippedLoginError], and the modules that close their routes.
func (g *Gateway) OpenModuleGuards() (problems []string) {
	for _, n := range g.namespaces() {
		for _, route := range n.Routes {
			for _, rt := range append([]*Route{route}, route.shares...) {
				if err := rt.SkippedLoginError(); err != nil {
					problems = append(problems, err.Error())
				}
				for _, step := range rt.Scripts() {
					if defect, found := step.Bundle.OpenGuard(); found {
						problems = append(problems, fmt.Sprintf("%s: %s", step.Modules[0].Key(), defect.Message))
					}
				}
			}
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}
