package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Candidate is this node's view of a stored candidate, the change under test in a rehearsal or canary. It has a second
// routing table, which shares everything unchanged with the live one.
type Candidate struct {
	Record *candidate.Record
	// TableError is the reason why the candidate has no table, or nil.
	TableError error
	// IsBroken reports whether the candidate has a TableError, from which it never recovers.
	IsBroken bool
	// Tally counts the candidate's requests, and survives the replacement of tables.
	Tally *candidate.Tally
	// Overlay has the candidate's changes to the resources that are not part of tables.
	Overlay *overlay.Overlay

	db    *state.DB
	table *Table // nil unless the candidate is running

	// serviceModules has the namespaces in which the candidate changes a module in the steps of a service. Any route
	// with a fetchUpstream hook can reach such a module, by choosing that service.
	serviceModules map[string]bool
}

// tableCandidates are the candidates of a table.
type tableCandidates struct {
	all     []*Candidate          // the oldest first
	running map[string]*Candidate // by namespace, or "" for all
	byToken map[string]*Candidate // the running canaries that have a token, by its hash
}

// Candidates returns the candidates, the oldest first. The table can be nil.
func (t *Table) Candidates() []*Candidate {
	if t == nil || t.candidates == nil {
		return nil
	}
	return t.candidates.all
}

// Candidate returns the candidate with an ID, or nil.
func (t *Table) Candidate(id string) *Candidate {
	for _, cand := range t.Candidates() {
		if cand.Record.ID == id {
			return cand
		}
	}
	return nil
}

// HasCanaryTokens reports whether a running canary has a token. The table can be nil.
func (t *Table) HasCanaryTokens() bool {
	return t != nil && t.candidates != nil && len(t.candidates.byToken) > 0
}

// CanaryOfToken returns the running canary that has a token, or nil. [Table.HasCanaryTokens] must be true.
func (t *Table) CanaryOfToken(token string) *Candidate {
	return t.candidates.byToken[candidate.HashToken(token)]
}

// CandidateFor returns the running candidate that can affect a request, or nil. ns is as for [Gateway.MatchIn].
func (g *Gateway) CandidateFor(t *Table, ns string, r *http.Request) *Candidate {
	if t.candidates == nil || len(t.candidates.running) == 0 {
		return nil
	}

	cand := t.candidates.running[""]
	if cand == nil {
		if n := g.NamespaceFor(t, ns, r); n != nil {
			cand = t.candidates.running[n.Resource.Name]
		}
	}

	if cand == nil || cand.Tally.Stopped() {
		return nil
	}
	return cand
}

// NamespaceFor returns the namespace of a request, or nil.
func (g *Gateway) NamespaceFor(t *Table, ns string, r *http.Request) *Namespace {
	if ns != "" && ns != NamespaceByPort {
		return t.Namespaces[ns]
	}
	return t.NamespaceOn(PortOf(ns, r), resource.CanonicalHost(r.Host), !g.options.Load().NoDefaultNamespace)
}

// GetsRequests reports whether the candidate, which may be nil, gets requests.
func (c *Candidate) GetsRequests() bool { return c != nil && c.table != nil }

// StoreIndex returns the last log index that the store has applied.
func (c *Candidate) StoreIndex() uint64 { return c.db.AppliedIndex() }

// MatchCandidate is [Gateway.MatchIn] for the candidate's table.
func (g *Gateway) MatchCandidate(cand *Candidate, ns string, r *http.Request) (Match, error) {
	return g.MatchIn(cand.table, ns, r)
}

// SameMatch reports whether two tables treat a request alike, as far as matching decides that.
func SameMatch(a Match, aErr error, b Match, bErr error) bool {
	return a.Route == b.Route && sameRejection(asStatusError(aErr), asStatusError(bErr)) &&
		sameRejection(a.Routing.Rejection, b.Routing.Rejection) &&
		sameAmbiguity(a.Routing.Ambiguity, b.Routing.Ambiguity) &&
		(aErr == nil || a.ErrorFormat() == b.ErrorFormat())
}

// ErrorFormat returns a string that is equal for two matches if their errors become the same responses.
func (m Match) ErrorFormat() string {
	switch cors, ok := m.JSONErrors(); {
	case !ok:
		return ""
	case cors != nil:
		return resource.ErrorsJSON + string(cors.Key[:])
	}
	return resource.ErrorsJSON
}

// asStatusError returns the error of a match as a status error, or nil if there is none.
func asStatusError(err error) *httpmsg.StatusError {
	status, _ := errors.AsType[*httpmsg.StatusError](err)
	return status
}

