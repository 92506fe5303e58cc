package gateway

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// usageCheck finds the routes that would have a limit of tokens, but no step that reports them.
type usageCheck struct {
	stored  *Table // may be nil
	changed map[resource.Key]resource.PolicyHolder
	steps   map[resource.Key]usageSteps
}

// usageSteps says whether a resource has steps with the traits NeedsUsage and ReportsUsage.
type usageSteps struct{ needs, reports bool }

// checkUsage checks the routes that the changes put, and those whose namespace or service they put.
func (c *checker) checkUsage(stored *Table, changes []change.Change) error {
	u := usageCheck{stored, map[resource.Key]resource.PolicyHolder{}, map[resource.Key]usageSteps{}}
	var routes []*resource.Route
	namespaces := map[string]bool{}
	for _, ch := range changes {
		holder, ok := ch.Object.(resource.PolicyHolder)
		if ok && holder.Validate() != nil {
			return nil // reported elsewhere
		}
		u.changed[ch.Target()] = holder
		if route, isRoute := holder.(*resource.Route); isRoute {
			routes = append(routes, route)
		} else if ok && u.weakens(ch.Target()) {
			namespaces[namespaceOf(ch.Target())] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(namespaces)) {
		if stored == nil || stored.namespaces[name] == nil {
			continue
		}
		for _, p := range stored.namespaces[name].plans {
			if _, changed := u.changed[p.route.Key()]; !changed {
				routes = append(routes, p.route)
			}
		}
	}
	slices.SortFunc(routes, func(a, b *resource.Route) int { return strings.Compare(a.Name, b.Name) })
	var errs []error
	for _, route := range routes {
		if culprit, ok := u.unreported(route); ok && len(errs) < maxUsageErrors {
			errs = append(errs, c.locate(culprit, resource.Invalid("use", "",
				"leaves route %s with a limit of tokens, but no step that counts them: add llm, or move the limit to the routes that have it", route.Name))...)
		}
	}
	return errors.Join(errs...)
}

const maxUsageErrors = 10

func namespaceOf(key resource.Key) string {
	if key.Kind == "namespace" {
		return key.Name
	}
	return key.Namespace
}

// weakens reports whether the change of a namespace or service can affect routes that do not change.
func (u *usageCheck) weakens(key resource.Key) bool {
	return u.of(key, nil).needs || usageOf(storedHolder(u.stored, key)).reports
}

// unreported reports whether a route has the problem, and returns the changed resource to which the error belongs.
func (u *usageCheck) unreported(route *resource.Route) (culprit resource.Key, _ bool) {
	var all usageSteps
	for _, key := range []resource.Key{{Kind: "namespace", Name: route.Namespace}, {Kind: "service", Namespace: route.Namespace, Name: route.Service}, route.Key()} {
		own := u.of(key, route)
		all = usageSteps{all.needs || own.needs, all.reports || own.reports}
		if u.changed[key] != nil {
			culprit = key
		}
	}
	return culprit, all.needs && !all.reports && culprit.Kind != ""
}

// of returns the steps of a resource after the changes.
func (u *usageCheck) of(key resource.Key, route *resource.Route) usageSteps {
	if key.Kind == "route" {
		return usageOf(route)
	}
	steps, known := u.steps[key]
	if !known {
		holder, changed := u.changed[key]
		if !changed {
			holder = storedHolder(u.stored, key)
		}
		steps = usageOf(holder)
		u.steps[key] = steps
	}
	return steps
}

// storedHolder returns a stored namespace or service, or nil.
func storedHolder(stored *Table, key resource.Key) resource.PolicyHolder {
	if stored == nil || stored.namespaces[namespaceOf(key)] == nil {
		return nil
	}
	n := stored.namespaces[namespaceOf(key)]
	if key.Kind == "namespace" {
		return n.res
	}
	if s := n.services[key.Name]; s != nil {
		return s.res
	}
	return nil
}

func usageOf(holder resource.PolicyHolder) (all usageSteps) {
	if holder == nil {
		return all
	}
	for _, step := range holder.Steps() {
		traits := policyinfo.TraitsOf(step.Policy, step.Options)
		all = usageSteps{all.needs || traits.NeedsUsage, all.reports || traits.ReportsUsage}
	}
	return all
}
