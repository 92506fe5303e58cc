package check

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// stepList is the list of steps that requests pass because of a changed resource.
type stepList struct {
	holder resource.PolicyHolder // the changed resource
	steps  []resource.Step
	places []stepPlace // one for each step
}

// stepPlace says where a step of a [stepList] is declared.
type stepPlace struct {
	name   string // for messages
	holder resource.Key
	field  string
}

// newStepList joins the steps of the resources in chain, in order, and records where each is declared. chain may
// contain nil. changed is the resource that the change edits.
func newStepList(changed resource.PolicyHolder, chain []resource.PolicyHolder) stepList {
	out := stepList{holder: changed}
	for _, holder := range chain {
		if holder == nil {
			continue
		}

		listField := "use"
		if share, ok := holder.(*resource.Share); ok { // a branch of a traffic split
			listField = fmt.Sprintf("split[%d].use", share.Index)
		}

		for i, step := range holder.Steps() {
			name := step.Policy
			if step.Module != "" {
				name = "module " + step.Module
			}
			if holder.Key() != changed.Key() {
				name += " of " + holder.Key().Kind + " " + holder.Key().Name
			}

			out.steps = append(out.steps, step)
			place := stepPlace{name: name, holder: holder.Key(), field: fmt.Sprintf("%s[%d]", listField, i)}
			out.places = append(out.places, place)
		}
	}
	return out
}

// hasRouteFunc returns a function that reports whether a path has a route in the holder's namespace after the changes.
// It returns nil unless holder is a route.
func (c *checker) hasRouteFunc(
	holder resource.PolicyHolder, changedByNamespace func() map[string]*changedRoutes,
) func(path string) bool {
	route, ok := holder.(*resource.Route)
	if !ok {
		return nil
	}

	namespace := route.Namespace
	return func(path string) bool {
		// The probe stands for a request that has the route's first host and meets its condition.
		host := draftRoute(route, nil, false /* denyByDefault */).HostKeys()[0]
		probe := router.Probe{Host: host, TrueConditions: [2]string{route.When}}
		changed := changedByNamespace()[namespace]
		if found := changed.router.Find(probe, http.MethodGet, path); found != nil {
			return true
		}

		if c.table.Namespaces[namespace] == nil {
			return false
		}
		found := c.table.Namespaces[namespace].Router.Find(probe, http.MethodGet, path)
		// A stored route counts only if it does not change.
		return found != nil && changed.byName[found.Route.Resource.Name] == nil
	}
}

// changedRoutes has the routes of one namespace that the changes affect.
type changedRoutes struct {
	byName map[string]*router.Route
	router *router.Router
}

// changedRoutes returns the affected routes by namespace.
func (c *checker) changedRoutes() map[string]*changedRoutes {
	namespaces := map[string]*changedRoutes{}
	for _, list := range c.stepLists {
		if route, ok := list.holder.(*resource.Route); ok {
			if namespaces[route.Namespace] == nil {
				namespaces[route.Namespace] = &changedRoutes{byName: map[string]*router.Route{}}
			}
			namespaces[route.Namespace].byName[route.Name] = draftRoute(route, nil, false) // only for matching
		}
	}

	for _, changed := range namespaces {
		changed.router = routerOf(changed.byName)
	}
	return namespaces
}

// hasCache reports whether a changed route has a cache.
func (c *checker) hasCache(route *resource.Route) bool {
	return slices.ContainsFunc(c.stepLists, func(r stepList) bool {
		return r.holder.Key() == route.Key() &&
			slices.ContainsFunc(r.steps, func(step resource.Step) bool {
				return policyinfo.TraitsOf(step.Policy, step.Options).Caches
			})
	})
}

// validateProxies creates the proxies of the changed services, and discards them.
func (c *checker) validateProxies() {
	if c.options.Proxies == nil {
		return
	}
	for _, res := range c.changedProxyServices {
		c.reject(res.Key(), upstream.ValidateProxy(c.options.Proxies, res))
	}
}

