package gateway

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// swap puts a table in use. The proxies and policies that it needs are created first, and those that only the previous
// table needed are released afterwards.
func (g *Gateway) swap(next *Table) {
	g.swapping.Lock()
	defer g.swapping.Unlock()

	prev := g.table.Load()
	publish := func() {
		options := g.options.Load()
		options.retainChains(prev, next)
		next.supersede(prev)
		g.pools.EnableWitnesses(slices.ContainsFunc(next.Candidates(), (*Candidate).GetsRequests))
		g.table.Store(next)
		options.retainChains(next)
	}

	if next.hasServicesOf(prev) {
		publish()
		return
	}

	var services []*upstream.Service
	for n := range next.servingNamespaces() {
		services = slices.AppendSeq(services, maps.Values(n.Services))
	}
	g.pools.Swap(services, publish) // calls publish while the proxies of both tables exist
}

// hasServicesOf reports whether t is known to have the same services as prev, which may be nil. It returns false if
// either table has candidates (changes under test), without comparing their services.
func (t *Table) hasServicesOf(prev *Table) bool {
	if prev == nil || prev.candidates != nil || t.candidates != nil {
		return false
	}
	return maps.EqualFunc(prev.Namespaces, t.Namespaces, func(a, b *Namespace) bool {
		return a == b || maps.Equal(a.Services, b.Services)
	})
}

// retainChains compiles the chains of some tables, and releases all others.
func (o *Options) retainChains(tables ...*Table) {
	if o.Policies == nil {
		return
	}
	var chains []*Chain
	for _, t := range tables {
		chains = append(chains, t.Chains()...)
	}
	o.Policies.Keep(chains)
}

// OutdatedFlag returns a flag that is set once requests are routed differently than by this table. Unlike the table, it
// is small enough to store with a cached response.
func (t *Table) OutdatedFlag() *atomic.Bool { return t.outdated }

// supersede prepares t to replace prev, which may be nil. If both route alike, they share the flag of
// [Table.OutdatedFlag]. Otherwise it sets the flag of prev.
func (t *Table) supersede(prev *Table) {
	if prev != nil && prev.outdated != nil {
		if prev.Domains == t.Domains && maps.Equal(prev.Namespaces, t.Namespaces) {
			t.outdated = prev.outdated
			return
		}
		prev.outdated.Store(true)
	}
	t.outdated = new(atomic.Bool)
}
