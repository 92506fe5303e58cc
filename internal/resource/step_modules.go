package resource

import (
	"bytes"
	"cmp"
	"encoding/json"
	"iter"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// StepModule is a module that a step runs.
type StepModule struct {
	Name string
	// Options are the JSON object behind ctx.options.
	Options json.RawMessage
	// Path leads from the step to the object with the members module and options, as in ".auth.any[1].authenticate".
	Path string
	// IsAuthenticator is true if the step calls the hook authenticate, and no other.
	IsAuthenticator bool
	// HandlesMessages is true if the step calls the hooks for WebSocket messages, and no others.
	HandlesMessages bool
}

// RunsByPolicy reports whether a policy calls its own hooks of the module, in place of the ordinary ones.
func (m StepModule) RunsByPolicy() bool { return m.IsAuthenticator || m.HandlesMessages }

// Modules returns the modules that a step runs, in order: its own module, that of the policy authenticate or websocket,
// or those of the authenticate methods in the policy auth.
func (s Step) Modules() (modules []StepModule) {
	switch {
	case s.Module != "":
		return []StepModule{{Name: s.Module, Options: s.Options}}
	case s.Policy == policyinfo.Authenticate, s.Policy == policyinfo.WebSocket:
		return s.policyModule("") // no path, because it is the step itself
	case s.Policy == "auth":
		var options struct{ Any json.RawMessage }
		_ = json.Unmarshal(s.Options, &options) // the policy reports invalid options
		for i, method := range stepsOf(options.Any) {
			if method.Policy == policyinfo.Authenticate {
				modules = append(modules, method.policyModule(indexPath(".auth.any", i))...)
			}
		}
	}
	return modules
}

// policyModule returns the module of a policy's step, if it names one. path leads to the step. Invalid
// options are ignored here, because the policy reports them.
func (s Step) policyModule(path string) []StepModule {
	var given struct{ Module, Options json.RawMessage }
	_ = json.Unmarshal(s.Options, &given)

	m := StepModule{
		Path:            path + "." + s.Policy,
		IsAuthenticator: s.Policy == policyinfo.Authenticate,
		HandlesMessages: s.Policy == policyinfo.WebSocket,
	}
	if json.Unmarshal(given.Module, &m.Name) != nil {
		m.Name = string(given.Module) // policies accept a number as a string
	}
	if m.Name == "" {
		return nil
	}

	m.Options, _ = stepOptions("", given.Options)
	return []StepModule{m}
}

// ListedSteps yields all steps that a resource lists, each with its field, such as use[0]. For a route, that includes a
// step with origin: true, and those of its split.
func ListedSteps(holder PolicyHolder) iter.Seq2[string, Step] {
	return func(yield func(string, Step) bool) {
		yieldAll := func(list string, steps []Step) bool {
			for i, step := range steps {
				if !yield(indexPath(list, i), step) {
					return false
				}
			}
			return true
		}

		r, isRoute := holder.(*Route)
		if !isRoute {
			yieldAll("use", holder.Steps())
			return
		}

		if !yieldAll("use", stepsOf(r.Use)) {
			return
		}
		for i, entry := range r.splitEntries() {
			if !yieldAll(indexPath("split", i)+".use", stepsOf(entry.Use)) {
				return
			}
		}
	}
}

// ModuleReferences lists the modules that the steps of a resource run.
func ModuleReferences(holder PolicyHolder) (refs []Reference) {
	for stepField, step := range ListedSteps(holder) {
		for _, m := range step.Modules() {
			target := Key{
				Kind: "module", Namespace: cmp.Or(holder.Key().Namespace, holder.Key().Name), Name: m.Name,
			}
			refs = append(refs, Reference{Field: stepField + m.Path + ".module", Target: target})
		}
	}
	return refs
}

// FinalModuleStep returns the step of the module that runs after all other steps, including those of the service. That
// is the first module in the field modules, which has no options, or else the step with origin: true. Its Module is ""
// if there is none.
func (r *Route) FinalModuleStep() Step {
	if len(r.Modules) > 0 {
		return Step{Module: r.Modules[0]}
	}
	if steps := stepsOf(r.Use); len(steps) > 0 && steps[len(steps)-1].Origin {
		return steps[len(steps)-1]
	}
	return Step{}
}

// checkOrigin checks the steps with origin: true in a "use" list. Such a step runs a Worker, a module in the style of
// Cloudflare Workers, whose origin is the route's service. route is nil for the list of a service or a namespace.
func checkOrigin(use json.RawMessage, route *Route) (errs []error) {
	if !bytes.Contains(use, []byte(`"origin"`)) {
		return nil
	}

	steps := stepsOf(use)
	for i, step := range steps {
		if !step.Origin {
			continue
		}
		isLast := i == len(steps)-1
		if problem := originProblem(step, isLast, route); problem != "" {
			errs = append(errs, errorListAt(indexPath("use", i)+".origin", "%s", problem)...)
		}
	}
	return errs
}

// originProblem returns why a step must not have origin: true, or "". route is nil for a step of another resource.
func originProblem(step Step, isLast bool, route *Route) string {
	switch {
	case route == nil:
		return "is only for the steps of a route"
	case !route.HasUpstream():
		return "needs a service on the route, which becomes the Worker's origin"
	case len(route.Modules) > 0:
		return "cannot be combined with the field modules: list those in use, or in the imports of the Worker"
	case !isLast:
		return "is only for the last step, because the Worker runs after all others"
	case step.When != "" || step.Guard:
		return "cannot be combined with when or guard: put the condition on the route, " +
			"and guards in earlier steps"
	case step.ServesRefused:
		return "cannot be combined with servesRefused, because no refused request reaches the Worker"
	case step.Public:
		return "cannot be combined with public, because the Worker runs after all guards"
	}
	return ""
}

// BundledModules returns the modules that are compiled together with the module entry: itself, and those in the field
// modules, which it can import.
func (r *Route) BundledModules(entry string) []string {
	names := []string{entry}
	for _, name := range r.Modules {
		if name != entry {
			names = append(names, name)
		}
	}
	return names
}

// EntryModules returns the modules whose hooks run, in order.
func (r *Route) EntryModules() (names []string) {
	for _, step := range ListedSteps(r) {
		for _, m := range step.Modules() {
			if !step.Origin && !slices.Contains(names, m.Name) {
				names = append(names, m.Name)
			}
		}
	}

	if last := r.FinalModuleStep().Module; last != "" {
		names = append(names, last)
	}
	return names
}

// ModulesWithImports returns the named modules, followed by those that they list in imports, directly or indirectly. If
// find returns nil for a name, because there is no such module, the only result is that name, in missing.
func ModulesWithImports(names []string, find func(name string) *Module) (modules []*Module, missing string) {
	names = slices.Clone(names)
	seen := map[string]bool{}
	// names grows during the loop, so that imports are followed transitively.
	for i := 0; i < len(names); i++ {
		if seen[names[i]] {
			continue
		}
		m := find(names[i])
		if m == nil {
			return nil, names[i]
		}

		seen[m.Name] = true
		modules = append(modules, m)
		names = append(names, m.Imports...)
	}
	return modules, ""
}
