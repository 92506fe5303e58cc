package gateway

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// run is what requests go through because of a resource that changes.
type run struct {
	of    resource.PolicyHolder
	steps []resource.Step
	names []string // what messages call the steps
}

// gatherRuns collects the runs of the resources that change. That of a route has the policies of its namespace
// and its service, too.
func (c *checker) gatherRuns(r *state.Reader, changes []change.Change) error {
	known := map[resource.Key]resource.PolicyHolder{}
	c.holders = known
	for _, ch := range changes {
		if user, ok := ch.Object.(resource.PolicyHolder); ok {
			known[user.Key()] = user
		}
	}
	find := func(key resource.Key) (resource.PolicyHolder, error) {
		if user, ok := known[key]; ok {
			return user, nil
		}
		user, _, err := state.Load[resource.PolicyHolder](r, key) // a missing one is reported elsewhere
		known[key] = user
		return user, err
	}
	for _, ch := range changes {
		user, ok := ch.Object.(resource.PolicyHolder)
		if !ok || user.Validate() != nil {
			continue
		}
		chain := []resource.PolicyHolder{user}
		if route, ok := user.(*resource.Route); ok {
			before, err := find(resource.Key{Kind: "namespace", Name: route.Namespace})
			if err != nil {
				return err
			}
			chain = []resource.PolicyHolder{before, user}
			if route.Service != "" {
				after, err := find(resource.Key{Kind: "service", Namespace: route.Namespace, Name: route.Service})
				if err != nil {
					return err
				}
				chain = append(chain, after)
			}
		}
		c.runs = append(c.runs, newRun(user, chain))
	}
	return nil
}

// newRun joins the steps of some resources, of which one changes. Others can be nil.
func newRun(of resource.PolicyHolder, chain []resource.PolicyHolder) run {
	out := run{of: of}
	for _, user := range chain {
		if user == nil {
			continue
		}
		for _, step := range user.Steps() {
			name := step.Policy
			if step.Module != "" {
				name = "module " + step.Module
			}
			if user != of {
				name += " of " + user.Key().Kind + " " + user.Key().Name
			}
			out.steps, out.names = append(out.steps, step), append(out.names, name)
		}
	}
	return out
}

// leads tells which paths a route of the same namespace has when the changes are made. It is nil for what is no route.
func (c *checker) leads(of resource.PolicyHolder) func(path string) bool {
	own, ok := of.(*resource.Route)
	if !ok {
		return nil
	}
	namespace := own.Namespace
	return func(path string) bool {
		q := probe{host: routingPlan(own).hostKeys()[0], when: [2]string{own.When}}
		plans, changed := map[string]*Plan{}, map[string]bool{}
		for _, run := range c.runs {
			if route, ok := run.of.(*resource.Route); ok && route.Namespace == namespace {
				plans[route.Name], changed[route.Name] = routingPlan(route), true
			}
		}
		if found := newRouter(plans, nil).find(q, http.MethodGet, path); found != nil {
			return true
		}
		table := c.gateway.table.Load()
		if table == nil || table.namespaces[namespace] == nil {
			return false
		}
		found := table.namespaces[namespace].router.find(q, http.MethodGet, path)
		return found != nil && !changed[found.plan.route.Name]
	}
}

// caches tells whether a route that changes has a cache.
func (c *checker) caches(route *resource.Route) bool {
	return slices.ContainsFunc(c.runs, func(r run) bool {
		return r.of.Key() == route.Key() && slices.ContainsFunc(r.steps, func(step resource.Step) bool { return policyinfo.TraitsOf(step.Policy, step.Options).Caches })
	})
}

// stepWarnings reports what is probably unintended about the policies that resources use.
func (c *checker) stepWarnings() (warnings []string) {
	policies := c.gateway.options.Load().Policies
	if policies == nil {
		return nil
	}
	for _, run := range c.runs {
		for _, warning := range policies.Warnings(run.steps, run.names, c.leads(run.of)) {
			warnings = append(warnings, run.of.Key().Kind+" "+run.of.Key().Name+": "+warning)
		}
	}
	return warnings
}
