package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// Explain matches a request as [Gateway.MatchIn] does, and tells what comes of it. All steps are said to run:
// whether they do is for the [Policies]. Without a route there is no match.
func (g *Gateway) Explain(ns string, r *http.Request) (*Match, *explain.Answer) {
	t, host := g.table.Load(), resource.CanonicalHost(r.Host)
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	a := &explain.Answer{
		Method: r.Method, URL: scheme + "://" + r.Host + r.URL.RequestURI(),
		Steps: []explain.Step{}, Upstreams: []string{}, Notes: []string{}, Others: []explain.Other{},
	}
	n := t.explainNamespace(ns, host, !g.options.Load().NoDefault, a)
	conditions := offline{g.options.Load().Policies}
	m, err := g.matchIn(t, ns, r, conditions)
	method, path := hook.Method(r), urlpath.Normal(r.URL) // which has no dot segments any more
	if err == nil {
		err = m.refusal
	}
	if failed, ok := errors.AsType[*StatusError](err); ok {
		a.Status, a.Error = failed.Status, failed.Err.Error()
	}
	if m.Plan == nil {
		if n != nil {
			a.Others = append(a.Others, n.near(r, conditions, method, path, nil)...)
		}
		a.Others = append(a.Others, t.elsewhere(n, r, conditions, method, path)...)
		return nil, a
	}
	won := n.router.claimOf(m.Plan, r, conditions, method, path)
	a.Others = append(a.Others, n.near(r, conditions, method, path, won)...)
	m.explain(r, won, a)
	return &m, a
}

// explainNamespace tells where routes are looked for, and why there.
func (t *Table) explainNamespace(ns, host string, withDefault bool, a *explain.Answer) *namespace {
	if ns != "" {
		a.Because = "it was selected explicitly"
		if t.namespaces[ns] != nil {
			a.Namespace = ns
		}
		return t.namespaces[ns]
	}
	a.Others = append(a.Others, t.domains.near(host)...)
	n := t.namespaceOf(host, withDefault)
	if n == nil {
		a.Because = "no domain matches the host"
		if t.domains.owners[resource.DefaultNamespace] {
			a.Because += ", and the default namespace has domains"
		}
		return nil
	}
	a.Namespace = n.res.Name
	switch d := t.domains.find(host); {
	case d != nil:
		a.Domain = &explain.Domain{Namespace: d.res.Namespace, Name: d.res.Name, Patterns: d.res.Patterns, Priority: d.res.Priority}
		a.Because = "its domain " + d.res.Name + " matches the host"
	case n.res.Name == resource.DefaultNamespace && withDefault:
		a.Because = "no domain matches the host"
	default:
		a.Because = "it is the only namespace"
	}
	return n
}

// explain tells what a match consists of. won is the claim that fits.
func (m *Match) explain(r *http.Request, won *claim, a *explain.Answer) {
	p := m.Plan
	a.Route = &explain.Route{Name: p.route.Name, Path: p.route.Paths[won.index], Methods: p.route.Methods, Host: won.host.String(), When: p.route.When}
	if p.chain != nil {
		for i, step := range p.chain.Steps {
			s := explain.Step{Of: p.chain.Users[i].String(), Policy: step.Policy, Module: step.Module, When: step.When, State: explain.Runs}
			if script := p.chain.Scripts[i]; script != nil {
				s.Policy = "module"
				s.Hooks = hooksOf(r.Context(), script.code, a)
			}
			a.Steps = append(a.Steps, s)
		}
	}
	if m.refusal != nil {
		return
	}
	if p.code != nil {
		a.Module = p.names.Module
		a.Hooks = hooksOf(r.Context(), p.code, a)
	}
	if p.service == nil {
		return
	}
	a.Service = p.service.res.Name
	a.Notes = append(a.Notes, p.changes()...)
	x := &Exchange{plan: p, match: *m}
	for _, t := range p.service.targets {
		x.now = t
		u := x.url(r.URL)
		u.Host = t.Host
		a.Upstreams = append(a.Upstreams, u.String())
	}
}

// changes tells what can send a request to another URL than the plan says.
func (p *Plan) changes() (notes []string) {
	if p.code != nil {
		if u := p.code.now.Load(); u != nil && u.prog.Has(hook.FetchUpstream) {
			notes = append(notes, "fetchUpstream of the module "+p.names.Module+" chooses the upstream")
		}
	}
	var proxy struct {
		Rewrite json.RawMessage `json:"rewrite"`
	}
	if json.Unmarshal(p.service.res.Proxy, &proxy) == nil && proxy.Rewrite != nil {
		notes = append(notes, "the service's proxy.rewrite changes the URL")
	}
	return notes
}

// hooksOf are the hooks that a bundle has. One that does not run is noted.
func hooksOf(ctx context.Context, c *code, a *explain.Answer) (names []string) {
	u, err := c.load(ctx)
	if err != nil {
		a.Notes = append(a.Notes, fmt.Sprintf("the module %s failed to load: %v", c.name().Module, err))
		return nil
	}
	for i, name := range hook.Names() {
		if u.prog.Has(i) {
			names = append(names, name)
		}
	}
	return names
}
