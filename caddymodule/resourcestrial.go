package caddymodule

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/node"
	"github.com/dgate-io/caddy-dgate/caddymodule/offline"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// tryResources finds what a start would refuse of the resource files, for a configuration that is never
// started. What only a store can have that was used before is warned about.
func (a *App) tryResources() error {
	if len(a.objects) == 0 {
		return nil
	}
	warnings, err := a.try(a.ctx, a.complete())
	a.warn(warnings)
	if err != nil {
		return a.refused(err)
	}
	return nil
}

// TryResources tells what storing resources would warn about, or refuse, if there were no others but the values of
// secrets that they keep.
func (a *App) TryResources(ctx context.Context, resources manifest.Resources) (warnings []string, err error) {
	changes := changesTo(resources)
	for i := range changes {
		changes[i].Kept = true
	}
	warnings, err = a.try(ctx, changes)
	return warnings, resources.Locate(err)
}

// try plans changes in a store that is in memory and thrown away: that of the node may be in use, and is
// not opened.
func (a *App) try(ctx context.Context, changes []change.Change) (warnings []string, err error) {
	ctx, cancel := context.WithTimeout(offline.Within(ctx, a.ctx), node.StartTimeout)
	defer cancel()
	g, err := offline.New(ctx, offline.Options{Settings: a.settings(), Directives: a.Directives, Logger: a.logger})
	if err != nil {
		return nil, err
	}
	plan, err := g.Writer().Plan(ctx, changes...)
	return plan.Warnings, errors.Join(err, g.Close())
}

// complete are the changes that the resource files ask for, without those that refer to what only a
// store can have that was used before.
func (a *App) complete() []change.Change {
	if joins := a.cluster != nil && len(a.cluster.Join) > 0; !joins && !a.key.Used() {
		return changesTo(a.objects)
	}
	known := map[resource.Key]bool{{Kind: "namespace", Name: resource.DefaultNamespace}: true}
	for _, res := range a.objects {
		known[res.Key()] = true
	}
	var changes []change.Change
	for _, res := range a.objects {
		missing := false
		for _, ref := range res.References() {
			if !known[ref.Target] {
				missing = true
				a.logger.Warn("not checked: it refers to a resource that is not in the files and must already be stored",
					zap.String("place", res.Place), zap.Stringer("resource", res.Key()), zap.Stringer("missing", ref.Target))
			}
		}
		if !missing {
			changes = append(changes, change.Change{Object: res.Object, Kept: true})
		}
	}
	return changes
}
