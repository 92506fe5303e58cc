package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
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
			// Message hooks have a warning of their own.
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

// checkSkippedHooks warns about hooks that a route never calls, although it runs their module. A hook that decides
// whether a client is admitted must run on the route itself. Any other hook, such as the requestHandler of a login
// page, only needs to run on some route of the namespace.
func (c *checker) checkSkippedHooks() {
	c.warnOfAffectedRoutes(func(d *namespaceDraft, route *router.Route) (lint.Finding, bool) {
		// A module that is declared as a guard, but never authenticates, is the most serious case.
		if module := guardModuleWithSkippedAuth(route, c.exposure.programs.after); module != "" {
			return c.checkGuardWithoutAuth(d, route, module)
		}
		return c.skippedHookWarning(d, route)
	})
}

// checkGuardWithoutAuth returns the warning for a module with guard: true whose hook authenticate the route skips. If
// the change introduces this problem under strictGuards, it rejects the change instead, and returns false.
func (c *checker) checkGuardWithoutAuth(d *namespaceDraft, route *router.Route, module string) (lint.Finding, bool) {
	key := route.Resource.Key()
	problem := fmt.Sprintf(
		"route %s: no step runs the hook authenticate of module %s, not even with guard: true: %s",
		key.Name, module, authenticateAdvice(module),
	)

	stored := d.routeBefore(key.Name)
	isNew := c.changed[key] || stored == nil || guardModuleWithSkippedAuth(stored, c.exposure.programs.before) != module
	if d.namespaceAfter.StrictGuards && isNew {
		c.rejectSteps(key, problem)
		return lint.Finding{}, false
	}
	return lint.UnusedAuthenticate.At(key, "use", "%s", problem), true
}

// skippedHookWarning returns the warning for the first hook that a route should call but skips, or false if there is
// none. Only the modules that the change has compiled are checked, so that editing a service stays fast.
func (c *checker) skippedHookWarning(d *namespaceDraft, route *router.Route) (lint.Finding, bool) {
	for _, skipped := range skippedHooks(route, c.compiledByChange) {
		isAuthenticate := skipped.hook == hook.Authenticate
		decidesAdmission := skipped.hook == hook.RequestModifier || (isAuthenticate && !route.Resource.Public)
		if decidesAdmission || !d.runsAnywhere(moduleRun{name: skipped.module, authenticates: isAuthenticate}) {
			return skipped.warning(route.Resource.Key(), moduleRuns(route)), true
		}
	}
	return lint.Finding{}, false
}

// warning says that route skips the hook, and how to make it run.
func (s skippedHook) warning(route resource.Key, runs []moduleRun) lint.Finding {
	if s.hook == hook.Authenticate {
		return lint.UnusedAuthenticate.At(route, "use",
			"route %s: no step runs the hook authenticate of module %s: %s",
			route.Name, s.module, authenticateAdvice(s.module))
	}
	if !slices.Contains(runs, moduleRun{name: s.module, authenticates: true}) {
		return lint.SkippedHook.At(route, "use",
			"route %s: the policy websocket does not run %s of module %s: add module: %[3]s to use, after it",
			route.Name, hook.Hooks[s.hook].Name, s.module)
	}
	return lint.SkippedHook.At(route, "use",
		"route %s: the policy authenticate does not run %s of module %s: add module: %[3]s to use, after it",
		route.Name, hook.Hooks[s.hook].Name, s.module)
}

// checkUnusedMessageHooks warns about a module that a route runs, but whose message hooks no step of the namespace
// does.
func (c *checker) checkUnusedMessageHooks() {
	c.warnOfAffectedRoutes(func(d *namespaceDraft, route *router.Route) (lint.Finding, bool) {
		for _, run := range moduleRuns(route) {
			prog := c.compiledByChange(route, run.name)
			for _, index := range []int{hook.ClientMessage, hook.UpstreamMessage} {
				if hasHook(prog, index) && !d.runsAnywhere(moduleRun{name: run.name, handlesMessages: true}) {
					return lint.UnusedMessageHook.At(route.Resource.Key(), "use",
						"route %s: no step runs the hook %s of module %s: add websocket: { module: %[3]s } to use",
						route.Resource.Name, hook.Hooks[index].Name, run.name), true
				}
			}
		}
		return lint.Finding{}, false
	})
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
