package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// A module runs in one of three ways: the policies authenticate and websocket call only their own hooks, and a module
// step calls all others. The author of a module with several kinds of hook may expect one way to run them all.

// moduleRun is a module, and the way in which a route runs it.
type moduleRun struct {
	name            string
	authenticates   bool // through the policy authenticate, not as a module step
	handlesMessages bool // through the policy websocket
}

func moduleRuns(route *router.Route) (runs []moduleRun) {
	for _, step := range route.Steps {
		for _, m := range step.Modules() {
			runs = append(
				runs,
				moduleRun{name: m.Name, authenticates: m.IsAuthenticator, handlesMessages: m.HandlesMessages},
			)
		}
	}
	if last := route.Resource.FinalModuleStep().Module; last != "" {
		runs = append(runs, moduleRun{name: last})
	}
	return runs
}

// skippedHook is a hook that a route does not call, although it runs the module.
type skippedHook struct {
	module string
	hook   int // an index into hook.Hooks
}

// skippedHooks returns the hooks that a route does not call because it runs their module only in other ways.
func skippedHooks(route *router.Route, program programOf) (skipped []skippedHook) {
	runs := moduleRuns(route)
	for _, run := range runs {
		prog := program(route, run.name)
		for index := range hook.Hooks {
			// Message hooks have a check of their own.
			if index == hook.Scheduled || index == hook.ClientMessage || index == hook.UpstreamMessage {
				continue
			}

			called := slices.Contains(runs, moduleRun{name: run.name, authenticates: index == hook.Authenticate})
			if !called && hasHook(prog, index) {
				skipped = append(skipped, skippedHook{module: run.name, hook: index})
			}
		}
	}
	return skipped
}

// moduleWithUnusedAuth returns a module whose hook authenticate a route skips, or "".
func moduleWithUnusedAuth(route *router.Route, program programOf) string {
	for _, s := range skippedHooks(route, program) {
		if s.hook == hook.Authenticate {
			return s.module
		}
	}
	return ""
}

// guardModuleWithSkippedAuth returns a module with guard: true whose hook authenticate the route skips, or "". Such a
// module counts as a guard, but may admit everyone.
func guardModuleWithSkippedAuth(route *router.Route, program programOf) string {
	for _, step := range route.Steps {
		if !step.Guard || step.Module == "" {
			continue
		}
		if slices.Contains(skippedHooks(route, program), skippedHook{step.Module, hook.Authenticate}) {
			return step.Module
		}
	}
	return ""
}

func authenticateAdvice(module string) string {
	return fmt.Sprintf("add authenticate: { module: %s } to use, before the module", module)
}

// checkSkippedHooks reports hooks that a route never calls, although it runs their module. Skipping a check is a
// defect. Any other hook, such as the requestHandler of a login page, gets a warning unless it runs on some route of
// the namespace. Only the modules that the change has compiled are checked, so that editing a service stays fast.
func (c *checker) checkSkippedHooks() {
	c.warnOfAffectedRoutes(func(d *namespaceDraft, route *router.Route) (lint.Finding, bool) {
		checks := c.skippedChecks(d, route, c.compiledByChange)
		if checks == nil {
			return c.skippedHookWarning(d, route)
		}

		for _, skipped := range checks {
			c.reportSkippedCheck(d, route, skipped)
		}
		return lint.Finding{}, false
	})
}

// skippedChecks returns the hooks that could reject a client or a message, but that the route does not call.
func (c *checker) skippedChecks(d *namespaceDraft, route *router.Route, program programOf) (checks []skippedHook) {
	for _, skipped := range skippedHooks(route, program) {
		isSkippedLogin := skipped.hook == hook.Authenticate && c.expectsLogin(route, skipped.module)
		if skipped.hook == hook.RequestModifier || isSkippedLogin {
			checks = append(checks, skipped)
		}
	}

	// A route that only logs clients in with a module does not list it for its message hooks.
	for _, step := range route.Steps {
		if step.Module != "" {
			checks = append(checks, d.idleMessageHooks(step.Module, program(route, step.Module))...)
		}
	}
	return checks
}

// idleMessageHooks returns the message hooks of a module if no route of the namespace runs them. Any route may do so,
// because one module may serve both a page and the WebSocket of another route.
func (d *namespaceDraft) idleMessageHooks(module string, program *js.Program) (idle []skippedHook) {
	for _, index := range []int{hook.ClientMessage, hook.UpstreamMessage} {
		if hasHook(program, index) && !d.runsAnywhere(moduleRun{name: module, handlesMessages: true}) {
			idle = append(idle, skippedHook{module: module, hook: index})
		}
	}
	return idle
}