func sameAmbiguity(a, b *router.Ambiguity) bool {
	if a == nil || b == nil {
		return a == b
	}
	sameBypass := func(a, b router.Bypass) bool { return a.Route == b.Route && a.Path == b.Path }
	return slices.Equal(a.Routes, b.Routes) && slices.EqualFunc(a.Bypasses, b.Bypasses, sameBypass)
}

func sameRejection(a, b *httpmsg.StatusError) bool {
	return a == b || (a != nil && b != nil && a.Status == b.Status && slices.Equal(a.Allow, b.Allow))
}

// MayAffectIndirectly reports whether the policies or modules of a route can use a resource that the candidate changes,
// although the route itself is unchanged.
func (c *Candidate) MayAffectIndirectly(m Match) bool {
	route := m.Route
	if route == nil || (!m.HasSteps() && route.FinalModule == nil) {
		return false
	}

	namespace := route.Names.Namespace
	return c.Overlay.ChangesAny(namespace, "secret", "consumer", "key", "service") ||
		(m.RunsScripts() && c.Overlay.ChangesAny("", "collection", "document")) ||
		(c.serviceModules[namespace] && route.ChoosesUpstream(context.Background()))
}

// ChangedRoutes returns the routes of the live table that the candidate keeps, but with other settings, modules, steps
// or services.
func (c *Candidate) ChangedRoutes(live *Table) (keys []resource.Key) {
	if c.table == nil {
		return nil
	}

	for namespace, n := range live.Namespaces {
		inCandidate := c.table.Namespaces[namespace]
		if inCandidate == nil || inCandidate == n {
			continue
		}
		for name, route := range n.Routes {
			if other := inCandidate.Routes[name]; other != nil && other != route {
				keys = append(keys, route.Resource.Key())
			}
		}
	}
	return keys
}

// OpenRequests counts the requests in flight on the live routes that the candidate changes or deletes, by
// NAMESPACE/NAME. The candidate must get requests.
func (c *Candidate) OpenRequests(live *Table) map[string]uint64 {
	open := map[string]uint64{}
	for namespace, n := range live.Namespaces {
		inCandidate := c.table.Namespaces[namespace]
		if inCandidate == n {
			continue
		}

		for name, route := range n.Routes {
			isChanged := inCandidate == nil || inCandidate.Routes[name] != route
			if requests := route.stats.InFlight.Load(); isChanged && requests > 0 {
				open[namespace+"/"+name] = uint64(requests)
			}
		}
	}
	return open
}

// findServiceModules fills in c.serviceModules, for the namespaces that differ from those of the live table.
func (c *Candidate) findServiceModules(live *Table) {
	c.serviceModules = map[string]bool{}
	changed := func(m *resource.Module) bool { return c.Overlay.HasChangeOf(m.Key()) }
	for name, n := range c.table.Namespaces {
		if n == live.Namespaces[name] {
			continue
		}

		var entryModules []string
		for _, s := range n.Services {
			for _, ref := range resource.ModuleReferences(s.Resource) {
				entryModules = append(entryModules, ref.Target.Name)
			}
		}
		// The name of a missing module is ignored, because the requests that need that module fail anyway.
		modules, _ := resource.ModulesWithImports(entryModules, n.variants.objs.module)
		c.serviceModules[name] = slices.ContainsFunc(modules, changed)
	}
}

// UsedResources returns the resources that took part in the request of m, which may come from a candidate's table or
// the live one. ran reports whether a module's hook has run, and proxied whether the request was sent upstream.
func (m Match) UsedResources(ran func(module string) bool, proxied bool) (keys []resource.Key) {
	route := m.Route
	if route == nil {
		return nil
	}

	keys = append(keys, route.namespace.Key(), route.Resource.Key())
	if route.Service != nil && proxied {
		keys = append(keys, route.Service.ResourceKeys()...)
	}

	// The first module of a bundle has the hooks, and the others are its imports.
	for _, bundle := range route.moduleLists() {
		if ran(bundle[0].Name) {
			for _, module := range bundle {
				keys = append(keys, module.Key())
			}
		}
	}
	return keys
}

// MatchingDomains returns the domains that match the host of m in the candidate's table and in the live one.
func (c *Candidate) MatchingDomains(live *Table, m Match, host string) (keys []resource.Key) {
	for _, table := range [...]*Table{live, c.table} {
		if d := table.Domains.OnPort(m.port).Find(resource.CanonicalHost(host)); d != nil {
			keys = append(keys, d.Resource.Key())
		}
	}
	return keys
}

type candidateKey struct{}

// ServingContext marks the context of a request that the candidate serves.
func (c *Candidate) ServingContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, candidateKey{}, c)
}
