package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Audit lists the endpoints of the selected namespaces with their guards. There must be a table.
func Audit(g *gateway.Gateway, selected func(namespace string) bool) *audit.Report {
	t := g.Table()
	hosts := map[string][]string{}
	for d := range t.Domains.All() {
		hosts[d.Namespace] = append(hosts[d.Namespace], hostsOf(d)...)
	}
	if n := t.NamespaceOf("", !g.Options().NoDefault); n != nil && t.Domains.Find("") == nil {
		hosts[n.Resource.Name] = append(hosts[n.Resource.Name], "*")
	}
	report := &audit.Report{Namespaces: []audit.Namespace{}, Endpoints: []audit.Endpoint{}}
	report.Candidate = slices.ContainsFunc(t.Candidates(), func(c *gateway.Candidate) bool {
		return c.Runs() && (c.Record.Namespace == "" || selected(c.Record.Namespace))
	})
	known := classes{}
	program := storedPrograms(func(modules []*resource.Module) (*js.Program, error) {
		return g.Scripts.Engine.Compile(context.Background(), script.Sources(modules), g.Options().LimitsOf(modules[0]))
	})
	for _, name := range slices.Sorted(maps.Keys(t.Namespaces)) {
		if n := t.Namespaces[name]; selected(name) {
			own := append([]string{}, hosts[name]...)
			slices.Sort(own)
			report.Namespaces = append(report.Namespaces, audit.Namespace{
				Name: name, Hosts: slices.Compact(own), StrictPaths: n.Resource.StrictPaths,
				DenyByDefault: n.Resource.DenyByDefault, StrictGuards: n.Resource.StrictGuards,
			})
			report.Endpoints = append(report.Endpoints, known.audit(n, program)...)
		}
	}
	order := []string{audit.Public, audit.Unknown, audit.Conditional, audit.Guarded, audit.Denied}
	slices.SortStableFunc(report.Endpoints, func(a, b audit.Endpoint) int {
		return slices.Index(order, a.Access) - slices.Index(order, b.Access)
	})
	return report
}

// hostsOf returns the patterns of a domain, with its ports if it has any.
func hostsOf(d *resource.Domain) (hosts []string) {
	if len(d.Ports) == 0 {
		return d.Patterns
	}
	for _, port := range d.Ports {
		for _, pattern := range d.Patterns {
			hosts = append(hosts, fmt.Sprintf("%s:%d", pattern, port))
		}
	}
	return hosts
}

// audit returns the endpoints of the namespace, sorted by path.
func (c classes) audit(n *gateway.Namespace, program programOf) (endpoints []audit.Endpoint) {
	var ways []*router.Route
	for _, name := range slices.Sorted(maps.Keys(n.Routes)) {
		ways = append(ways, n.Routes[name].Ways()...)
	}
	guarded := map[string]string{} // a guarded route for each service
	for _, p := range slices.Backward(ways) {
		if p.Resource.Service != "" && len(c.admitting(p)) > 0 {
			guarded[p.Resource.Service] = p.Resource.Name
		}
	}
	avoids := func(p, other *router.Route) bool {
		return p != other && !c.closed(other) &&
			slices.ContainsFunc(p.Guards, func(g router.Guard) bool { return !other.Enforces(g) })
	}
	for _, p := range ways {
		name := p.Resource.Name
		e := audit.Endpoint{
			Namespace: n.Resource.Name, Hosts: p.Resource.Hosts, Methods: p.Resource.Methods,
			When:  p.Resource.When,
			Route: name, Service: p.Resource.Service, Public: p.Resource.Public, Guards: []audit.Guard{},
		}
		if share := gateway.RouteOf(p).Share; share != nil {
			e.Percent = &share.Percent
		}
		e.Access, e.Caveat = c.accessInOrder(p, n.Resource, program)
		for _, f := range append(c.lateGuards(p, n.Resource, program), c.anonymousQuota(p, namesUser)...).Unique() {
			e.Caveat = strings.TrimPrefix(e.Caveat+"; "+f.Message, "; ")
			if e.Access == audit.Guarded && (f.Rule == lint.AvoidableGuard || f.Rule == lint.ModuleBeforeGuard) {
				e.Access = audit.Conditional
			}
		}
		if e.Access == audit.Unknown && e.Public { // the declaration settles what its steps leave open
			e.Access = audit.Public
		}
		for _, g := range p.Guards {
			e.Guards = append(e.Guards, audit.Guard{
				Name: g.String(), When: g.When, Unknown: !c.certain(p, g), Partial: g.Known && !c.admits(p, g),
			})
		}
		if d := c.denialOf(p, program); d.reason != "" {
			e.Denial = (&audit.Denial{All: d.all, Reason: d.reason})
			if d.all && p.NeedsGuard() {
				e.Access = audit.Denied
				e.Caveat = ""
			}
		}
		e.Caveat = withServesRefused(e.Caveat, p.Steps)
		if e.Access == audit.Public || e.Access == audit.Unknown {
			e.SharesServiceWith = guarded[e.Service]
			for _, ref := range resource.ServiceUses(p.Resource) {
				if other := guarded[ref.Target.Name]; e.SharesServiceWith == "" && other != "" {
					e.SharesServiceWith = other
					e.SharedService = ref.Target.Name
				}
			}
		}
		for i, path := range p.Resource.Paths {
			e.Path = path
			if !n.Resource.StrictPaths && len(p.Guards) > 0 {
				e.Bypass = bypass(n.Router, n.Routes[name].Route, i, avoids)
			}
			endpoints = append(endpoints, e)
		}
	}
	slices.SortStableFunc(endpoints, func(a, b audit.Endpoint) int { return strings.Compare(a.Path, b.Path) })
	return endpoints
}

