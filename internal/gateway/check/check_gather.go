package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/steporder"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// gatherAffected collects the changed resources, and the routes and modules that they affect.
func (c *checker) gatherAffected(r *state.Reader) error {
	c.loaded = map[resource.Key]bool{}
	c.changed = map[resource.Key]bool{}
	c.programs = map[routeEntry]*js.Program{}

	for _, ch := range c.changes {
		c.gatherChange(ch)
	}
	if err := c.gatherModuleUsers(r); err != nil {
		return err
	}
	if err := c.gatherRoutesOfChangedModules(r); err != nil {
		return err
	}
	if err := c.gatherImportableModules(r); err != nil {
		return err
	}
	return c.gatherModuleRoutes(r)
}

// gatherChange adds a change to the checker's collections for its kind. It also rejects a service's sockets that are
// not allowed.
func (c *checker) gatherChange(ch change.Change) {
	if holder, ok := ch.Object.(resource.PolicyHolder); ok && c.isValid(holder) {
		c.changedHolders = append(c.changedHolders, holder)
	}
	if ch.Object != nil && gateway.IsRoutedKind(ch.TargetKey().Kind) { // a kind that the routing table contains
		c.changed[ch.TargetKey()] = true
	}

	switch obj := ch.Object.(type) {
	case *resource.Module:
		c.changedModules = append(c.changedModules, obj)
		c.modules[obj.Key()] = obj
	case *resource.Service:
		if checkSocket := c.options.CheckSocket; checkSocket != nil {
			for _, err := range resource.CheckSockets(obj, checkSocket) {
				c.reject(obj.Key(), err)
			}
		}
		if obj.Validate() == nil && obj.Proxy != nil {
			c.changedProxyServices = append(c.changedProxyServices, obj)
		}
	case *resource.Route:
		c.routes[obj.Key()] = obj
	case nil: // a deletion
		if ch.Key.Kind == "route" {
			c.routes[ch.Key] = nil // nil marks it as deleted
		}
	}
}

// gatherRoutesOfChangedModules adds the stored routes among c.moduleUsers to c.routes, unless they change themselves.
func (c *checker) gatherRoutesOfChangedModules(r *state.Reader) error {
	for _, user := range c.moduleUsers {
		if _, known := c.routes[user]; known || user.Kind != "route" {
			continue
		}
		route, _, err := state.Load[*resource.Route](r, user)
		if err != nil {
			return err
		}
		c.routes[user] = route
	}
	return nil
}

