package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Audit lists the endpoints of the selected namespaces with their guards. There must be a table.
func Audit(g *gateway.Gateway, selected func(namespace string) bool) *audit.Report {
	t := g.Table()
	hosts := map[string][]string{}
	for d := range t.Domains.All() {
		hosts[d.Namespace] = append(hosts[d.Namespace], d.Patterns...)
	}
	if n := t.NamespaceOf("", !g.Options().NoDefault); n != nil && t.Domains.Find("") == nil {
		hosts[n.Resource.Name] = []string{"*"}
	}
	report := &audit.Report{Namespaces: []audit.Namespace{}, Endpoints: []audit.Endpoint{}}
	report.Candidate = slices.ContainsFunc(t.Candidates(), func(c *gateway.Candidate) bool {
		return c.Runs() && (c.Record.Namespace == "" || selected(c.Record.Namespace))
	})
	for _, name := range slices.Sorted(maps.Keys(t.Namespaces)) {
		if n := t.Namespaces[name]; selected(name) {
			own := append([]string{}, hosts[name]...)
			slices.Sort(own)
			report.Namespaces = append(report.Namespaces, audit.Namespace{Name: name, Hosts: slices.Compact(own), StrictPaths: n.Resource.StrictPaths})
			report.Endpoints = append(report.Endpoints, auditNamespace(n)...)
		}
	}
	order := []string{audit.Public, audit.Unknown, audit.Conditional, audit.Guarded}
	slices.SortStableFunc(report.Endpoints, func(a, b audit.Endpoint) int {
		return slices.Index(order, a.Access) - slices.Index(order, b.Access)
	})
	return report
}

// auditNamespace returns the endpoints of the namespace, sorted by path.
func auditNamespace(n *gateway.Namespace) (endpoints []audit.Endpoint) {
	known := func(g router.Guard) bool { return g.Known }
	names := slices.Sorted(maps.Keys(n.Routes))
	guarded := map[string]string{} // a guarded route for each service
	for _, name := range slices.Backward(names) {
		if p := n.Routes[name]; p.Service != nil && slices.ContainsFunc(p.Guards, known) {
			guarded[p.Resource.Service] = name
		}
	}
	for _, name := range names {
		p := n.Routes[name]
		e := audit.Endpoint{Access: accessOf(p.Guards), Namespace: n.Resource.Name, Methods: p.Resource.Methods, Route: name, Service: p.Resource.Service, Guards: []audit.Guard{}}
		e.Hosts, e.When = p.Resource.Hosts, p.Resource.When
		for _, g := range p.Guards {
			e.Guards = append(e.Guards, audit.Guard{Name: g.String(), When: g.When, Unknown: !g.Known})
		}
		if !slices.ContainsFunc(p.Guards, known) {
			e.SharesServiceWith = guarded[e.Service]
			for _, ref := range detours(p.Resource) {
				e.SharesServiceWith = cmp.Or(e.SharesServiceWith, guarded[ref.Target.Name])
			}
		}
		for i, path := range p.Resource.Paths {
			e.Path, e.Bypass = path, nil
			for _, host := range p.HostKeys() {
				if e.Bypass = bypass(n, endpoint{p.Route, i, host}); e.Bypass != nil {
					break
				}
			}
			endpoints = append(endpoints, e)
		}
	}
	slices.SortStableFunc(endpoints, func(a, b audit.Endpoint) int { return strings.Compare(a.Path, b.Path) })
	return endpoints
}

func accessOf(guards []router.Guard) string {
	access := audit.Public
	for _, g := range guards {
		switch {
		case g.Known && g.When == "":
			return audit.Guarded
		case g.Known:
			access = audit.Conditional
		case access == audit.Public:
			access = audit.Unknown
		}
	}
	return access
}

// bypass looks for a spelling of the endpoint's path that avoids a guard unless strictPaths is set.
func bypass(n *gateway.Namespace, p endpoint) *audit.Bypass {
	if n.Resource.StrictPaths || len(p.route.Guards) == 0 {
		return nil
	}
	paths, budget := overlap.Path(p.pattern()), overlap.Budget(10*patternBudget)
	q := router.Probe{Host: p.host, When: [2]string{p.route.Resource.When}}
	for _, method := range p.route.Resource.Methods {
		example, ok := overlap.Find(paths, paths, &budget, func(path string) *overlap.Set { return p.rival(n.Router, q, method, path) })
		if !ok {
			continue
		}
		methods := []string{method}
		if p.route.Resource.AnyMethod() {
			methods = slices.Concat(resource.Methods, n.Router.Methods)
		}
		for _, spelling := range laxSpellings(example) {
			for _, method := range methods {
				other := n.Router.Find(q, method, spelling)
				if other != nil && slices.ContainsFunc(p.route.Guards, func(g router.Guard) bool { return !other.Route.Enforces(g) }) {
					return &audit.Bypass{Path: spelling, Route: other.Route.Resource.Name}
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
