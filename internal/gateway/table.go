package gateway

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Table is what requests are routed by. It never changes.
type Table struct {
	// Index is the revision of the store that the table shows.
	Index uint64

	namespaces map[string]*namespace
	domains    *domains
	outdated   *atomic.Bool
	trials     *trials // nil without candidates, so that requests pay for a look at a pointer
}

// served are the namespaces that requests are served by. The table can be nil.
func (t *Table) served() iter.Seq[*namespace] {
	return t.with(func(c *candidate.Record) bool { return c.Mode == candidate.Canary })
}

// compiled are the namespaces of the table, and those of the candidates that differ from them. The table can be nil.
func (t *Table) compiled() iter.Seq[*namespace] {
	return t.with(func(*candidate.Record) bool { return true })
}

// with yields the namespaces of the table, and those of the selected candidates that differ from them.
func (t *Table) with(selected func(*candidate.Record) bool) iter.Seq[*namespace] {
	return func(yield func(*namespace) bool) {
		if t == nil {
			return
		}
		for _, n := range t.namespaces {
			if !yield(n) {
				return
			}
		}
		for _, trial := range t.Trials() {
			if !trial.Runs() || !selected(trial.Record) {
				continue
			}
			for name, n := range trial.table.namespaces {
				if n != t.namespaces[name] && !yield(n) {
					return
				}
			}
		}
	}
}

// namespace is one compiled namespace.
type namespace struct {
	res        *resource.Namespace
	router     *router
	conditions []*Chain // of its routes
	cors       *Chain   // its CORS steps if it has errors: json, or nil
	services   map[string]*service
	plans      map[string]*Plan // by route
	unmatched  *RouteStats

	scheduled map[string]*scheduled // by module
}

// Plan is what to do with the requests of one route.
type Plan struct {
	revision  uint64
	namespace *resource.Namespace
	route     *resource.Route
	patterns  []resource.Pattern
	hosts     []hostKey         // nil: all
	condition *routeCondition   // nil: none
	template  *resource.Rewrite // nil without rewrite
	service   *service          // nil: modules answer
	code      *code             // nil: no modules
	modules   []*resource.Module
	headers   planHeaders
	names     Names
	stats     *RouteStats
	chain     *Chain // nil: nothing uses policies
	guards    []guard

	rewrite        string                 // equal for plans that rewrite the path in the same way; empty if this one does not
	preflights     bool                   // whether a step responds to all CORS preflight requests
	protections    []guard                // what an ambiguous path must not avoid: guards, then identity headers
	pathConditions map[int]*pathCondition // by index in the chain
}

// planHeaders are the values of the X-DGate-* headers, made once.
type planHeaders struct{ namespace, route, service []string }

// Names are the resources behind a plan, for logs and placeholders.
type Names struct{ Namespace, Route, Service, Module string }

// Trace tells what became of a request, while it runs and afterwards.
type Trace struct {
	Names
	// Fault is the last failure of the service, or nil. Another upstream may have served the request after it.
	Fault  *Fault
	target *Target // that was tried last, or nil
	// State is what the scripts of the request share.
	State hook.State
	// Guards counts what the request has met that may refuse another one for the same URL. A cache does not
	// keep what comes from behind one.
	Guards int
	// Answered, if it is not nil, sees what an upstream has answered, or why it has not. It may replace the body.
	Answered func(*http.Response, error)
}

// Fault is an attempt that got no response, a 5xx response or one with a status of retryOn.
type Fault struct {
	// URL is that of the upstream, without its query. It is empty if the service had no upstream to try.
	URL string
	// Err says what happened. It is nil if the upstream has responded with Status.
	Err    error
	Status int
}

// Upstream returns the address of the upstream that was tried last, or "".
func (t *Trace) Upstream() string {
	if t.target == nil {
		return ""
	}
	return t.target.Dial
}

// CalledService returns the name of the service if the request has got as far as that, or else "".
func (t *Trace) CalledService() string {
	if t.target == nil && t.Fault == nil {
		return ""
	}
	return t.Service
}

// meet notes a module on the way of the request. One that only answers is like an upstream.
func (t *Trace) meet(p *js.Program) {
	if p.Has(hook.RequestModifier) {
		t.Guards++
	}
}

// MatchIn finds the plan of a request in a namespace of t; an empty one means that of the request's
// host. The error is a *StatusError: 404 if there is no namespace or no route for
// the request, 403 if its host is not allowed, 421 if it came over TLS for a host that a certificate
// was there for only because of a domain that is gone, and what else the router finds. With an error, the
// match has no plan, but knows the namespace if there is one.
func (g *Gateway) MatchIn(t *Table, ns string, r *http.Request) (Match, error) {
	return g.matchIn(t, ns, r, g.options.Load().Policies)
}

func (g *Gateway) matchIn(t *Table, ns string, r *http.Request, conditions evaluator) (m Match, err error) {
	if r.TLS != nil && g.hosts != nil && g.hosts.Misdirected(resource.CanonicalHost(r.Host)) {
		return Match{}, fail(http.StatusMisdirectedRequest, "no domain needs certificates for %s any more", r.Host)
	}
	var n *namespace
	if ns != "" {
		if n = t.namespaces[ns]; n == nil {
			return Match{}, fail(http.StatusNotFound, "namespace not found: %s", ns)
		}
	} else {
		opts, host := g.options.Load(), resource.CanonicalHost(r.Host)
		if n = t.namespaceOf(host, !opts.NoDefault); n == nil {
			return Match{}, fail(http.StatusNotFound, "no namespace for %s", r.Host)
		}
		if opts.allowed != nil {
			if _, ok := opts.allowed.Find(host); !ok {
				return Match{namespace: n}, fail(http.StatusForbidden, "domain not allowed: %s", r.Host)
			}
		}
	}
	m, err = n.router.match(r, conditions)
	m.namespace = n
	return m, err
}

