package gateway

import (
	"context"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
)

// Rehearser runs a rehearsal: it replays live requests against a candidate, which is a change under test. It uses a
// script engine whose host modules have no effect, and has no metrics and no log.
type Rehearser struct {
	live   *Gateway
	replay *Gateway // serves the replays

	mu        sync.Mutex
	options   *Options // of live, as last applied to replay
	candidate *Candidate
	routes    map[*Route]*Route // copies for replays, by their originals
	bundles   script.Bundles
	onEnd     []func() // called when the rehearsal ends
}

// Rehearser returns the rehearser of a candidate, which it creates on first use. [Gateway.NewReplayGateway] must be
// set.
func (g *Gateway) Rehearser(id string) *Rehearser {
	g.rehearsersMu.Lock()
	defer g.rehearsersMu.Unlock()
	if g.rehearsers == nil {
		g.rehearsers = map[string]*Rehearser{}
	}
	if g.rehearsers[id] == nil {
		replay := g.NewReplayGateway()
		g.rehearsers[id] = &Rehearser{
			live:    g,
			replay:  replay,
			routes:  map[*Route]*Route{},
			bundles: replay.Scripts.NewBundles(),
		}
	}
	return g.rehearsers[id]
}

// ReleaseRehearser releases the rehearser of a candidate.
func (g *Gateway) ReleaseRehearser(id string) {
	g.rehearsersMu.Lock()
	r := g.rehearsers[id]
	delete(g.rehearsers, id)
	g.rehearsersMu.Unlock()
	if r == nil {
		return
	}

	r.mu.Lock()
	onEnd := r.onEnd
	r.bundles.CloseAllExcept(nil) // closes all of them
	r.mu.Unlock()
	for _, f := range onEnd {
		f()
	}
}

// OnEnd registers f to be called when the rehearsal has ended.
func (r *Rehearser) OnEnd(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onEnd = append(r.onEnd, f)
}

// ReplayableMatch returns m with its route replaced by a copy that can be replayed on [Rehearser.Gateway].
func (r *Rehearser) ReplayableMatch(cand *Candidate, m Match) Match {
	r.mu.Lock()
	defer r.mu.Unlock()

	// The replay gateway follows the options of the live one, but logs nothing and can reach no upstream.
	if current := r.live.options.Load(); r.options != current {
		r.options = current
		options := *current
		options.Logger = zap.NewNop()
		options.Proxies = nil
		options.Policies = nil
		options.ScriptForwarder = nil
		r.replay.Configure(options)
	}

	// The cached copies of routes belong to one candidate.
	if r.candidate != cand {
		r.candidate = cand
		clear(r.routes)
	}
	m.Route = r.replayRoute(m.Route)
	return m
}

// lockedReplayRoute is like replayRoute, but takes the lock itself. It is for a route with a service that a hook has
// chosen.
func (r *Rehearser) lockedReplayRoute(route *Route) *Route {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replayRoute(route)
}

// replayRoute returns a copy of a route whose scripts, services and counters are those of the rehearser. It caches the
// copy. The caller holds r.mu.
func (r *Rehearser) replayRoute(route *Route) *Route {
	if copied := r.routes[route]; copied != nil {
		return copied
	}

	copied := *route
	r.routes[route] = &copied
	copied.stats = new(RouteStats)
	copied.rehearser = r

	if route.Service != nil {
		copied.Service = route.Service.ForReplay()
	}
	if route.FinalModule != nil {
		copied.FinalModule = route.FinalModule.WithBundles(r.bundles)
	}
	if route.Chain != nil {
		copied.Chain = r.replayChain(route.Chain)
	}
	return &copied
}

// replayChain returns a copy of a chain whose modules run in the rehearser's bundles. The caller holds r.mu.
func (r *Rehearser) replayChain(chain *Chain) *Chain {
	copied := *chain
	copied.Scripts = slices.Clone(chain.Scripts)
	copied.Authenticators = nil
	for i, step := range chain.Scripts {
		if step != nil { // nil for a step that is not a module
			copied.Scripts[i] = step.WithBundles(r.bundles)
		}
		for _, authenticator := range chain.Authenticators[i] {
			copied.addAuthenticator(i, authenticator.WithBundles(r.bundles))
		}
	}
	return &copied
}

// Gateway returns the gateway that serves the matches of this rehearser.
func (r *Rehearser) Gateway() *Gateway { return r.replay }

// AwaitBackgroundTasks waits for the tasks that replayed scripts have passed to ctx.waitUntil, and reports whether they
// have all ended before ctx is done.
func (r *Rehearser) AwaitBackgroundTasks(ctx context.Context) bool {
	return r.replay.Scripts.Wait(ctx) == 0
}

// RunsSameModules reports whether two matches run the same modules.
func (m Match) RunsSameModules(other Match) bool {
	sameLast := (m.Route.FinalModule == nil) == (other.Route.FinalModule == nil)
	return sameLast && slices.EqualFunc(m.Route.Scripts(), other.Route.Scripts(), func(a, b *script.Step) bool {
		return a.Bundle == b.Bundle
	})
}
