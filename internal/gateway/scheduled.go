package gateway

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// scheduled is a module that runs on a schedule. It can import all other modules of its namespace.
type scheduled struct {
	code    *script.Bundle
	modules []*resource.Module // the scheduled module, followed by the others
}

// scheduledOf prepares those modules of a namespace that have a schedule. prev is the previous version of the
// namespace, whose entries are reused if their modules are unchanged.
func scheduledOf(objs *namespaceObjects, prev *Namespace, bundles script.Bundles) map[string]*scheduled {
	all := map[string]*scheduled{}
	for name, m := range objs.modules {
		if m.Schedule == "" {
			continue
		}

		modules := script.WithOtherModules(m, objs.modules)
		if prev.scheduled[name] != nil && slices.Equal(prev.scheduled[name].modules, modules) {
			all[name] = prev.scheduled[name]
			continue
		}
		all[name] = &scheduled{code: bundles.Get(modules), modules: modules}
	}
	return all
}

// ScheduledModules returns the modules with a schedule, sorted by namespace and name, and a channel that is closed when
// they may have changed.
func (g *Gateway) ScheduledModules() ([]*resource.Module, <-chan struct{}) {
	g.liveProgress.mu.Lock()
	changed := g.liveProgress.changed
	g.liveProgress.mu.Unlock()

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

// CheckHasSchedule returns an error unless the module exists and has a schedule.
func (g *Gateway) CheckHasSchedule(key resource.Key) error {
	_, err := g.namespaceOfScheduled(key)
	return err
}

// namespaceOfScheduled returns the namespace of a module with a schedule.
func (g *Gateway) namespaceOfScheduled(key resource.Key) (*Namespace, error) {
	n := g.namespaces()[key.Namespace]
	if n == nil || n.scheduled[key.Name] == nil {
		return nil, resource.Errorf(
			resource.NotFound, "module %s has no schedule in namespace %s", key.Name, key.Namespace,
		)
	}
	return n, nil
}

// RunScheduled calls the hook "scheduled" of a module, for the run that is due at the given time. A failure is also
// logged. dropped describes the timers that the run could not wait for, or is "".
func (g *Gateway) RunScheduled(ctx context.Context, key resource.Key, due time.Time) (dropped string, _ error) {
	if t := g.Table(); t != nil {
		ctx = storage.Caller{Table: t.Index, Scheduled: true}.AddToContext(ctx)
	}

	n, err := g.namespaceOfScheduled(key)
	if err != nil {
		return "", err
	}
	s := n.scheduled[key.Name]
	return s.code.RunScheduled(ctx, n.Resource, s.modules[0].Schedule, due)
}
