package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Explain matches a request as [gateway.Gateway.MatchIn] does, and describes the result. It marks all steps as running,
// and leaves their conditions to the caller. Without a route, the match is nil.
func Explain(g *gateway.Gateway, ns string, r *http.Request) (*gateway.Match, *explain.Answer) {
	r.URL.RawPath = urlpath.Valid(r.URL.RawPath) // as the handler does
	t := g.Table()
	host := resource.CanonicalHost(r.Host)
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	a := &explain.Answer{
		Method: r.Method, URL: scheme + "://" + r.Host + r.URL.RequestURI(),
		Steps: []explain.Step{}, Upstreams: []string{}, Notes: []string{}, Others: []explain.Other{},
	}
	n := explainNamespace(t, ns, host, gateway.PortOf(ns, r), !g.Options().NoDefault, a)
	conditions := offline{g.Options()}
	m, err := g.MatchWith(t, ns, r, conditions)
	method, path := httpmsg.Method(r), urlpath.Normal(r.URL) // which has no dot segments any more
	if m.Routing.Rejection != nil {
		err = m.Routing.Rejection
	}
	if failed, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		a.Status, a.Error = failed.Status, failed.Err.Error()
	}
	if m.Route == nil {
		if n != nil {
			a.Others = append(a.Others, nearRoutes(n, r, conditions, method, path, nil)...)
		}
		a.Others = append(a.Others, elsewhere(t, n, r, conditions, method, path)...)
		return nil, a
	}
	won := n.Router.EntryOf(n.Routes[m.Names().Route].Route, r, conditions, method, path)
	a.Others = append(a.Others, nearRoutes(n, r, conditions, method, path, won)...)
	explainMatch(m, r, won, a)
	return &m, a
}

// explainNamespace returns the namespace of a request, and adds the reason to a.
func explainNamespace(
	t *gateway.Table, ns, host string, port int, withDefault bool, a *explain.Answer,
) *gateway.Namespace {
	if ns != "" && ns != gateway.ByPort {
		a.Because = "it was selected explicitly"
		if t.Namespaces[ns] != nil {
			a.Namespace = ns
		}
		return t.Namespaces[ns]
	}
	a.Others = append(a.Others, nearDomains(t.Domains.On(port), host)...)
	n := t.NamespaceOn(port, host, withDefault)
	if n == nil {
		a.Because = "no domain matches the host"
		if port != 0 {
			a.Because += " on this port"
		} else if t.Domains.Owners[resource.DefaultNamespace] {
			a.Because += ", and the default namespace has domains"
		}
		return nil
	}
	a.Namespace = n.Resource.Name
	switch d := t.Domains.On(port).Find(host); {
	case d != nil:
		a.Domain = &explain.Domain{
			Namespace: d.Resource.Namespace,
			Name:      d.Resource.Name,
			Patterns:  d.Resource.Patterns,
			Priority:  d.Resource.Priority,
		}
		a.Because = "its domain " + d.Resource.Name + " matches the host"
	case n.Resource.Name == resource.DefaultNamespace && withDefault:
		a.Because = "no domain matches the host"
	default:
		a.Because = "it is the only namespace"
	}
	return n
}

// explainMatch adds the route, steps, hooks and upstreams of a match to a. won is the entry that has matched.
func explainMatch(m gateway.Match, r *http.Request, won *router.Entry, a *explain.Answer) {
	p := m.Route
	a.Route = &explain.Route{
		Name:    p.Resource.Name,
		Path:    p.Resource.Paths[won.Index],
		Methods: p.Resource.Methods,
		Host:    won.Host.String(),
		When:    p.Resource.When,
	}
	if p.Share == nil {
		explainWay(m, r, a)
	}
}

