package gateway

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// moduleRetry is the pause before modules that failed to load are tried again. The cause may be temporary, such as a
// timeout, and a node that reports the failure may get no request that would try again.
const moduleRetry = time.Minute

// bundlesOf returns the bundles that some namespaces run. A bundle is an entry module together with its imports.
func bundlesOf(namespaces iter.Seq[*Namespace]) map[*script.Bundle]bool {
	used := map[*script.Bundle]bool{}
	for n := range namespaces {
		for _, s := range n.scheduled {
			used[s.code] = true
		}
		for _, route := range n.Routes {
			for _, s := range route.Scripts() {
				used[s.Bundle] = true
			}
		}
	}
	return used
}

// bundlesInUse returns the bundles that must stay open for a table. That includes those of rehearsals, and those of
// variants: routes compiled for a service that a hook has chosen.
func bundlesInUse(t *Table) map[*script.Bundle]bool {
	used := bundlesOf(t.allNamespaces())
	for n := range t.allNamespaces() {
		for _, variant := range n.compiledVariants() {
			for _, s := range variant.Scripts() {
				used[s.Bundle] = true
			}
		}
	}
	return used
}

// precompile compiles the modules of each new routing table, until ctx is done. It compiles one bundle at a time, which
// leaves processors and memory for requests. A request that needs a module earlier compiles it itself. Bundles that
// have failed to load are tried again every moduleRetry.
func (g *Gateway) precompile(ctx context.Context) {
	retry := time.NewTicker(moduleRetry)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.precompileWakeup:
			g.precompileBundles(ctx, func(tried bool, _ error) bool { return !tried })
		case <-retry.C:
			g.precompileBundles(ctx, func(tried bool, err error) bool { return !tried || err != nil })
		}
	}
}

// precompileBundles compiles the bundles of the table for whose [script.Bundle.LoadStatus] isDue returns true. It does
// nothing unless the option Precompile is set.
func (g *Gateway) precompileBundles(ctx context.Context, isDue func(tried bool, err error) bool) {
	if !g.Options().Precompile {
		return
	}

	for bundle := range bundlesOf(g.Table().servingNamespaces()) {
		if isDue(bundle.LoadStatus()) && ctx.Err() == nil {
			bundle.Precompile(ctx)
			g.reportLoadFailure(ctx, bundle)
		}
	}
	g.precompiled.advanceTo(0, nil) // only wakes AwaitModules; there is no index
}

// reportLoadFailure adds an event if a bundle has failed to load. The self-check reports it for as long as that lasts.
func (g *Gateway) reportLoadFailure(ctx context.Context, b *script.Bundle) {
	_, err := b.LoadStatus()
	if scriptErr, ok := errors.AsType[*js.Error](err); ok && ctx.Err() == nil {
		subject := event.Subject{Namespace: b.Modules[0].Namespace, Task: "module", Name: b.Modules[0].Name}
		g.Scripts.Events.Warn(subject, "cannot be loaded", script.SafeReason(scriptErr, b.Modules))
	}
}

// wakePrecompile reports a new table or new options to [Gateway.precompile].
func (g *Gateway) wakePrecompile() {
	select {
	case g.precompileWakeup <- struct{}{}:
	default:
	}
}

// hasPendingModules reports whether a module waits for [Gateway.precompile].
func (g *Gateway) hasPendingModules() bool {
	for b := range bundlesOf(g.Table().servingNamespaces()) {
		if tried, _ := b.LoadStatus(); !tried {
			return g.Options().Precompile
		}
	}
	return false
}

// StillStarting reports whether a starting node still compiles its modules. Call it only when the table has the
// cluster's resources: once false, it stays false, because a later change must not take all nodes out of service
// together.
func (g *Gateway) StillStarting() bool {
	if !g.startupCompiled.Load() && g.Table() != nil && !g.hasPendingModules() {
		g.startupCompiled.Store(true)
	}
	return !g.startupCompiled.Load()
}

// AwaitModules waits until each module of the table has loaded or failed to load.
func (g *Gateway) AwaitModules(ctx context.Context) error {
	for {
		g.precompiled.mu.Lock()
		changed := g.precompiled.changed
		g.precompiled.mu.Unlock()

		if !g.hasPendingModules() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// ModuleErrors returns an error for each module of the table that has failed to load, sorted by message.
func (g *Gateway) ModuleErrors() (errs []error) {
	for b := range bundlesOf(maps.Values(g.namespaces())) {
		if _, err := b.LoadStatus(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", b.Modules[0].Key(), err))
		}
	}
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return slices.CompactFunc(errs, func(a, b error) bool { return a.Error() == b.Error() })
}