// validatePolicies compiles the steps of the changed resources.
func (c *checker) validatePolicies() {
	if c.options.Policies == nil {
		return
	}

	c.validSteps = map[[sha256.Size]byte]bool{}
	for _, holder := range c.changedHolders {
		for stepField, step := range resource.ListedSteps(holder) {
			if digest := step.Digest(); !c.validSteps[digest] {
				err := c.options.Policies.Try(stepField, step)
				c.validSteps[digest] = err == nil
				c.reject(holder.Key(), err)
			}
		}
	}
}

// isInvalidStep reports whether validatePolicies has rejected a step.
func (c *checker) isInvalidStep(step resource.Step) bool {
	valid, tried := c.validSteps[step.Digest()]
	return tried && !valid
}

// checkConditions compiles the conditions of the changed routes.
func (c *checker) checkConditions() {
	for _, ch := range c.changes {
		route, ok := ch.Object.(*resource.Route)
		if !ok || route.When == "" || !c.isValid(route) || c.options.Policies == nil {
			continue
		}
		if _, err := c.options.Policies.TryCondition(route.When); err != nil {
			c.reject(route.Key(), err)
			continue
		}

		condition := c.options.Policies.Describe(resource.Step{When: route.When}, nil).Condition
		c.warn(lint.RouteConditionFindings(condition).UnderField("when", "when ").AttributedTo(route.Key())...)
	}
}

// warnAboutSteps reports what is probably unintended about the steps of the changed resources.
func (c *checker) warnAboutSteps() {
	if c.options.Policies == nil {
		return
	}

	descriptionCache := map[[sha256.Size]byte]lint.Step{}
	// Few policies ask for the changed routes, so compute them lazily. Compute them only once, because a policy of a
	// namespace asks for each of its routes.
	changedByNamespace := sync.OnceValue(c.changedRoutes)
	findingsByList := make([]lint.Findings, len(c.stepLists))
	for n, list := range c.stepLists {
		hasRoute := c.hasRouteFunc(list.holder, changedByNamespace)
		steps := make([]*lint.Step, len(list.steps))
		for i, step := range list.steps {
			steps[i] = c.describeStep(step, hasRoute, descriptionCache)
			place := list.places[i]
			steps[i].Name = place.name
			steps[i].Holder = place.holder
			steps[i].Field = place.field
		}
		onRoute := hasRoute != nil
		// The defect of an inherited step is reported with the list of its own resource, if that changes.
		isInheritedDefect := func(f lint.Finding) bool {
			return f.IsDefect() && resource.Key(f.Resource) != list.holder.Key()
		}
		findingsByList[n] = slices.DeleteFunc(lint.StepFindings(steps, onRoute), isInheritedDefect)
	}
	c.warn(attributeStepFindings(c.stepLists, findingsByList)...)
}

// describeStep returns a description of a step, which the caller may modify. Many routes can inherit one step, so the
// description is cached, unless the policy has called hasRoute, whose results differ between routes.
func (c *checker) describeStep(
	step resource.Step, hasRoute func(path string) bool, cache map[[sha256.Size]byte]lint.Step,
) *lint.Step {
	if hasRoute == nil {
		return c.options.Policies.Describe(step, nil)
	}

	if described, ok := cache[step.Digest()]; ok {
		return &described
	}

	dependsOnRoute := false
	described := c.options.Policies.Describe(step, func(path string) bool {
		dependsOnRoute = true
		return hasRoute(path)
	})

	if !dependsOnRoute {
		cache[step.Digest()] = *described
	}
	return described
}

// draftRoute prepares a route that is not stored for analysis. owners are the resources that list the steps.
func draftRoute(
	route *resource.Route, steps []resource.Step, denyByDefault bool, owners ...resource.Key,
) *router.Route {
	r, _ := router.NewRoute(route, steps, denyByDefault, owners...) // validation reports the error
	return r
}

// routerOf returns a router of some routes, by name.
func routerOf(routes map[string]*router.Route) *router.Router {
	return router.New(routes, nil, nil) // there is no earlier router
}
