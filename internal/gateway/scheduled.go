package gateway

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// scheduled is a module that runs without requests. It can import all others of its namespace.
type scheduled struct {
	code    *code
	modules []*resource.Module // the first is the module
}

// scheduledOf readies the modules of a namespace that have a schedule. prev is the namespace as it was, or nil.
func scheduledOf(objs *objects, prev *namespace, unit func([]*resource.Module) *code) map[string]*scheduled {
	all := map[string]*scheduled{}
	for name, m := range objs.modules {
		if m.Schedule == "" {
			continue
		}
		modules := withOthers(m, objs.modules)
		if prev != nil && prev.scheduled[name] != nil && slices.Equal(prev.scheduled[name].modules, modules) {
			all[name] = prev.scheduled[name]
			continue
		}
		all[name] = &scheduled{unit(modules), modules}
	}
	return all
}

// withOthers is a module with all others of its namespace behind it.
func withOthers(m *resource.Module, all map[string]*resource.Module) []*resource.Module {
	modules := []*resource.Module{m}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] != m {
			modules = append(modules, all[name])
		}
	}
	return modules
}

// Scheduled are the modules with a schedule, by namespace and name. What it gives with them is closed when
// there may be others.
func (g *Gateway) Scheduled() ([]*resource.Module, <-chan struct{}) {
	g.live.mu.Lock()
	changed := g.live.changed
	g.live.mu.Unlock()
	var all []*resource.Module
	for _, n := range g.namespaces() {
		for _, s := range n.scheduled {
			all = append(all, s.modules[0])
		}
	}
	slices.SortFunc(all, func(a, b *resource.Module) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return all, changed
}

// CheckScheduled returns an error unless the module exists and has a schedule.
func (g *Gateway) CheckScheduled(key resource.Key) error {
	_, err := g.scheduledIn(key)
	return err
}

// scheduledIn returns the namespace of a module with a schedule.
func (g *Gateway) scheduledIn(key resource.Key) (*namespace, error) {
	n := g.namespaces()[key.Namespace]
	if n == nil || n.scheduled[key.Name] == nil {
		return nil, resource.Errorf(resource.NotFound, "module %s has no schedule in namespace %s", key.Name, key.Namespace)
	}
	return n, nil
}

// RunScheduled runs the hook scheduled of a module, for a time that its schedule has. The log also has why it fails.
func (g *Gateway) RunScheduled(ctx context.Context, key resource.Key, due time.Time) error {
	n, err := g.scheduledIn(key)
	if err != nil {
		return err
	}
	g.tasks.began()
	defer g.tasks.ended()
	s, names := n.scheduled[key.Name], Names{Namespace: key.Namespace, Module: key.Name}
	err = s.run(ctx, n.res, due)
	if err != nil {
		g.logFailure(zapcore.ErrorLevel, "a scheduled run failed", names, hook.Hooks[hook.Scheduled].Name, err)
	}
	return err
}

// run runs the hook, and waits for what it has left to be done.
func (s *scheduled) run(ctx context.Context, in *resource.Namespace, due time.Time) error {
	u, err := s.code.load(ctx)
	if err != nil {
		return fmt.Errorf("compile: %w", err)
	}
	vm, err := u.pool.Get(ctx)
	if err != nil {
		return err
	}
	defer u.pool.Put(vm)
	stats, began := &u.stats.hooks[hook.Scheduled], time.Now()
	info := hook.Info{Namespace: in, MaxBody: cmp.Or(u.limits.Body, js.DefaultBody)}
	finish, err := hook.RunScheduled(ctx, vm, info, s.modules[0].Schedule, due)
	if finish != nil {
		finish()
	}
	if unfinished := err == nil && finish != nil || js.KindOf(err) == js.Cancelled; unfinished && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	stats.Took.Observe(time.Since(began))
	if err != nil {
		stats.Failures.Add(1)
	}
	return err
}

// schedules compiles modules with a schedule as they will run, and says what is wrong with them.
func (c *checker) schedules(ctx context.Context, bad map[resource.Key]bool) (errs []error) {
	for _, m := range c.put {
		if m.Schedule == "" || bad[m.Key()] {
			continue
		}
		prog, err := c.gateway.engine.Compile(ctx, sources(withOthers(m, c.importable[m.Namespace])), c.gateway.options.Load().Limits)
		if err == nil && !prog.Has(hook.Scheduled) {
			err = resource.Invalid("schedule", m.Schedule, "requires the module to export a scheduled function")
			errs = append(errs, c.locate(m.Key(), err)...)
			continue
		}
		errs = append(errs, c.refusals(m.Key(), "payload", "", err)...)
	}
	return errs
}

// gatherImportable reads what modules with a schedule can import.
func (c *checker) gatherImportable(r *state.Reader) error {
	c.importable = map[string]map[string]*resource.Module{}
	for _, m := range c.put {
		if m.Schedule == "" || c.importable[m.Namespace] != nil {
			continue
		}
		all := map[string]*resource.Module{}
		for rec, err := range r.List("module", m.Namespace) {
			if err != nil {
				return err
			}
			obj, err := rec.Object()
			if err != nil {
				return err
			}
			all[rec.Key.Name] = obj.(*resource.Module)
		}
		c.importable[m.Namespace] = all
	}
	for _, m := range c.put {
		if all := c.importable[m.Namespace]; all != nil {
			all[m.Name] = m
		}
	}
	return nil
}
