package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// Check implements [change.Code]: modules must work by themselves, and the modules of each route
// that the changes touch must work together. All mistakes are reported. There are warnings, too.
func (g *Gateway) Check(ctx context.Context, db *state.DB, changes []change.Change) (warnings []string, err error) {
	table, err := g.currentTable(ctx, db)
	if err != nil {
		return nil, err
	}
	c := &checker{gateway: g, several: len(changes) > 1, modules: map[resource.Key]*resource.Module{}, routes: map[resource.Key]*resource.Route{}}
	if err := db.View(func(r *state.Reader) (err error) {
		if err = c.gather(r, changes); err == nil {
			err = c.gatherRuns(r, changes)
		}
		if err == nil {
			err = c.gatherShared(r, changes)
		}
		return err
	}); err != nil {
		return nil, err
	}
	warnings, err = c.compile(ctx)
	conditionWarnings, invalid := c.checkConditions(changes)
	err = errors.Join(err, invalid, c.checkUsage(table, changes))
	warnings = slices.Concat(warnings, ownWarnings(changes), conditionWarnings, c.stepWarnings(), c.missingServices(table, changes), c.detourWarnings(table, changes))
	var stored *domains
	if table != nil {
		if err == nil {
			warnings = append(warnings, c.exposureWarnings(ctx, table, changes)...)
		}
		stored = table.domains
		warnings = append(warnings, table.hostWarnings(changes, !g.options.Load().NoDefault)...)
		warnings = append(warnings, table.closingWarnings(changes, !g.options.Load().NoDefault)...)
	}
	warnings = append(warnings, domainWarnings(changes, stored)...)
	more, wrong := checkDates(db, changes, time.Now())
	return append(warnings, more...), errors.Join(err, wrong)
}

// checker collects, in one look at the store, what has to be compiled for some changes.
type checker struct {
	gateway *Gateway
	proxies []*resource.Service     // services that change and have an object `proxy`
	users   []resource.PolicyHolder // resources that change and use policies
	runs    []run                   // what requests go through because of them
	put     []*resource.Module      // modules that change
	touched []*resource.Route       // routes that change, or list a module that does
	modules map[resource.Key]*resource.Module
	routes  map[resource.Key]*resource.Route // nil for those that go
	changed map[resource.Key]bool            // what the changes put themselves
	// importable are the modules that one with a schedule can import, by namespace and name.
	importable map[string]map[string]*resource.Module
	several    bool                       // whether a mistake must say which change it is in
	programs   map[routeEntry]*js.Program // of the touched routes

	holders map[resource.Key]resource.PolicyHolder // of the steps in runs; nil if missing
	shared  []resource.PolicyHolder                // the namespaces and services with modules that the changes touch or use
	alone   map[resource.Key]*js.Program           // of their modules
}

// routeEntry is a module whose hooks run on a route.
type routeEntry struct {
	route  *resource.Route
	module string
}

