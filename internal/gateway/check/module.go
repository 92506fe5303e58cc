package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// routeEntry is a module whose hooks run on a route.
type routeEntry struct {
	route  resource.Key
	module string
}

// moduleUse is a module that a step runs.
type moduleUse struct {
	resource.StepModule
	step      resource.Step
	stepField string // the path of the step in its resource
}

// field returns the path of one of the module's fields, for errors.
func (u moduleUse) field(name string) string {
	return u.stepField + u.Path + "." + name
}

// checkHooks checks the hooks of a module that runs around later steps, or in front of the service.
func (u moduleUse) checkHooks(prog *js.Program) error {
	switch {
	case u.RunsByPolicy():
		return nil
	case u.step.Origin: // a Cloudflare-style Worker, whose origin is the service
		return script.CheckRunsInFront(prog)
	}
	return script.CheckRunsAroundHandler(prog)
}

// withImports returns the named modules of a namespace with their imports. It returns nil if one of them is missing or
// has errors, which are reported elsewhere.
func (c *checker) withImports(namespace string, names ...string) []*resource.Module {
	modules, _ := resource.ModulesWithImports(names, func(name string) *resource.Module {
		key := resource.Key{Kind: "module", Namespace: namespace, Name: name}
		if !c.invalidModules[key] {
			return c.modules[key]
		}
		return nil
	})
	return modules
}

func (c *checker) compile(modules []*resource.Module) (*js.Program, error) {
	return c.engine.Compile(c.ctx, script.Sources(modules), c.options.LimitsOf(modules[0]))
}

// compileModules checks each changed module by itself.
func (c *checker) compileModules() {
	for _, m := range c.changedModules {
		if m.Validate() != nil {
			c.invalidModules[m.Key()] = true // reported elsewhere
			continue
		}

		c.reject(m.Key(), c.options.MaxLimits.Check(resource.LimitsOf(m)))
		warnings, err := c.engine.CheckWithSecrets(
			c.ctx,
			script.Source(m),
			c.options.LimitsOf(m),
			c.secretExistsFunc(m),
		)
		if err != nil {
			c.invalidModules[m.Key()] = true
			c.rejectCodeErrors(m.Key(), "payload", "", err)
		}
		c.warn(warnings.UnderField("payload", "").AttributedTo(m.Key())...)
	}
}

// compileScheduled compiles the modules that have a schedule as they will run.
func (c *checker) compileScheduled() {
	for _, m := range c.changedModules {
		if m.Schedule == "" || c.invalidModules[m.Key()] {
			continue
		}
		prog, err := c.compile(script.WithOtherModules(m, c.importable[m.Namespace]))
		if err == nil && !prog.HasHook(hook.Scheduled) {
			c.reject(m.Key(), resource.Invalid(
				"schedule", m.Schedule, "requires the module to export a scheduled function",
			))
		}
		c.rejectCodeErrors(m.Key(), "payload", "", err)
	}
}

// compileSharedModuleSteps checks the module steps of namespaces and services.
func (c *checker) compileSharedModuleSteps() {
	c.sharedPrograms = map[resource.Key]*js.Program{}
	for _, holder := range c.sharedStepHolders {
		for stepField, step := range resource.ListedSteps(holder) {
			for _, m := range step.Modules() {
				c.compileSharedModule(holder.Key(), moduleUse{StepModule: m, step: step, stepField: stepField})
			}
		}
	}
}

// compileSharedModule checks one module that a namespace or service (the holder) runs. Errors are reported for the
// holder if the holder changes, and otherwise for the module that changes.
func (c *checker) compileSharedModule(holder resource.Key, use moduleUse) {
	module := resource.Key{Kind: "module", Namespace: namespaceOf(holder), Name: use.Name}
	modules := c.withImports(module.Namespace, use.Name)
	if modules == nil {
		return
	}

	prog, err := c.compile(modules)
	if err == nil {
		// An edition is a line in a resource file that selects a set of defaults. Imports may differ in it.
		c.checkBundleEditions(holder, modules, prog)
		c.sharedPrograms[module] = prog
		err = use.checkHooks(prog)
	}

	culprit := c.changedModuleOrHolder(holder, modules)
	if !c.changed[holder] && culprit == holder {
		return // neither the holder nor its modules change
	}

	switch {
	case err == nil:
		c.checkModuleStep(holder, culprit, use, prog)
	case c.changed[holder]:
		c.rejectCodeErrors(holder, use.field("module"), "", err)
	default:
		c.rejectCodeErrors(culprit, "payload", fmt.Sprintf("breaks %s %s: ", holder.Kind, holder.Name), err)
	}
}

// compileRoutes checks that the modules of each route that the changes affect work together.
func (c *checker) compileRoutes() {
	for _, route := range c.affectedModuleRoutes {
		for stepField, step := range resource.ListedSteps(route) {
			for _, m := range step.Modules() {
				c.compileRouteStep(route, moduleUse{StepModule: m, step: step, stepField: stepField})
			}
		}

		// The first of the route's own modules is the entry, which may import the others.
		if len(route.Modules) > 0 {
			if modules, prog := c.compileBundle(route, "modules", route.Modules[0]); prog != nil {
				c.routeHookWarnings(route, modules, prog)
			}
		}
	}
}