// ExplainSplit completes the answer of [Explain]. It calls finish to set the states of the steps, for each share of a
// split or else once.
func ExplainSplit(m gateway.Match, r *http.Request, a *explain.Answer, finish func(gateway.Match, *explain.Answer)) {
	if m.Route.Share == nil {
		finish(m, a)
		return
	}
	for _, share := range m.Shares() {
		own := &explain.Answer{Steps: []explain.Step{}, Upstreams: []string{}}
		common := 0
		explainWay(share, r, own)
		finish(share, own)
		if share.Chain() != nil {
			common = share.Chain().Common
		}
		a.Steps = own.Steps[:common]
		a.Module = own.Module
		a.Hooks = own.Hooks
		a.Split = append(a.Split, explain.Share{
			Percent: share.Route.Share.Percent, Status: own.Status, Error: own.Error, Steps: own.Steps[common:],
			Service: share.Names().Service, Upstreams: own.Upstreams,
		})
		for _, note := range own.Notes {
			if !slices.Contains(a.Notes, note) {
				a.Notes = append(a.Notes, note)
			}
		}
	}
	if !slices.ContainsFunc(a.Split, func(share explain.Share) bool { return share.Status == 0 }) {
		a.Status, a.Error = a.Split[0].Status, a.Split[0].Error
	}
}

// explainWay adds the steps, hooks and upstreams of a match to a.
func explainWay(m gateway.Match, r *http.Request, a *explain.Answer) {
	p := m.Route
	if p.Chain != nil {
		for i, step := range p.Chain.Steps {
			s := explain.Step{
				Of:     p.Chain.Users[i].String(),
				Policy: step.Policy,
				Module: step.Module,
				When:   step.When,
				State:  explain.Runs,
			}
			if script := p.Chain.Scripts[i]; script != nil {
				s.Policy = "module"
				s.Hooks = hooksOf(r.Context(), script.Bundle, a)
			}
			var modules []string
			for _, script := range p.Chain.Authenticators[i] {
				hooksOf(r.Context(), script.Bundle, a) // for its note
				modules = append(modules, script.Names.Module)
			}
			if modules != nil {
				s.Module = strings.Join(modules, ", ")
			}
			a.Steps = append(a.Steps, s)
		}
	}
	if m.Routing.Rejection != nil {
		return
	}
	if p.Last != nil {
		a.Module = p.Names.Module
		a.Hooks = hooksOf(r.Context(), p.Last.Bundle, a)
	}
	if p.Service == nil {
		return
	}
	a.Service = p.Service.Resource.Name
	a.Upstreams = append(a.Upstreams, m.UpstreamRequest().URLs(r.URL)...)
	var proxy struct {
		Rewrite json.RawMessage `json:"rewrite"`
	}
	if json.Unmarshal(p.Service.Resource.Proxy, &proxy) == nil && proxy.Rewrite != nil {
		a.Notes = append(a.Notes, "the service's proxy.rewrite changes the URL")
	}
}

// ExplainChoices adds to a what follows from the fetchUpstream hooks that run. The states of the steps must be final.
func ExplainChoices(m gateway.Match, a *explain.Answer) {
	name := hook.Hooks[hook.FetchUpstream].Name
	note := func(module string) { a.Notes = append(a.Notes, name+" of the module "+module+" chooses the upstream") }
	replaceable := false
	for i, step := range a.Steps {
		ofService := i >= m.Chain().Common
		if replaceable && ofService && step.State == explain.Runs {
			a.Steps[i].State = explain.Depends
			a.Steps[i].Why = "on " + name + ": another service has its own steps"
		}
		if step.State != explain.Skipped && slices.Contains(step.Hooks, name) {
			note(step.Module)
			replaceable = replaceable || !ofService
		}
	}
	if slices.Contains(a.Hooks, name) && a.Service != "" {
		note(a.Module)
	}
}

// hooksOf names the hooks of a bundle, or adds a note if it does not load.
func hooksOf(ctx context.Context, c *script.Bundle, a *explain.Answer) []string {
	names, err := c.Hooks(ctx)
	if err != nil {
		a.Notes = append(a.Notes, fmt.Sprintf("the module %s failed to load: %v", c.Modules[0].Name, err))
	}
	return names
}

// offline evaluates conditions for a request that no client has sent. Those that need a real one do not hold.
type offline struct{ options *gateway.Options }

// Holds implements [router.Evaluator].
func (o offline) Holds(route *router.Route, r *http.Request, as router.Reading) (bool, int, error) {
	if o.liveInput(route) != "" {
		return false, 0, nil
	}
	return o.options.Holds(route, r, as)
}

func (o offline) liveInput(route *router.Route) string {
	if o.options.Policies == nil {
		return ""
	}
	return o.options.Policies.LiveInput(gateway.RouteOf(route).When)
}
