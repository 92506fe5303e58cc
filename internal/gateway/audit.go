package gateway

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Audit lists the endpoints of the selected namespaces with their guards. There must be a table.
func (g *Gateway) Audit(selected func(namespace string) bool) *audit.Report {
	t := g.table.Load()
	hosts := map[string][]string{}
	for d := range t.domains.stored() {
		hosts[d.Namespace] = append(hosts[d.Namespace], d.Patterns...)
	}
	if n := t.namespaceOf("", !g.options.Load().NoDefault); n != nil && t.domains.find("") == nil {
		hosts[n.res.Name] = []string{"*"}
	}
	report := &audit.Report{Namespaces: []audit.Namespace{}, Endpoints: []audit.Endpoint{}}
	report.Candidate = slices.ContainsFunc(t.Trials(), func(c *Trial) bool {
		return c.Runs() && (c.Record.Namespace == "" || selected(c.Record.Namespace))
	})
	for _, name := range slices.Sorted(maps.Keys(t.namespaces)) {
		if n := t.namespaces[name]; selected(name) {
			own := append([]string{}, hosts[name]...)
			slices.Sort(own)
			report.Namespaces = append(report.Namespaces, audit.Namespace{Name: name, Hosts: slices.Compact(own), StrictPaths: n.res.StrictPaths})
			report.Endpoints = append(report.Endpoints, n.audit()...)
		}
	}
	order := []string{audit.Public, audit.Unknown, audit.Conditional, audit.Guarded}
	slices.SortStableFunc(report.Endpoints, func(a, b audit.Endpoint) int {
		return slices.Index(order, a.Access) - slices.Index(order, b.Access)
	})
	return report
}

// audit returns the endpoints of the namespace, sorted by path.
func (n *namespace) audit() (endpoints []audit.Endpoint) {
	known := func(g guard) bool { return g.known }
	names := slices.Sorted(maps.Keys(n.plans))
	guarded := map[string]string{} // a guarded route for each service
	for _, name := range slices.Backward(names) {
		if p := n.plans[name]; p.service != nil && slices.ContainsFunc(p.guards, known) {
			guarded[p.route.Service] = name
		}
	}
	for _, name := range names {
		p := n.plans[name]
		e := audit.Endpoint{Access: p.access(), Namespace: n.res.Name, Methods: p.route.Methods, Route: name, Service: p.route.Service, Guards: []audit.Guard{}}
		e.Hosts, e.When = p.route.Hosts, p.route.When
		for _, g := range p.guards {
			e.Guards = append(e.Guards, audit.Guard{Name: g.String(), When: g.when, Unknown: !g.known})
		}
		if !slices.ContainsFunc(p.guards, known) {
			e.SharesServiceWith = guarded[e.Service]
			for _, ref := range detours(p.route) {
				e.SharesServiceWith = cmp.Or(e.SharesServiceWith, guarded[ref.Target.Name])
			}
		}
		for i, path := range p.route.Paths {
			e.Path, e.Bypass = path, nil
			for _, host := range p.hostKeys() {
				if e.Bypass = n.bypass(endpoint{p, i, host}); e.Bypass != nil {
					break
				}
			}
			endpoints = append(endpoints, e)
		}
	}
	slices.SortStableFunc(endpoints, func(a, b audit.Endpoint) int { return strings.Compare(a.Path, b.Path) })
	return endpoints
}

func (p *Plan) access() string {
	access := audit.Public
	for _, g := range p.guards {
		switch {
		case g.known && g.when == "":
			return audit.Guarded
		case g.known:
			access = audit.Conditional
		case access == audit.Public:
			access = audit.Unknown
		}
	}
	return access
}

// bypass looks for a spelling of the endpoint's path that avoids a guard unless strictPaths is set.
func (n *namespace) bypass(p endpoint) *audit.Bypass {
	if n.res.StrictPaths || len(p.plan.guards) == 0 {
		return nil
	}
	paths, budget := overlap.Path(p.pattern()), overlap.Budget(10*patternBudget)
	q := probe{host: p.host, when: [2]string{p.plan.route.When}}
	for _, method := range p.plan.route.Methods {
		example, ok := overlap.Find(paths, paths, &budget, func(path string) *overlap.Set { return p.rival(n.router, q, method, path) })
		if !ok {
			continue
		}
		methods := []string{method}
		if p.plan.route.AnyMethod() {
			methods = slices.Concat(resource.Methods, n.router.named)
		}
		for _, spelling := range laxSpellings(example) {
			for _, method := range methods {
				other := n.router.find(q, method, spelling)
				if other != nil && slices.ContainsFunc(p.plan.guards, func(g guard) bool { return !other.plan.enforces(g) }) {
					return &audit.Bypass{Path: spelling, Route: other.plan.route.Name}
				}
			}
		}
	}
	return nil
}

// laxSpellings returns paths that some frameworks treat as the given one.
func laxSpellings(path string) (all []string) {
	segments := strings.Split(path, "/")
	for i, segment := range segments[1:] {
		for _, other := range []string{strings.ToUpper(segment), strings.ToLower(segment), segment + ";x"} {
			if other != segment {
				segments[i+1] = other
				all = append(all, strings.Join(segments, "/"))
			}
		}
		segments[i+1] = segment
	}
	if trimmed, ok := strings.CutSuffix(path, "/"); !ok {
		all = append(all, path+"/")
	} else if trimmed != "" {
		all = append(all, trimmed)
	}
	return all
}
