package gateway

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// gatherShared collects the namespaces and services with module steps that change, that a changed route uses, or whose
// modules change. It follows gatherRuns.
func (c *checker) gatherShared(r *state.Reader, changes []change.Change) error {
	for _, ch := range changes {
		if ch.Object == nil {
			c.holders[ch.Key] = nil
		}
	}
	for _, m := range c.put {
		for source, err := range r.Referrers(m.Key()) {
			if _, known := c.holders[source]; err == nil && !known && source.Kind != "route" {
				c.holders[source], _, err = state.Load[resource.PolicyHolder](r, source)
			}
			if err != nil {
				return err
			}
		}
	}
	maps.DeleteFunc(c.holders, func(key resource.Key, holder resource.PolicyHolder) bool {
		return key.Kind == "route" || holder == nil || resource.ModuleUses(holder) == nil || holder.Validate() != nil
	})
	c.shared = slices.SortedFunc(maps.Values(c.holders), func(a, b resource.PolicyHolder) int {
		return strings.Compare(a.Key().String(), b.Key().String())
	})
	for _, holder := range c.shared {
		for _, ref := range resource.ModuleUses(holder) {
			if err := c.loadModule(r, ref.Target); err != nil {
				return err
			}
		}
	}
	return nil
}

// compileShared checks the module steps of namespaces and services. bad lists the modules that are wrong by themselves.
func (c *checker) compileShared(ctx context.Context, bad map[resource.Key]bool) (errs []error) {
	c.alone = map[resource.Key]*js.Program{}
	for _, holder := range c.shared {
		key, refs := holder.Key(), resource.ModuleUses(holder)
		for i, step := range holder.Steps() {
			if step.Module == "" {
				continue
			}
			ref := refs[0]
			refs = refs[1:]
			if c.modules[ref.Target] == nil || bad[ref.Target] {
				continue
			}
			prog, err := c.gateway.engine.Compile(ctx, sources([]*resource.Module{c.modules[ref.Target]}), c.gateway.options.Load().Limits)
			if err == nil {
				c.alone[ref.Target], err = prog, fitsAround(prog)
			}
			switch {
			case !c.changed[key] && !c.changed[ref.Target]:
			case err == nil:
				_, err = fillOptions(prog, step.Options)
				errs = append(errs, c.badOptions(key, ref.Target, fmt.Sprintf("use[%d]", i), err)...)
			case c.changed[key]:
				errs = append(errs, c.refusals(key, ref.Field, "", err)...)
			default:
				errs = append(errs, c.refusals(ref.Target, "payload", fmt.Sprintf("breaks %s %s: ", key.Kind, key.Name), err)...)
			}
		}
	}
	return errs
}
