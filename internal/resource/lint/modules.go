package lint

import (
	"cmp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The compiler and the script engine report with these rules.
var (
	AmbiguousHook = define("ambiguous-hook",
		"A function has the name of a hook, but is not exported as one. It may run when it should not, or a guard in "+
			"it may never run.",
		"Export the function if it is a hook, and rename it otherwise.")
	MisspelledHook = define("misspelled-hook",
		"A module exports a function whose name differs from that of a hook only by case or one letter, such as "+
			"`responseModifer`. The gateway runs the module's other hooks, but never this function.",
		"Correct the name. If the function is a helper, rename it, or do not export it.")
	UndefinedGlobal = define("undefined-global",
		"The code uses a global that modules do not have, so it throws when that line runs.",
		"Use the alternative in the message, import the name, or test for it with `typeof`.")
	RegexpSyntax = define("regexp-syntax",
		"A regular expression is not valid JavaScript, or does not mean what it does in Go.",
		"Rewrite it as the message says.")
	WorkersDifference = define("workers-difference",
		"The code relies on a feature of Cloudflare Workers that is missing or behaves differently.",
		"Use the alternative in the message.")
	InvalidBodies = define("invalid-bodies",
		"The export `bodies` is not a list of media types, so it has no effect.",
		"Write it as in `export const bodies = [\"text/html\"]`, or rename it.")
	TopLevelWork = define("top-level-work",
		"Top-level code sets a timer or starts asynchronous work, which is canceled once the module has loaded.",
		"Move it into a hook.")
)

var (
	noHooks = define("no-hooks",
		"The first module in a route's `modules` exports no hook, so it does nothing.",
		"Export a hook such as `requestModifier`, and check its spelling.")
	hookNotCalled = define("hook-not-called",
		"A route lists a module with a hook that never runs.",
		"Remove `service` if `requestHandler` should respond. To run the hooks of several modules, list them in "+
			"`use`.")
	workerNotCached = define("worker-not-cached",
		"A Worker in front of a service must see every request, so the route's `cache` stores nothing.",
		"Remove `cache`, or replace the Worker with a `responseModifier`.")
	workerWithoutOrigin = define("worker-without-origin",
		"A route has both a Worker and a service. The Worker responds to every request, and its `fetch` calls do not "+
			"go to that service.",
		"Set `origin: true` on the Worker's step, or remove `service`.")
)

// Hooks describes the compiled modules of a route.
type Hooks struct {
	// Entry is the name of the first module, whose hooks run.
	Entry string
	// KnownNames lists the hooks that a module can have.
	KnownNames []string
	// Any is true if the entry has any hook. RequestHandler and RequestModifier say whether it has those two.
	Any, RequestHandler, RequestModifier bool
	// IsWorkerInFront is true if the entry is a Worker (a module that exports default { fetch }) that runs in front of
	// the service.
	IsWorkerInFront bool
	// UnusedModules are the other modules that have hooks, but that nothing runs or imports.
	UnusedModules []UnusedModule
	// RouteHasCache is true if the route has a cache.
	RouteHasCache bool
	// RouteChanged and EntryChanged say what a change touches. Warnings about anything else were given earlier.
	RouteChanged, EntryChanged bool
}

// UnusedModule is an entry of a route's modules whose hooks do not run.
type UnusedModule struct {
	Name string
	// MayReject is true if it has a requestModifier.
	MayReject bool
}

// RouteHooks reports the hooks of a route that are missing or will not run.
func RouteHooks(route *resource.Route, hooks Hooks) (findings Findings) {
	// Each format continues "route <name>", so it starts with a space or a colon.
	add := func(rule Rule, field, format string, args ...any) {
		finding := rule.At(route.Key(), field, "route %s"+format, append([]any{route.Name}, args...)...)
		findings = append(findings, finding)
	}

	changed := hooks.RouteChanged || hooks.EntryChanged
	replacesService := hooks.RequestHandler && !hooks.IsWorkerInFront
	hasOnlyModules := !route.HasUpstream() && len(route.Use) == 0
	switch {
	case changed && !hooks.Any:
		add(
			noHooks,
			"modules",
			": module %s has none of the hooks %s",
			hooks.Entry,
			strings.Join(hooks.KnownNames, ", "),
		)
	case changed && hasOnlyModules && !hooks.RequestHandler:
		add(
			noTarget, "modules", " has no service, and module %s has no requestHandler, so its requests get 501",
			hooks.Entry,
		)
	case hooks.RouteChanged && route.HasUpstream() && replacesService:
		add(hookNotCalled, "service", " has a service, so requestHandler of module %s will not be called", hooks.Entry)
	}

	if hooks.RouteChanged && hooks.RequestModifier && hooks.RouteHasCache {
		add(
			cacheBypassed,
			"modules",
			": cache stores nothing, because requestModifier of module %s runs after it and may reject other clients: list the module in use, before the cache",
			hooks.Entry,
		)
	}
	if hooks.IsWorkerInFront && hooks.RouteHasCache {
		add(
			workerNotCached, "modules", ": cache stores nothing, because Worker %s may reject other clients",
			hooks.Entry,
		)
	}

	for _, unused := range hooks.UnusedModules {
		// The original DGate accepts such lists, and its routes have no use.
		rule := hookNotCalled
		if unused.MayReject && len(route.Use) > 0 && hooks.RouteChanged {
			rule = Defect
		}
		add(
			rule, "modules",
			": the hooks of module %s do not run: only the first entry of modules runs, and %s does not import it; "+
				`add {"module": %q} to use to run it first`,
			unused.Name, hooks.Entry, unused.Name,
		)
	}
	return findings
}

// WorkerStep reports on a Worker in the step at a field of a route that has a service. cached is true if the route
// has a cache.
func WorkerStep(route *resource.Route, field string, step resource.Step, cached bool) Findings {
	var f Findings
	f.addIf(!step.Origin && step.When == "", workerWithoutOrigin, field,
		"Worker %s responds in place of service %s: set origin: true on its step to put it in front of the service",
		step.Module, cmp.Or(route.Service, "of the split"))
	f.addIf(step.Origin && cached, workerNotCached, field,
		"cache stores nothing, because Worker %s may reject other clients", step.Module)
	return f.AttributedTo(route.Key())
}
