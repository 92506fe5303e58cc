package gateway

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// variants holds the routes of a namespace as they would be if they named another service, which the hook fetchUpstream
// or the policy llm has chosen. Any route can choose any service, so each variant is compiled when a request first
// needs it. Like other routes, it then lasts until one of its resources changes, and keeps its VMs and its cached
// responses.
type variants struct {
	// building is held while a table is built. It protects bundles, so that a bundle that a variant has just got is not
	// closed as unused.
	building       *sync.Mutex
	bundles        script.Bundles
	objs           *namespaceObjects        // without routes
	serviceForURLs func() *upstream.Service // stands in for a service if a hook chooses a URL on a route without one
	currentTable   *atomic.Pointer[Table]   // that of the gateway, for [LiveStep]

	mu     sync.RWMutex
	routes map[variantKey]*Route
}

type variantKey struct{ route, service string }

// compileWithVariants compiles a namespace, and keeps those variants of its previous version prev that are up to date.
// prev may be nil.
func (b *builder) compileWithVariants(objs *namespaceObjects, prev *Namespace) (*Namespace, error) {
	n, err := compile(objs, prev, b.bundles)
	if err != nil {
		return nil, err
	}

	name := objs.namespace.Name
	n.variants = &variants{
		building:     &b.gateway.building,
		bundles:      b.bundles,
		currentTable: &b.gateway.table,
		routes:       map[variantKey]*Route{},
		objs: &namespaceObjects{
			namespace: objs.namespace, services: maps.Clone(objs.services), modules: maps.Clone(objs.modules),
		},
		serviceForURLs: sync.OnceValue(func() *upstream.Service { return upstream.NewUnnamedService(name) }),
	}

	for _, variant := range prev.compiledVariants() {
		if variant.base == n.Routes[variant.Names.Route] && variant.isUpToDate(variant.Resource, n, objs) {
			n.variants.routes[variantKey{variant.Names.Route, variant.Names.Service}] = variant
		}
	}
	return n, nil
}

// compiledVariants returns the variants that requests have needed. n may be nil.
func (n *Namespace) compiledVariants() []*Route {
	if n == nil || n.variants == nil {
		return nil
	}
	n.variants.mu.RLock()
	defer n.variants.mu.RUnlock()
	return slices.Collect(maps.Values(n.variants.routes))
}

func (v *variants) find(key variantKey) *Route {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.routes[key]
}

// ensureVariant returns the route base as it would be with another service of the namespace, and compiles it on first
// use. If base splits its traffic and one of the shares has that service, it returns that share.
func (n *Namespace) ensureVariant(base *Route, service string) (*Route, error) {
	if service == base.Resource.Service {
		return base, nil
	}
	if share := base.shareOf(service); share != nil {
		return share, nil
	}

	v := n.variants
	key := variantKey{base.Resource.Name, service}
	if found := v.find(key); found != nil {
		return found, nil
	}

	v.building.Lock()
	defer v.building.Unlock()
	// Another request may have compiled the variant while this one waited for the lock.
	if found := v.find(key); found != nil {
		return found, nil
	}

	route := *base.Resource
	route.Service = service
	compiled, err := n.compileRoute(&route, nil, v.objs, v.bundles) // nil: not a share of a split
	if err != nil {
		return nil, err
	}
	compiled.base = base
	compiled.stats = base.stats
	if compiled.Chain != nil {
		compiled.Chain.CompilesOnDemand = true
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	v.routes[key] = compiled
	return compiled, nil
}

// WithService returns m as it would be if its route named another service of the namespace. The caller decides whether
// the steps of that service run. The error is a *StatusError.
func (m Match) WithService(ctx context.Context, service string) (Match, error) {
	current := m.Route
	if _, err := m.namespace.lookUpAndRecordService(ctx, current.Names.Namespace, service); err != nil {
		return m, httpmsg.Errorf(http.StatusServiceUnavailable, "%w", err)
	}
	if service == current.Names.Service { // keep this share, if several shares of a split have the service
		return m, nil
	}

	variant, err := m.namespace.ensureVariant(m.tableRoute(), service)
	if err != nil {
		return m, httpmsg.Errorf(http.StatusServiceUnavailable, "%w", err)
	}
	// A rehearsal replays requests against special copies of the routes, so it needs such a copy of the variant too.
	if current.rehearser != nil {
		variant = current.rehearser.lockedReplayRoute(variant)
	}

	m.Route = variant
	m.Routing.Route = variant.Route
	return m, nil
}

// RecordServiceModuleUse records for a candidate (a change under test) that a request enters the steps of a chosen
// service, and so uses their modules. The original route does not list them.
func (m Match) RecordServiceModuleUse(ctx context.Context) {
	if view := overlay.ViewOf(ctx); view != nil {
		for _, module := range slices.Concat(m.Route.moduleLists()...) {
			view.RecordUse(module.Key())
		}
	}
}

// ChoosesUpstream reports whether a module of the route has the hook fetchUpstream. It may compile the modules.
func (rt *Route) ChoosesUpstream(ctx context.Context) bool {
	chooses := func(s *script.Step) bool { return s != nil && s.Bundle.HasHook(ctx, hook.FetchUpstream) }
	return chooses(rt.FinalModule) || (rt.Chain != nil && slices.ContainsFunc(rt.Chain.Scripts, chooses))
}

// MayChooseLogin reports whether a step of the namespace or the route, from an index on, may choose a service that
// identifies clients. It may compile the modules.
func (m *Match) MayChooseLogin(ctx context.Context, from int) bool {
	if m.namespace == nil || !m.namespace.identity.hasServiceLogin {
		return false
	}

	chain := m.Route.Chain
	for i := from; i < len(chain.Scripts); i++ {
		if s := chain.Scripts[i]; s != nil && chain.IsCommon(i) && s.Bundle.HasHook(ctx, hook.FetchUpstream) {
			return true
		}
	}
	return false
}

// FinalModuleMayChooseLogin is [Match.MayChooseLogin] for the route's final module, whose fetchUpstream runs only with
// a service.
func (m *Match) FinalModuleMayChooseLogin(ctx context.Context) bool {
	if m.namespace == nil || !m.namespace.identity.hasServiceLogin || m.Route.Service == nil {
		return false
	}
	return m.Route.FinalModule != nil && m.Route.FinalModule.Bundle.HasHook(ctx, hook.FetchUpstream)
}
