package check

import (
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// usageCheck finds the routes that would have a limit of LLM tokens, but no step that reports them.
type usageCheck struct {
	stored  *gateway.Table
	changed map[resource.Key]resource.PolicyHolder
	steps   map[resource.Key]usageSteps
}

// usageSteps says whether a resource has steps with the traits NeedsUsage and ReportsUsage.
type usageSteps struct{ needs, reports bool }

// checkTokenLimits rejects routes that have a limit of tokens but nothing that counts them, or a cost budget but a
// model without a price. It checks the changed routes, and those whose namespace or service changes.
func (c *checker) checkTokenLimits() {
	usage := usageCheck{
		stored:  c.table,
		changed: map[resource.Key]resource.PolicyHolder{},
		steps:   map[resource.Key]usageSteps{},
	}
	routes := c.routesForUsageCheck(&usage)
	slices.SortFunc(routes, func(a, b *resource.Route) int { return strings.Compare(a.Name, b.Name) })

	errorCount := 0
	for _, route := range routes {
		if culprit, ok := usage.lacksUsageReport(route); ok && errorCount < maxUsageErrors {
			errorCount++
			c.reject(culprit, resource.Invalid(
				"use",
				"",
				"leaves route %s with a limit of tokens, but no step that counts them: add llm, or move the limit to the routes that have it",
				route.Name,
			))
		}
		if culprit, err := usage.checkPrices(route); err != nil && errorCount < maxUsageErrors {
			errorCount++
			c.reject(culprit, err)
		}
	}
}

// routesForUsageCheck records the changes in usage.changed. It returns the changed routes, and the stored routes of the
// namespaces in which another change may affect them. It returns none if a changed resource with steps is invalid.
func (c *checker) routesForUsageCheck(usage *usageCheck) []*resource.Route {
	var routes []*resource.Route
	affectedNamespaces := map[string]bool{}
	for _, ch := range c.changes {
		holder, hasSteps := ch.Object.(resource.PolicyHolder)
		if hasSteps && !c.isValid(holder) {
			return nil // reported elsewhere
		}
		usage.changed[ch.TargetKey()] = holder
		if route, isRoute := holder.(*resource.Route); isRoute {
			routes = append(routes, route)
		} else if hasSteps && usage.mayAffectRoutes(ch.TargetKey()) {
			affectedNamespaces[namespaceOf(ch.TargetKey())] = true
		}
	}

	for _, name := range slices.Sorted(maps.Keys(affectedNamespaces)) {
		if c.table.Namespaces[name] == nil {
			continue
		}
		for _, storedRoute := range c.table.Namespaces[name].Routes {
			if _, changed := usage.changed[storedRoute.Resource.Key()]; !changed {
				routes = append(routes, storedRoute.Resource)
			}
		}
	}
	return routes
}

const maxUsageErrors = 10

func namespaceOf(key resource.Key) string {
	if key.Kind == "namespace" {
		return key.Name
	}
	return key.Namespace
}

// mayAffectRoutes reports whether the change of a namespace or service can affect routes that do not change.
func (u *usageCheck) mayAffectRoutes(key resource.Key) bool {
	return u.usageStepsOf(key, nil) != usageSteps{} || usageStepsIn(storedHolder(u.stored, key)).reports
}

// lacksUsageReport reports whether a route has a limit of tokens but no step that counts them, and returns the changed
// resource to which the error belongs.
func (u *usageCheck) lacksUsageReport(route *resource.Route) (culprit resource.Key, _ bool) {
	if route.Split == nil {
		return u.shareLacksUsageReport(route, usageSteps{})
	}
	for _, share := range route.Shares() {
		if culprit, found := u.shareLacksUsageReport(share.Route, usageStepsIn(share)); found {
			return culprit, true
		}
	}
	return culprit, false
}

// shareLacksUsageReport is lacksUsageReport for one service. If the route splits its traffic, route has the service of
// one share, and shareSteps describes the steps of that share. The culprit is the most specific changed resource among
// the namespace, the service and the route. Without one, the result is false.
func (u *usageCheck) shareLacksUsageReport(
	route *resource.Route, shareSteps usageSteps,
) (culprit resource.Key, _ bool) {
	all := shareSteps
	for _, key := range []resource.Key{
		{Kind: "namespace", Name: route.Namespace},
		{Kind: "service", Namespace: route.Namespace, Name: route.Service},
		route.Key(),
	} {
		own := u.usageStepsOf(key, route)
		all.needs = all.needs || own.needs
		all.reports = all.reports || own.reports
		if u.changed[key] != nil {
			culprit = key
		}
	}
	return culprit, all.needs && !all.reports && culprit.Kind != ""
}

// usageStepsOf describes the steps of a resource after the changes. route is used only if key is that of a route.
func (u *usageCheck) usageStepsOf(key resource.Key, route *resource.Route) usageSteps {
	if key.Kind == "route" {
		return usageStepsIn(route)
	}
	steps, known := u.steps[key]
	if !known {
		steps = usageStepsIn(u.holder(key))
		u.steps[key] = steps
	}
	return steps
}

// holder returns a namespace or service after the changes, or nil.
func (u *usageCheck) holder(key resource.Key) resource.PolicyHolder {
	if holder, changed := u.changed[key]; changed {
		return holder
	}
	return storedHolder(u.stored, key)
}

// storedHolder returns a stored namespace or service, or nil.
func storedHolder(stored *gateway.Table, key resource.Key) resource.PolicyHolder {
	if stored.Namespaces[namespaceOf(key)] == nil {
		return nil
	}

	n := stored.Namespaces[namespaceOf(key)]
	if key.Kind == "namespace" {
		return n.Resource
	}
	if s := n.Services[key.Name]; s != nil {
		return s.Resource
	}
	return nil
}

func usageStepsIn(holder resource.PolicyHolder) (all usageSteps) {
	if holder == nil {
		return all
	}
	for _, step := range holder.Steps() {
		traits := policyinfo.TraitsOf(step.Policy, step.Options)
		all.needs = all.needs || traits.NeedsUsage
		all.reports = all.reports || traits.ReportsUsage
	}
	return all
}
