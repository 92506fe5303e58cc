package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// assignNamespace puts a resource without a namespace into [Reader.Namespace], and records in l.moved what kind of
// resource that was. A namespace without a name gets that name.
func (l *loader) assignNamespace(kind *resource.Kind, obj resource.Object, fields []member) {
	key := obj.Key()
	selected := cmp.Or(l.reader.Namespace, resource.DefaultNamespace)
	switch {
	case kind.Name == "namespace" && memberOf(fields, "name") == nil:
		key.Name = selected
	case kind.Scope != resource.Global && key.Namespace == "":
		key.Namespace = selected
		l.moved.anything = true
		l.moved.routes = l.moved.routes || kind.Name == "route"
		l.moved.guarded = l.moved.guarded || restrictsAccess(obj)
	default:
		return
	}
	obj.SetKey(key)
}

// warnOfSettingsLeftBehind warns about the listed namespaces whose settings do not follow their resources to
// [Reader.Namespace], which the flag -n selects. It returns the namespace that the routes were written for, or nil if
// there is none, or if the files describe the selected namespace too.
func (l *loader) warnOfSettingsLeftBehind() (writtenFor *Resource) {
	selected := l.reader.Namespace
	if selected == "" || selected == resource.DefaultNamespace || !l.moved.anything {
		return nil
	}

	_, filesDescribeSelected := l.firstPlaceByKey[resource.Key{Kind: "namespace", Name: selected}]
	undescribedRoutes := l.moved.routes && !filesDescribeSelected

	inUse := map[string]bool{}
	var namespaces Resources
	for _, r := range l.resources {
		inUse[r.Key().Namespace] = true
		if r.Key().Kind == "namespace" && r.Key().Name != selected {
			namespaces = append(namespaces, r)
		}
	}

	for _, r := range namespaces {
		name := r.Key().Name
		// The routes were meant for the namespace "default", where they would be without -n. They were also meant for
		// the only namespace that the files list, if the files put nothing in it: then they were written for another
		// value of -n.
		meantForRoutes := name == resource.DefaultNamespace || (len(namespaces) == 1 && !inUse[name])
		if undescribedRoutes && meantForRoutes {
			writtenFor = &r
		} else if inUse[name] {
			continue // its own resources stay in it, so nothing is left behind
		}
		l.warnings = append(l.warnings, lint.NamespaceLeftBehind.At(
			r.Key(), "name",
			"namespace %s: its settings apply to %[1]s, although -n puts the resources into %s; "+
				"remove its name to apply them to %[2]s", name, selected,
		))
	}
	return writtenFor
}

// CheckNoGuardsLost fails if [Reader.Namespace] moves routes out of a namespace whose guards (the steps that admit only
// some clients) their destination lacks. destination returns the namespace that they move to, and is called only if the
// files do not list it.
func (f Files) CheckNoGuardsLost(destination func() (*resource.Namespace, error)) error {
	if f.routesWrittenFor == nil {
		return nil
	}

	lostGuards := f.guardsAtStake(f.routesWrittenFor.Object.(*resource.Namespace))
	if len(lostGuards) == 0 {
		return nil
	}

	to, err := destination()
	if err != nil {
		return err
	}
	// Files can require a namespace to have the safe defaults, such as denyByDefault. Storing them then adds those.
	if f.Resources.RequiredNamespaces().Has(to.Key()) {
		to, _ = required.WithSafeDefaults(*to)
	}

	lostGuards = withoutGuardsOf(to, lostGuards)
	if len(lostGuards) == 0 {
		return nil
	}

	file, line := splitPlace(f.routesWrittenFor.Place)
	return &Error{File: file, Line: line, Err: fmt.Errorf(
		"-n %s would leave the routes without these guards of the namespace %s: %s; "+
			`remove "name: %[2]s", so that the entry describes the namespace of -n`,
		to.Name, f.routesWrittenFor.Key().Name, strings.Join(lostGuards, ", "),
	)}
}

// guardsAtStake names the guards and settings of a namespace that protect the routes that move out of it.
func (f Files) guardsAtStake(from *resource.Namespace) []string {
	guards := guardsOf(from)
	hasConditional := slices.ContainsFunc(guards, func(guard string) bool {
		return strings.HasSuffix(guard, conditionSuffix)
	})
	// denyByDefault keeps requests from avoiding a guard, so losing it matters only if there is a guard to avoid: one
	// on a moved resource, or a conditional one of the namespace.
	if f.movesRestrictedResource || hasConditional {
		return append(guardSettingsOf(from), guards...)
	}
	return guards
}

// withoutGuardsOf removes from guards, in place, one entry for each guard and setting that a namespace has too. A guard
// without a condition also replaces one with a condition.
func withoutGuardsOf(n *resource.Namespace, guards []string) []string {
	for _, guard := range append(guardSettingsOf(n), guardsOf(n)...) {
		i := slices.Index(guards, guard)
		if i < 0 {
			i = slices.Index(guards, guard+conditionSuffix)
		}
		if i >= 0 {
			guards = slices.Delete(guards, i, i+1)
		}
	}
	return guards
}

// conditionSuffix ends the name of a guard that has a condition.
const conditionSuffix = " with a condition"

// neverGuards are the policies that admit any client. Their traits say so too, but dgate-cli does not link the
// policies.
var neverGuards = []string{
	"cache",
	"concurrency",
	"cors",
	"grpc-web",
	"headers",
	"idempotency",
	"llm",
	"mirror",
	"rate-limit",
	"validate",
	"websocket",
}

// restrictsAccess reports whether obj is a route that is not public, or has a guard among its steps. A public route can
// have a guard too, for example on some of its paths.
func restrictsAccess(obj resource.Object) bool {
	if route, ok := obj.(*resource.Route); ok && !route.Public {
		return true
	}

	holder, ok := obj.(resource.PolicyHolder)
	if !ok {
		return false
	}
	for _, step := range resource.ListedSteps(holder) {
		// These steps usually produce the response, so they count only if they are marked as guards.
		responds := step.Module != "" || step.Policy == "caddy" || step.Policy == "redirect"
		if step.Guard || (!responds && !slices.Contains(neverGuards, step.Policy)) {
			return true
		}
	}
	return false
}

// guardSettingsOf names the settings with which a namespace enforces guards.
func guardSettingsOf(n *resource.Namespace) []string {
	if n.DenyByDefault {
		return []string{"denyByDefault"}
	}
	return nil
}

// guardsOf names the steps with which a namespace may reject clients. It leaves out options, because issuers and
// addresses differ between environments.
func guardsOf(n *resource.Namespace) (guards []string) {
	for _, step := range n.Steps() {
		name := cmp.Or(step.Policy, "module "+step.Module)
		if step.When != "" {
			name += conditionSuffix
		}
		if !slices.Contains(neverGuards, step.Policy) {
			guards = append(guards, name)
		}
	}
	return guards
}
