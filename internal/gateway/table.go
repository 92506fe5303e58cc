package gateway

import (
	"iter"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// Table is the compiled form of the resources. Neither it nor its parts may be modified.
type Table struct {
	// Index is the revision of the store that the table shows.
	Index uint64

	Namespaces map[string]*Namespace
	Domains    *router.Domains
	outdated   *atomic.Bool     // set once a newer table has replaced this one
	candidates *tableCandidates // the rehearsals and canaries; nil if there are none, which is cheap to check
}

// servingNamespaces yields the namespaces that serve requests: those of the table and of its canaries. t may be nil.
func (t *Table) servingNamespaces() iter.Seq[*Namespace] {
	return t.namespacesWith(func(c *candidate.Record) bool { return c.Mode == candidate.Canary })
}

// allNamespaces yields the namespaces of the table, and those of any candidate that differ from them. t may be nil.
func (t *Table) allNamespaces() iter.Seq[*Namespace] {
	return t.namespacesWith(func(*candidate.Record) bool { return true })
}

// namespacesWith yields the namespaces of the table, and those of the selected candidates that differ from them.
func (t *Table) namespacesWith(selected func(*candidate.Record) bool) iter.Seq[*Namespace] {
	return func(yield func(*Namespace) bool) {
		if t == nil {
			return
		}
		for _, n := range t.Namespaces {
			if !yield(n) {
				return
			}
		}
		for _, cand := range t.Candidates() {
			if !cand.GetsRequests() || !selected(cand.Record) {
				continue
			}
			for name, n := range cand.table.Namespaces {
				if n != t.Namespaces[name] && !yield(n) {
					return
				}
			}
		}
	}
}

// Namespace is one compiled namespace.
type Namespace struct {
	Resource        *resource.Namespace
	Router          *router.Router
	routeConditions []*Chain // of its routes
	chains          []*Chain // of its routes and their shares
	cors            *Chain   // its CORS steps if it has errors: json, or nil
	Services        map[string]*upstream.Service
	Routes          map[string]*Route // by name
	unmatchedStats  *RouteStats

	scheduled map[string]*scheduled // by module
	variants  *variants

	passesIdentity bool // a service has identity headers
	identity       namespaceIdentity
}

// Route is a compiled route.
type Route struct {
	*router.Route
	Names       telemetry.Names
	Service     *upstream.Service // nil if only modules respond
	FinalModule *script.Step      // see [resource.Route.FinalModuleStep]; may be nil
	Chain       *Chain            // nil without steps
	When        *Chain            // the route's condition, or nil
	Share       *resource.Share   // nil unless it is one part of a route that splits its traffic

	shares           []*Route // the parts, if this route stands for a split; else nil
	stickyShares     []*Route // those with a weight whose service has a sticky cookie
	revision         uint64
	namespace        *resource.Namespace
	routeHeaderValue []string // the value of X-DGate-Route
	stats            *RouteStats
	identity         *identityUse   // of its steps; may be nil
	base             *Route         // the route of the table, if this is a copy for another service; see [variants]
	rehearser        *Rehearser     // set in a copy for replays
	uncalledLogins   []*script.Step // see [Route.possibleSkippedLogins]
}

// Scripts returns the modules of the route's steps, those of its shares, and its final module.
func (rt *Route) Scripts() []*script.Step {
	all := rt.Chain.ScriptSteps()
	for _, share := range rt.shares {
		all = append(all, share.Scripts()...)
	}
	if rt.FinalModule != nil {
		all = append(all, rt.FinalModule)
	}
	return all
}

// RouteOf returns the compiled route that a router of a table has found.
func RouteOf(r *router.Route) *Route { return r.Owner.(*Route) }

// NamespaceOf returns the namespace of a canonical host, or nil. If no domain matches, withDefault allows the default
// namespace as the fallback.
func (t *Table) NamespaceOf(host string, withDefault bool) *Namespace {
	if d := t.Domains.Find(host); d != nil {
		return t.Namespaces[d.Resource.Namespace]
	}
	domains := t.Domains
	name := router.FallbackNamespace(
		t.Namespaces,
		domains.NamespacesWithDomains,
		domains.NamespacesWithPorts,
		withDefault,
	)
	return t.Namespaces[name]
}

// NamespaceOn is like [Table.NamespaceOf], among the domains that list a port, or for port 0 those that list none. A
// port has no fallback namespace.
func (t *Table) NamespaceOn(port int, host string, withDefault bool) *Namespace {
	if port == 0 {
		return t.NamespaceOf(host, withDefault)
	}
	if d := t.Domains.OnPort(port).Find(host); d != nil {
		return t.Namespaces[d.Resource.Namespace]
	}
	return nil
}

// Service returns a service. The table may be nil.
func (t *Table) Service(namespace, name string) (*upstream.Service, error) {
	if t != nil && t.Namespaces[namespace] != nil {
		if s := t.Namespaces[namespace].Services[name]; s != nil {
			return s, nil
		}
	}
	return nil, resource.Errorf(resource.NotFound, "service not found: %s/%s", namespace, name)
}
