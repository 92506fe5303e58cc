package gateway

import (
	"bytes"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// draft is a namespace as a change would leave it. Its plans are made on demand, and have only what routing
// and the comparison of guards need.
type draft struct {
	base     *namespace                   // nil if the namespace is new
	res      *resource.Namespace          // nil if it is deleted
	newUse   bool                         // whether its own steps change
	services map[string]*resource.Service // those whose steps change
	routes   map[string]*resource.Route   // those that change, or whose modules do; nil if deleted
	plans    map[string]*Plan

	serviceGuards map[string][]guardedRoute // see guardsOfService
}

func (e *exposure) draft(name string) *draft {
	d := e.after[name]
	if d == nil {
		d = &draft{
			base: e.before.namespaces[name], services: map[string]*resource.Service{},
			routes: map[string]*resource.Route{}, plans: map[string]*Plan{},
		}
		if d.base != nil {
			d.res = d.base.res
		}
		e.after[name] = d
	}
	return d
}

// readChanges makes a draft of each namespace that changes.
func (e *exposure) readChanges(changes []change.Change, routes map[resource.Key]*resource.Route) {
	for _, c := range changes {
		switch obj := c.Object.(type) {
		case *resource.Namespace:
			d := e.draft(obj.Name)
			d.res, d.newUse = obj, d.base == nil || !bytes.Equal(d.base.res.Use, obj.Use)
		case *resource.Service:
			d := e.draft(obj.Namespace)
			if old := d.service(obj.Name); old == nil || !bytes.Equal(old.Use, obj.Use) {
				d.services[obj.Name] = obj
			}
		case nil:
			if c.Key.Kind == "namespace" {
				e.draft(c.Key.Name).res = nil
			}
		}
	}
	for key, route := range routes {
		e.draft(key.Namespace).routes[key.Name] = route
	}
}

// readModuleChange marks the routes that inherit the steps of a namespace or a service, one of whose modules changes.
func (e *exposure) readModuleChange(holder resource.PolicyHolder) {
	if s, ok := holder.(*resource.Service); ok {
		e.draft(s.Namespace).services[s.Name] = s
	} else {
		e.draft(holder.Key().Name).newUse = true
	}
}

func (d *draft) service(name string) *resource.Service {
	if s := d.services[name]; s != nil || d.base == nil || d.base.services[name] == nil {
		return s
	}
	return d.base.services[name].res
}

// inherits reports whether the steps change that a route gets from its namespace or service.
func (d *draft) inherits(route *resource.Route) bool {
	return d.newUse || d.services[route.Service] != nil
}

// affected returns the sorted names of the routes whose patterns or guards may change.
func (d *draft) affected() []string {
	if !d.newUse && len(d.services) == 0 {
		return slices.Sorted(maps.Keys(d.routes))
	}
	return d.names(d.inherits)
}

// names returns the sorted names of the changed routes, and of the stored ones that are selected.
func (d *draft) names(selected func(*resource.Route) bool) []string {
	names := slices.Collect(maps.Keys(d.routes))
	if d.base != nil {
		for name, p := range d.base.plans {
			if selected(p.route) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (d *draft) allPlans() (plans []*Plan) {
	for _, name := range d.names(func(*resource.Route) bool { return true }) {
		if p := d.plan(name); p != nil {
			plans = append(plans, p)
		}
	}
	return plans
}

// plan returns the plan of a stored or changed route, or nil if it is deleted.
func (d *draft) plan(name string) *Plan {
	stored := d.base.planOf(name)
	route, changed := d.routes[name]
	switch {
	case d.plans[name] != nil:
		return d.plans[name]
	case !changed && !d.inherits(stored.route):
		return stored
	case !changed:
		route = stored.route
	case route == nil:
		return nil
	case (stored == nil || !sameClaims(stored.route, route)) && route.Validate() != nil:
		return stored // the change is rejected, and the patterns must not reach a router
	}
	p := routingPlan(route)
	p.chain = &Chain{Steps: slices.Concat(d.res.Steps(), route.Steps())}
	if s := d.service(route.Service); s != nil {
		p.chain.Steps = append(p.chain.Steps, s.Steps()...)
	}
	p.setGuards()
	d.plans[name] = p
	return p
}