// gather reads what the changes leave of the modules and routes that they touch.
func (c *checker) gather(r *state.Reader, changes []change.Change) error {
	c.changed, c.programs = map[resource.Key]bool{}, map[routeEntry]*js.Program{}
	for _, ch := range changes {
		if user, ok := ch.Object.(resource.PolicyHolder); ok && user.Validate() == nil && len(user.Steps()) > 0 {
			c.users = append(c.users, user)
		}
		if ch.Object != nil && routed(ch.Target().Kind) {
			c.changed[ch.Target()] = true
		}
		switch obj := ch.Object.(type) {
		case *resource.Module:
			c.put = append(c.put, obj)
			c.modules[obj.Key()] = obj
		case *resource.Service:
			if obj.Validate() == nil && obj.Proxy != nil {
				c.proxies = append(c.proxies, obj)
			}
		case *resource.Route:
			c.routes[obj.Key()] = obj
		case nil:
			if ch.Key.Kind == "route" {
				c.routes[ch.Key] = nil
			}
		}
	}
	for _, m := range c.put {
		for source, err := range r.Referrers(m.Key()) {
			if err != nil {
				return err
			}
			if _, known := c.routes[source]; known || source.Kind != "route" {
				continue
			}
			route, _, err := state.Load[*resource.Route](r, source)
			if err != nil {
				return err
			}
			c.routes[source] = route
		}
	}
	if err := c.gatherImportable(r); err != nil {
		return err
	}
	for _, route := range c.routes {
		if route == nil || route.Validate() != nil || len(route.Entries()) == 0 {
			continue
		}
		c.touched = append(c.touched, route)
		for _, name := range slices.Concat(route.Entries(), route.Modules) {
			key := resource.Key{Kind: "module", Namespace: route.Namespace, Name: name}
			if err := c.loadModule(r, key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *checker) loadModule(r *state.Reader, key resource.Key) error {
	if c.modules[key] != nil {
		return nil
	}
	m, _, err := state.Load[*resource.Module](r, key)
	if m != nil { // a missing module is reported elsewhere
		c.modules[key] = m
	}
	return err
}

// compile compiles what was gathered.
func (c *checker) compile(ctx context.Context) (warnings []string, _ error) {
	limits := c.gateway.options.Load().Limits
	errs := append(c.tryProxies(), c.tryPolicies()...)
	bad := map[resource.Key]bool{}
	for _, m := range c.put {
		if m.Validate() != nil {
			bad[m.Key()] = true // said already
			continue
		}
		warning, err := c.gateway.engine.Check(ctx, source(m), limits)
		if warning != "" {
			warnings = append(warnings, fmt.Sprintf("module %s: %s", m.Name, warning))
		}
		if err != nil {
			bad[m.Key()] = true
			errs = append(errs, c.refusals(m.Key(), "payload", "", err)...)
		}
		for _, warning := range c.gateway.engine.MissingGlobals(source(m)) {
			warnings = append(warnings, fmt.Sprintf("module %s: %s", m.Name, warning))
		}
	}
	errs = slices.Concat(errs, c.schedules(ctx, bad), c.compileShared(ctx, bad))
	for _, route := range c.touched {
		for i, step := range route.Steps() {
			if step.Module == "" {
				continue
			}
			field := fmt.Sprintf("use[%d].module", i)
			_, prog, wrong := c.bundle(ctx, route, field, step.Module, bad)
			if prog != nil {
				wrong = c.refusals(route.Key(), field, "", fitsAround(prog))
				_, err := fillOptions(prog, step.Options)
				wrong = append(wrong, c.badOptions(route.Key(), c.culprit(route), fmt.Sprintf("use[%d]", i), err)...)
			}
			errs = append(errs, wrong...)
		}
		if len(route.Modules) == 0 {
			continue
		}
		modules, prog, wrong := c.bundle(ctx, route, "modules", route.Modules[0], bad)
		if errs = append(errs, wrong...); prog != nil {
			warnings = append(warnings, c.routeWarnings(ctx, route, modules, prog)...)
		}
	}
	return warnings, errors.Join(errs...)
}

// bundle compiles an entry of a route with what it can import. There is no program if a module is wrong
// by itself, which is said already, or if they do not work together.
func (c *checker) bundle(ctx context.Context, route *resource.Route, field, entry string, bad map[resource.Key]bool) ([]*resource.Module, *js.Program, []error) {
	names := route.Bundle(entry)
	modules := make([]*resource.Module, len(names))
	for i, name := range names {
		modules[i] = c.modules[resource.Key{Kind: "module", Namespace: route.Namespace, Name: name}]
		if modules[i] == nil || bad[modules[i].Key()] {
			return nil, nil, nil
		}
	}
	prog, err := c.gateway.engine.Compile(ctx, sources(modules), c.gateway.options.Load().Limits)
	switch {
	case err == nil:
		c.programs[routeEntry{route, entry}] = prog
		return modules, prog, nil
	case c.changed[route.Key()]:
		return nil, nil, c.refusals(route.Key(), field, "", err)
	}
	return nil, nil, c.refusals(c.culprit(route), "payload", fmt.Sprintf("breaks route %s: ", route.Name), err)
}

// tryProxies makes the proxies of services, and lets them go again.
func (c *checker) tryProxies() (errs []error) {
	proxies := c.gateway.options.Load().Proxies
	if proxies == nil {
		return nil
	}
	for _, res := range c.proxies {
		s, err := compileService(res, nil)
		if err == nil {
			err = proxies.Try(s.proxied)
		}
		errs = append(errs, c.locate(res.Key(), err)...)
	}
	return errs
}

// locate has mistakes of a resource name it if there are others beside it.
func (c *checker) locate(key resource.Key, err error) (errs []error) {
	fields := resource.FieldErrors(err)
	if err != nil && len(fields) == 0 {
		return []error{err}
	}
	for _, fe := range fields {
		if c.several {
			fe.Sentence, fe.Of = key.String()+": "+fe.Error(), key
		}
		errs = append(errs, fe)
	}
	return errs
}

func hasHooks(p *js.Program) bool {
	for i := range hook.Hooks {
		if p.Has(i) {
			return true
		}
	}
	return false
}

// culprit is the module whose change touches a route.
func (c *checker) culprit(route *resource.Route) resource.Key {
	for _, m := range c.put {
		if m.Namespace == route.Namespace && slices.Contains(slices.Concat(route.Entries(), route.Modules), m.Name) {
			return m.Key()
		}
	}
	return route.Key()
}

// refusals turns the errors of the engine into mistakes of a field of a resource.
func (c *checker) refusals(key resource.Key, field, prefix string, err error) []error {
	if err == nil {
		return nil
	}
	found := js.Errors(err)
	if len(found) == 0 {
		return []error{err} // not about the code: the caller's context, or ours
	}
	errs := make([]error, len(found))
	for i, e := range found {
		fe := resource.Invalid(field, "", "%s%s", prefix, e.Error())
		fe.Sentence = field + ": " + fe.Problem
		if c.several {
			fe.Sentence, fe.Of = key.String()+": "+fe.Sentence, key
		}
		errs[i] = fe
	}
	return errs
}

var _ change.Code = (*Gateway)(nil)