// withServesRefused begins a caveat, which may be empty, with the steps that have that option.
func withServesRefused(caveat string, steps []resource.Step) string {
	var parts []string
	for _, step := range steps {
		if step.ServesRefused {
			parts = append(parts, asGuard(step).String()+" has servesRefused")
		}
	}
	if caveat != "" {
		parts = append(parts, caveat)
	}
	return strings.Join(parts, "; ")
}

// accessInOrder is accessOf, but allows for guards that do not run. caveat says why they do not.
func (c classes) accessInOrder(p *router.Route, n *resource.Namespace, program programOf) (access, caveat string) {
	steps, o := p.Steps, c.orderOf(p, n.StrictGuards, program)
	precedes := func(i int, verb string) string {
		return fmt.Sprintf("%s %s before %s", asGuard(p.Steps[i]), verb, asGuard(p.Steps[o.guard]))
	}
	switch {
	case o.withheld && o.public < 0:
		return audit.Denied, precedes(o.responder, "responds") + ", which strictGuards turns into 403"
	case o.responder >= 0:
		steps, caveat = steps[:o.responder+1], precedes(o.responder, "responds")
	case o.early >= 0 && o.required >= 0:
		caveat = precedes(o.early, "can respond") + "; set strictGuards on namespace " + n.Name
	case o.early >= 0:
		caveat = precedes(o.early, "can respond")
	case o.public >= 0:
		caveat = precedes(o.public, "is public, and can respond")
	case slices.ContainsFunc(steps[:o.guard+1], func(step resource.Step) bool { return step.ServesRefused }):
		caveat = "clients whom " + asGuard(steps[o.guard]).String() + " refuses can still get content"
	}
	if module := falseGuard(p, program); module != "" {
		steps = slices.Clone(steps)
		caveat = "no step runs the hook authenticate of module " + module
		for i, step := range steps {
			steps[i].Guard = step.Guard && step.Module != module
		}
	}
	if caveat == "" {
		return c.accessOf(p), ""
	}
	access = c.accessOf(draftRoute(p.Resource, steps, false))
	if access == audit.Guarded {
		access = audit.Conditional
	}
	return access, caveat
}

func (c classes) accessOf(p *router.Route) string {
	switch {
	case p.Guarded, c.exemptAddresses(p) != nil:
		return audit.Guarded
	case len(c.admitting(p)) > 0:
		return audit.Conditional
	case slices.ContainsFunc(p.Guards, func(g router.Guard) bool { return !g.Known }):
		return audit.Unknown
	}
	return audit.Public
}