// expectsLogin reports whether a route relies on the gateway to call the hook authenticate of a module. It does not if
// it is public or has another login, unless it declares the module as a guard. The original DGate has no such hook, so
// in a module of the field modules, a function of that name may be a helper.
func (c *checker) expectsLogin(route *router.Route, module string) bool {
	lacksLogin := !route.Resource.Public && !slices.ContainsFunc(route.Steps, isRequiredLogin)
	expects := func(s resource.Step) bool {
		return s.Module == module && (s.Guard || (lacksLogin && !s.Public))
	}
	return slices.ContainsFunc(route.Steps, expects) &&
		script.MayLeaveAuthenticateToGateway(c.withImports(route.Resource.Namespace, module))
}

// isRequiredLogin reports whether every client has to log in at a step. A declared guard counts as a login. A list of
// addresses does not, because it is often meant in addition to one.
func isRequiredLogin(step resource.Step) bool {
	traits := step.Traits()
	return step.When == "" && traits.AdmitsAsGuard && (traits.IdentifiesClients || step.Guard)
}

// reportSkippedCheck reports a defect of the route. If it is new to a stored route, its cause may be a change to a
// module or an inherited step, so the change is rejected whether or not the route itself changes.
func (c *checker) reportSkippedCheck(d *namespaceDraft, route *router.Route, skipped skippedHook) {
	key := route.Resource.Key()
	problem := "route " + key.Name + ": " + skipped.problem(moduleRuns(route))

	stored := d.storedCounterpart(route)
	if stored != nil && !slices.Contains(c.skippedChecks(d, stored, c.exposure.programs.before), skipped) {
		c.rejectSteps(key, problem)
		return
	}
	c.warn(lint.Defect.At(key, "use", "%s", problem))
}

// skippedHookWarning returns the warning for the first hook that a route should call but skips, or false if there is
// none.
func (c *checker) skippedHookWarning(d *namespaceDraft, route *router.Route) (lint.Finding, bool) {
	key := route.Resource.Key()
	warning := func(rule lint.Rule, skipped skippedHook) lint.Finding {
		return rule.At(key, "use", "route %s: %s", key.Name, skipped.problem(moduleRuns(route)))
	}

	for _, skipped := range skippedHooks(route, c.compiledByChange) {
		isAuthenticate := skipped.hook == hook.Authenticate
		mayBeLogin := isAuthenticate && !route.Resource.Public
		if !mayBeLogin && d.runsAnywhere(moduleRun{name: skipped.module, authenticates: isAuthenticate}) {
			continue
		}

		if isAuthenticate {
			return warning(lint.UnusedAuthenticate, skipped), true
		}
		return warning(lint.SkippedHook, skipped), true
	}

	for _, run := range moduleRuns(route) {
		if idle := d.idleMessageHooks(run.name, c.compiledByChange(route, run.name)); idle != nil {
			return warning(lint.SkippedHook, idle[0]), true
		}
	}
	return lint.Finding{}, false
}

// problem says that a route with these runs skips the hook, and how to make it run.
func (s skippedHook) problem(runs []moduleRun) string {
	name := hook.Hooks[s.hook].Name
	switch s.hook {
	case hook.Authenticate:
		return gateway.SkippedLoginProblem(s.module)
	case hook.ClientMessage, hook.UpstreamMessage:
		return fmt.Sprintf(
			"no step runs the hook %s of module %s: add websocket: { module: %[2]s } to use, or do not export it",
			name, s.module,
		)
	}

	policy := "websocket"
	if slices.Contains(runs, moduleRun{name: s.module, authenticates: true}) {
		policy = "authenticate"
	}
	return fmt.Sprintf(
		"the policy %s does not run %s of module %s: add module: %[3]s to use, after it, "+
			"or move the hook to a module of its own",
		policy, name, s.module,
	)
}

// compiledByChange returns the program of a route's module, or nil if the change has not compiled it.
func (c *checker) compiledByChange(route *router.Route, module string) *js.Program {
	key := resource.Key{Kind: "module", Namespace: route.Resource.Namespace, Name: module}
	return cmp.Or(c.programs[routeEntry{route.Resource.Key(), module}], c.sharedPrograms[key])
}

// runsAnywhere reports whether a route of the namespace runs a module in the given way.
func (d *namespaceDraft) runsAnywhere(run moduleRun) bool {
	if d.runs == nil {
		d.runs = map[moduleRun]bool{}
		for route := range d.eachRoute {
			for _, routeRun := range moduleRuns(route) {
				d.runs[routeRun] = true
			}
		}
	}
	return d.runs[run]
}