// namespaceOf finds the namespace of a canonical host, or nil. What no domain has belongs to the
// default namespace, unless that has a domain of its own; or to the only namespace there is, as
// long as there are no domains.
func (t *Table) namespaceOf(host string, withDefault bool) *namespace {
	if d := t.domains.find(host); d != nil {
		return t.namespaces[d.res.Namespace]
	}
	if n := t.namespaces[resource.DefaultNamespace]; n != nil && withDefault && !t.domains.owners[resource.DefaultNamespace] {
		return n
	}
	if len(t.namespaces) == 1 && len(t.domains.ranked) == 0 {
		for _, n := range t.namespaces {
			return n
		}
	}
	return nil
}

// objects are the stored resources of one namespace.
type objects struct {
	namespace *resource.Namespace
	services  map[string]*resource.Service
	modules   map[string]*resource.Module
	routes    map[string]*resource.Route
}

// compile turns the resources of a namespace into a router. prev is the namespace as it was, or
// nil; what has not changed is taken from there. unit finds or makes the bundle of a list of modules.
func compile(objs *objects, prev *namespace, unit func([]*resource.Module) *code) (_ *namespace, err error) {
	defer func() { // pathtree panics on a pattern that was stored without validation
		if r := recover(); r != nil {
			err = fmt.Errorf("namespace %s: %v", objs.namespace.Name, r)
		}
	}()
	n := &namespace{
		res: objs.namespace, services: make(map[string]*service, len(objs.services)), plans: make(map[string]*Plan, len(objs.routes)),
	}
	if prev != nil {
		n.unmatched = prev.unmatched
	} else {
		n.unmatched = new(RouteStats)
	}
	for name, res := range objs.services {
		var before *service
		if prev != nil {
			before = prev.services[name]
		}
		if before != nil && before.res == res {
			n.services[name] = before
			continue
		}
		if n.services[name], err = compileService(res, before); err != nil {
			return nil, err
		}
	}
	for name, route := range objs.routes {
		before := prev.planOf(name)
		if before.holds(route, n, objs) {
			n.plans[name] = before
			continue
		}
		plan, err := n.plan(route, objs, unit)
		if err != nil {
			return nil, err
		}
		plan.stats = new(RouteStats)
		if before != nil {
			plan.stats = before.stats
		}
		n.plans[name] = plan
	}
	for _, p := range n.plans {
		if p.condition != nil {
			n.conditions = append(n.conditions, &p.condition.chain)
		}
	}
	n.scheduled = scheduledOf(objs, prev, unit)
	n.cors = corsChain(n.res)
	n.router = newRouter(n.plans, prev)
	n.router.strict = n.res.StrictPaths
	return n, nil
}

// planOf is the plan of a route, or nil. The namespace can be nil.
func (n *namespace) planOf(route string) *Plan {
	if n == nil {
		return nil
	}
	return n.plans[route]
}

// holds tells that a plan, which can be nil, is the one that would be made of a route.
func (p *Plan) holds(route *resource.Route, n *namespace, objs *objects) bool {
	if p == nil || p.route != route || p.namespace != n.res || p.service != n.services[route.Service] {
		return false
	}
	current := func(modules []*resource.Module) bool {
		return !slices.ContainsFunc(modules, func(m *resource.Module) bool { return m != objs.modules[m.Name] })
	}
	for _, s := range p.chain.scripts() {
		if !current(s.modules) {
			return false
		}
	}
	return current(p.modules)
}

// plan compiles one route.
func (n *namespace) plan(route *resource.Route, objs *objects, unit func([]*resource.Module) *code) (*Plan, error) {
	p := routingPlan(route)
	p.namespace = n.res
	p.revision = rand.Uint64() //nolint:gosec // it only has to differ from earlier ones
	p.names = Names{Namespace: route.Namespace, Route: route.Name, Service: route.Service}
	p.headers = planHeaders{namespace: []string{route.Namespace}, route: []string{route.Name}}
	if route.Service != "" {
		if p.service = n.services[route.Service]; p.service == nil {
			return nil, fmt.Errorf("route %s: service not found: %s", route.Name, route.Service)
		}
		p.headers.service = []string{route.Service}
	}
	if route.Rewrite != "" {
		template, err := resource.ParseRewrite(route.Rewrite)
		if err != nil {
			return nil, fmt.Errorf("route %s: rewrite %w", route.Name, err)
		}
		p.template = &template
	}
	var err error
	if p.chain, err = newChain(objs, route, p.service, unit); err != nil {
		return nil, err
	}
	if len(route.Modules) > 0 {
		modules, err := objs.bundle(route, route.Bundle(route.Modules[0]))
		if err != nil {
			return nil, err
		}
		p.code, p.modules = unit(modules), modules
		p.names.Module = route.Modules[0]
	}
	p.setGuards()
	p.pathConditions = pathConditionsOf(p)
	return p, nil
}

// routingPlan returns a plan with only what a router needs.
func routingPlan(route *resource.Route) *Plan {
	p := &Plan{route: route, patterns: make([]resource.Pattern, len(route.Paths)), condition: newRouteCondition(route.When)}
	for i, path := range route.Paths {
		p.patterns[i] = resource.ParsePattern(path)
	}
	for _, host := range route.HostPatterns() {
		p.hosts = append(p.hosts, hostKey(host.Text))
	}
	return p
}
