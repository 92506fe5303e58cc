package script

import (
	"iter"
	"sync"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
)

// HookStats counts the calls of one hook of one module.
type HookStats struct {
	// CallDurations is how long calls took, waiting included.
	CallDurations telemetry.Durations
	// Failures counts the calls that have failed, except those whose client had left.
	Failures atomic.Uint64
}

// moduleStats has the stats of each hook, in the order of [hook.Hooks].
type moduleStats struct {
	hooks [len(hook.Hooks)]HookStats
	users int // the calls of use, minus those of drop
}

// statsRegistry has the stats of the entry modules of routes and sites. A route and a site may have modules of the same
// name, which then share their stats.
type statsRegistry struct {
	mu     sync.Mutex
	byName map[telemetry.Names]*moduleStats
}

// use returns the counters of a module, and adds a user.
func (m *statsRegistry) use(name telemetry.Names) *moduleStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.byName[name]
	if s == nil {
		s = new(moduleStats)
		m.byName[name] = s
	}
	s.users++
	return s
}

// drop removes a user, and forgets the counters after the last one.
func (m *statsRegistry) drop(name telemetry.Names) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.byName[name]
	s.users--
	if s.users == 0 {
		delete(m.byName, name)
	}
}

// HookName names a hook of a module.
type HookName struct{ Namespace, Module, Hook string }

// Hooks yields the counters of each hook of each entry module.
func (rt *Runtime) Hooks() iter.Seq2[HookName, *HookStats] {
	return func(yield func(HookName, *HookStats) bool) {
		rt.modules.mu.Lock()
		defer rt.modules.mu.Unlock()
		for name, s := range rt.modules.byName {
			for i := range s.hooks {
				hookName := HookName{Namespace: name.Namespace, Module: name.Module, Hook: hook.Hooks[i].Name}
				if !yield(hookName, &s.hooks[i]) {
					return
				}
			}
		}
	}
}
