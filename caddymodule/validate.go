package caddymodule

import (
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// validateResourceFiles returns the errors that the resource files would cause at startup. It is used when a
// configuration is only validated. A reference to a resource that may already be stored is only a warning.
func (a *App) validateResourceFiles() error {
	if len(a.fileResources) == 0 {
		return nil
	}

	ctx := change.WithFileDefects(a.ctx, a.files.Defects)
	if a.mayHaveStoredResources() { // only the node's store knows which resources are unchanged
		ctx = change.WithDefectsAccepted(ctx)
	}

	implied := a.fileResources.ImpliedNamespaces() // namespaces that the files use, but do not list
	changes := a.checkableChanges(slices.Concat(implied, a.fileResources))
	warnings, err := a.planOffline(ctx, changes)
	// The plan used new, empty stand-ins for the implied namespaces. With deny-by-default, they reject a route that has
	// no guard (a step that admits only some clients). The stored namespace may supply that guard, so plan again
	// without deny-by-default.
	if err != nil && len(implied) > 0 && a.mayHaveStoredResources() {
		caveat := lint.FileNotChecked.New(
			"valid only if the stored namespace has a guard: %v",
			a.fileResources.AddPlacesTo(err),
		)
		// This also updates changes, which points to the same objects.
		for _, namespace := range implied {
			namespace.Object.(*resource.Namespace).DenyByDefault = false
		}
		if warnings, err = a.planOffline(ctx, changes); err == nil {
			warnings = append(warnings, caveat)
		}
	}

	a.logFileWarnings(warnings)
	if err != nil {
		return a.locateError(err)
	}
	return nil
}

// CheckResources applies resources to an empty store and returns the warnings and errors. Redacted secret values are
// assumed to be stored already. It uses the same batches as dgate-cli apply, and stops at the first batch with errors.
func (a *App) CheckResources(ctx context.Context, resources manifest.Resources) (warnings lint.Findings, err error) {
	resources = append(resources.ImpliedNamespaces(), resources...)
	objs := make([]resource.Object, len(resources))
	for i, res := range resources {
		objs[i] = res.Object
	}

	batches, err := divide.SplitObjects(objs)
	if err != nil {
		return nil, err
	}

	settings := a.settings()
	settings.Gateway.CheckSocket = nil // only the server that gets the resources knows its sockets
	gw, err := a.openOfflineGateway(ctx, settings)
	if err != nil {
		return nil, err
	}

	warnings, err = checkBatches(ctx, gw, batches)
	return warnings, resources.AddPlacesTo(errors.Join(err, gw.Close()))
}

// checkBatches checks batches of resources on gw, up to the first one with errors. It stores each batch but the last,
// so that later batches are checked against it. The warnings are valid even with an error.
func checkBatches(ctx context.Context, gw *offline.Gateway, batches [][]resource.Object) (lint.Findings, error) {
	var warnings lint.Findings
	for i, batch := range batches {
		changes := make([]change.Change, len(batch))
		for n, obj := range batch {
			changes[n] = change.Change{Object: obj, Kept: true} // Kept: accept redacted secrets
		}

		if i == len(batches)-1 {
			plan, err := gw.Writer().Plan(ctx, changes...)
			return append(warnings, plan.Warnings...), err
		}

		results, err := gw.Writer().Apply(ctx, changes...)
		warnings = append(warnings, results.Warnings...)
		if err != nil {
			return warnings, err
		}
	}
	return warnings, nil
}

// openOfflineGateway opens an empty gateway in memory, with the directives of this configuration.
func (a *App) openOfflineGateway(ctx context.Context, settings node.Settings) (*offline.Gateway, error) {
	return offline.New(offline.Within(ctx, a.ctx), offline.Options{
		Settings: settings, Directives: a.Directives, Logger: a.logger,
	})
}

// planOffline validates changes against a temporary in-memory store. It does not open the node's own store, which a
// running Caddy may be using.
func (a *App) planOffline(ctx context.Context, changes []change.Change) (warnings lint.Findings, err error) {
	gw, err := a.openOfflineGateway(ctx, a.settings())
	if err != nil {
		return nil, err
	}
	warnings, err = gw.Writer().PlanBatches(ctx, changes)
	return warnings, errors.Join(err, gw.Close())
}

// mayHaveStoredResources reports whether the node has run before, or joins a cluster.
func (a *App) mayHaveStoredResources() bool {
	// Used reports whether the node's data directory already contains a store.
	return a.nodeKey.Used() || (a.cluster != nil && len(a.cluster.Join) > 0)
}

// checkableChanges returns the changes from the resource files that can be validated without the node's store. For a
// new node that joins no cluster, that is all of them. Otherwise a resource may validly refer to one that is stored but
// not in the files, so resources with such references are skipped with a warning.
func (a *App) checkableChanges(resources manifest.Resources) []change.Change {
	if !a.mayHaveStoredResources() {
		return changesTo(resources)
	}

	changes := changesTo(a.selfContained(resources))
	for i := range changes {
		changes[i].Kept = true // accept redacted secrets, whose values the node's store may have
	}
	return changes
}

// selfContained returns the resources whose direct and indirect references all stay within resources and the default
// namespace. It logs a warning for each of the others.
func (a *App) selfContained(resources manifest.Resources) manifest.Resources {
	known := map[resource.Key]bool{{Kind: "namespace", Name: resource.DefaultNamespace}: true}
	for _, res := range resources {
		known[res.Key()] = true
	}

	// Repeat until nothing more is skipped, because skipping a resource also skips those that refer to it.
	for {
		kept := make(manifest.Resources, 0, len(resources))
		for _, res := range resources {
			missing, found := firstUnknownTarget(res, known)
			if !found {
				kept = append(kept, res)
				continue
			}

			delete(known, res.Key())
			a.logger.Warn(
				"not checked: it refers to a resource that is not in the files and must already be stored, or to one that was not checked",
				zap.String("place", res.Place),
				zap.Stringer("resource", res.Key()),
				zap.Stringer("missing", missing),
				ruleField(lint.FileNotChecked),
			)
		}

		if len(kept) == len(resources) {
			return kept
		}
		resources = kept
	}
}

// firstUnknownTarget returns the first resource that res refers to and that is not in known.
func firstUnknownTarget(res manifest.Resource, known map[resource.Key]bool) (target resource.Key, found bool) {
	for _, ref := range res.References() {
		if !known[ref.Target] {
			return ref.Target, true
		}
	}
	return resource.Key{}, false
}

var _ dgateapp.Validator = (*App)(nil)