// gatherModuleRoutes sets c.affectedModuleRoutes to the valid routes in c.routes that run modules, and loads those.
func (c *checker) gatherModuleRoutes(r *state.Reader) error {
	for _, route := range c.routes {
		if route == nil || !c.isValid(route) || len(route.EntryModules()) == 0 {
			continue
		}

		c.affectedModuleRoutes = append(c.affectedModuleRoutes, route)
		for _, name := range slices.Concat(route.EntryModules(), route.Modules) {
			key := resource.Key{Kind: "module", Namespace: route.Namespace, Name: name}
			if err := c.loadModule(r, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// gatherModuleUsers sets c.moduleUsers to the stored resources, other than modules, that refer to a changed module,
// directly or through modules that import it.
func (c *checker) gatherModuleUsers(r *state.Reader) error {
	var modules []resource.Key
	seen := map[resource.Key]bool{}
	for _, m := range c.changedModules {
		modules = append(modules, m.Key())
		seen[m.Key()] = true
	}

	for i := 0; i < len(modules); i++ { // modules grows during the loop
		for referrer, err := range r.Referrers(modules[i]) {
			if err != nil {
				return err
			}
			if seen[referrer] {
				continue
			}

			seen[referrer] = true
			if referrer.Kind == "module" {
				modules = append(modules, referrer)
			} else {
				c.moduleUsers = append(c.moduleUsers, referrer)
			}
		}
	}
	return nil
}

// isValid reports whether a resource passes validation, and caches the result.
func (c *checker) isValid(obj resource.Object) bool {
	valid, known := c.validated[obj]
	if !known {
		valid = obj.Validate() == nil
		c.validated[obj] = valid
	}
	return valid
}

// loadModule adds a module and its imports to c.modules. A missing one is reported elsewhere.
func (c *checker) loadModule(r *state.Reader, key resource.Key) error {
	if c.loaded[key] {
		return nil
	}
	c.loaded[key] = true

	if c.modules[key] == nil {
		m, _, err := state.Load[*resource.Module](r, key)
		if m == nil {
			return err
		}
		c.modules[key] = m
	}

	for _, name := range c.modules[key].Imports {
		if err := c.loadModule(r, resource.Key{Kind: "module", Namespace: key.Namespace, Name: name}); err != nil {
			return err
		}
	}
	return nil
}

// gatherStepLists sets c.stepLists for the changed policy holders, which are the resources with a use list. The list of
// a route also has the steps of its namespace and its service. A route with a split has one list for each share of its
// requests. It also sets c.holders to all holders that it has looked at.
func (c *checker) gatherStepLists(r *state.Reader) error {
	c.holders = map[resource.Key]resource.PolicyHolder{}
	for _, ch := range c.changes {
		if holder, ok := ch.Object.(resource.PolicyHolder); ok {
			c.holders[holder.Key()] = holder
		}
	}

	var errs []error
	for _, holder := range c.changedHolders {
		route, isRoute := holder.(*resource.Route)
		switch {
		case !isRoute:
			c.stepLists = append(c.stepLists, newStepList(holder, []resource.PolicyHolder{holder}))
		case route.Split == nil:
			errs = append(errs, c.addRouteStepList(r, route, nil))
		default:
			for _, share := range route.Shares() {
				errs = append(errs, c.addRouteStepList(r, share.Route, share))
			}
		}
	}
	return cmp.Or(errs...) // the first error
}

// addRouteStepList adds the steps of a route to c.stepLists. share is nil unless the route has a split.
func (c *checker) addRouteStepList(r *state.Reader, route *resource.Route, share resource.PolicyHolder) error {
	var service resource.PolicyHolder
	namespace, err := c.loadHolder(r, resource.Key{Kind: "namespace", Name: route.Namespace})
	if err == nil && route.Service != "" {
		service, err = c.loadHolder(r, resource.Key{Kind: "service", Namespace: route.Namespace, Name: route.Service})
	}

	list := newStepList(route, []resource.PolicyHolder{namespace, route, share, service})
	order := steporder.Of(stepsOrNil(namespace), route.Steps(), stepsOrNil(share), stepsOrNil(service))
	steporder.Apply(order, list.steps)
	steporder.Apply(order, list.places)
	c.stepLists = append(c.stepLists, list)
	return err
}

// loadHolder returns a holder from c.holders, to which it first adds the stored one if necessary. It returns nil for a
// missing one, which is reported elsewhere.
func (c *checker) loadHolder(r *state.Reader, key resource.Key) (resource.PolicyHolder, error) {
	if holder, ok := c.holders[key]; ok {
		return holder, nil
	}
	holder, _, err := state.Load[resource.PolicyHolder](r, key)
	c.holders[key] = holder
	return holder, err
}

// gatherSharedStepHolders sets c.sharedStepHolders to the affected namespaces and services that have modules as steps,
// and loads those modules. A holder is affected if it changes, if a changed route uses it, or if one of its modules
// changes. It must be called after gatherStepLists, which fills c.holders.
func (c *checker) gatherSharedStepHolders(r *state.Reader) error {
	for _, ch := range c.changes {
		if ch.Object == nil { // a deletion
			c.holders[ch.Key] = nil
		}
	}

	for _, user := range c.moduleUsers {
		if user.Kind == "route" {
			continue
		}
		if _, err := c.loadHolder(r, user); err != nil {
			return err
		}
	}

	maps.DeleteFunc(c.holders, func(key resource.Key, holder resource.PolicyHolder) bool {
		sharesModules := key.Kind != "route" && holder != nil && resource.ModuleReferences(holder) != nil
		return !sharesModules || holder.Validate() != nil
	})
	c.sharedStepHolders = slices.SortedFunc(maps.Values(c.holders), func(a, b resource.PolicyHolder) int {
		return strings.Compare(a.Key().String(), b.Key().String())
	})

	for _, holder := range c.sharedStepHolders {
		for _, ref := range resource.ModuleReferences(holder) {
			if err := c.loadModule(r, ref.Target); err != nil {
				return err
			}
		}
	}
	return nil
}

// gatherImportableModules sets c.importable to the modules that a changed module with a schedule can import, which are
// all the modules of its namespace.
func (c *checker) gatherImportableModules(r *state.Reader) error {
	c.importable = map[string]map[string]*resource.Module{}
	for _, m := range c.changedModules {
		if m.Schedule == "" || c.importable[m.Namespace] != nil {
			continue
		}

		all := map[string]*resource.Module{}
		for rec, err := range r.List("module", m.Namespace) {
			if err != nil {
				return err
			}
			obj, err := rec.Object()
			if err != nil {
				return err
			}
			all[rec.Key.Name] = obj.(*resource.Module)
		}
		c.importable[m.Namespace] = all
	}

	// Changed modules replace their stored versions.
	for _, m := range c.changedModules {
		if all := c.importable[m.Namespace]; all != nil {
			all[m.Name] = m
		}
	}
	return nil
}