// compileRouteStep checks one module that a step of a route runs.
func (c *checker) compileRouteStep(route *resource.Route, use moduleUse) {
	modules, prog := c.compileBundle(route, use.field("module"), use.Name)
	if prog == nil {
		return
	}
	c.rejectCodeErrors(route.Key(), use.field("module"), "", use.checkHooks(prog))
	c.checkModuleStep(route.Key(), c.changedModuleOrHolder(route.Key(), modules), use, prog)
	c.workerWarnings(route, use, prog)
}

// compileBundle compiles an entry module of a route with the modules that it can import, and returns all of them and
// the program. field is the route's field that names the entry, for errors. Both results are nil if compiling fails, or
// if one of the modules has had an error before.
func (c *checker) compileBundle(route *resource.Route, field, entry string) ([]*resource.Module, *js.Program) {
	modules := c.withImports(route.Namespace, route.BundledModules(entry)...)
	if modules == nil {
		return nil, nil
	}

	prog, err := c.compile(modules)
	switch {
	case err == nil:
		c.checkBundleEditions(route.Key(), modules, prog)
		c.programs[routeEntry{route: route.Key(), module: entry}] = prog
		return modules, prog
	case c.changed[route.Key()]:
		c.rejectCodeErrors(route.Key(), field, "", err)
	default:
		c.rejectCodeErrors(
			c.changedModuleOrHolder(route.Key(), modules),
			"payload",
			fmt.Sprintf("breaks route %s: ", route.Name),
			err,
		)
	}
	return nil, nil
}

// changedModuleOrHolder returns the first of a holder's modules that changes, or else the holder.
func (c *checker) changedModuleOrHolder(holder resource.Key, modules []*resource.Module) resource.Key {
	if i := slices.IndexFunc(modules, func(m *resource.Module) bool { return c.changed[m.Key()] }); i >= 0 {
		return modules[i].Key()
	}
	return holder
}

// checkModuleStep checks a step against the hooks and the options schema of its module. The errors are reported for
// the resource that holds the step if it changes, and otherwise for culprit, the changed module.
func (c *checker) checkModuleStep(holder, culprit resource.Key, use moduleUse, prog *js.Program) {
	for _, p := range append(use.missingHooks(prog), use.invalidOptions(prog)...) {
		field := use.field(p.field)
		if c.changed[holder] {
			c.reject(holder, resource.Invalid(field, "", "%s", p.text))
			continue
		}
		text := fmt.Sprintf("breaks %s %s: %s %s", holder.Kind, holder.Name, field, p.text)
		c.reject(culprit, resource.Invalid("payload", "", "%s", text))
	}
}

// stepProblem is an error in one field of a module's step.
type stepProblem struct{ field, text string }

// missingHooks returns a problem for each field of the step that needs a hook that prog lacks.
func (u moduleUse) missingHooks(prog *js.Program) []stepProblem {
	var problems []stepProblem
	if u.IsAuthenticator && !prog.HasHook(hook.Authenticate) {
		text := "needs the hook authenticate: export a function of that name from module " + u.Name
		problems = append(problems, stepProblem{"module", text})
	}
	if u.HandlesMessages && !script.HasMessageHook(prog) {
		text := "needs the hook clientMessage or upstreamMessage: export one of them from module " + u.Name
		problems = append(problems, stepProblem{"module", text})
	}
	if !u.RunsByPolicy() && u.step.Guard && !canIntercept(prog, asRouterGuard(u.step)) {
		fix := "export requestModifier from module " + u.Name + ", or remove guard"
		if prog.HasHook(hook.Authenticate) {
			fix = "remove guard, and " + authenticateAdvice(u.Name)
		}
		problems = append(problems, stepProblem{"guard", "needs a hook that can stop a request: " + fix})
	}
	if u.step.ServesRefused && !prog.HasHook(hook.ErrorHandler) && !prog.HasHook(hook.ResponseModifier) {
		text := "needs a hook that sees refusals: export errorHandler or responseModifier from module " +
			u.Name + ", or remove servesRefused"
		problems = append(problems, stepProblem{"servesRefused", text})
	}
	return problems
}

// invalidOptions checks the step's options against the schema that prog exports.
func (u moduleUse) invalidOptions(prog *js.Program) []stepProblem {
	_, err := script.FillOptions(prog, u.Options)
	if _, invalidSchema := errors.AsType[script.SchemaError](err); invalidSchema {
		return []stepProblem{{"module", "exports options, which must be a JSON Schema: " + err.Error()}}
	}

	fieldErrs := resource.FieldErrors(err)
	if err != nil && len(fieldErrs) == 0 {
		return []stepProblem{{"options", "cannot be checked: " + err.Error()}}
	}

	var problems []stepProblem
	for _, fe := range fieldErrs {
		// FillOptions calls the options "data", as in data.limit.
		problems = append(problems, stepProblem{"options" + strings.TrimPrefix(fe.Field, "data"), fe.Problem})
	}
	return problems
}
