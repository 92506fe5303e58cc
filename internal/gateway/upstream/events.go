package upstream

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// reportHealth records that an upstream has become unhealthy or has recovered. The caller holds h.mu.
func (ps *Pools) reportHealth(h *tracker) {
	if ps.Traffic == nil || h.key.canary != "" { // a canary has its own report
		return
	}
	var err error
	if problem, _ := h.problem(); problem != "" {
		err = errors.New(problem)
	}
	subject := event.Subject{Namespace: h.key.namespace, Task: "upstream", Name: h.key.address + " of " + h.key.service}
	ps.Traffic.Events.Set(subject, err, func() bool {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		return ps.health[h.key] == h
	})
}

// reportLookup records the latest result of a lookup in each namespace that uses it.
func (ps *Pools) reportLookup(l *lookup, before *lookupResult) {
	now := l.result.Load()
	moved := len(before.endpoints) > 0 && !slices.Equal(now.endpoints, before.endpoints)
	notable := moved || now.err != nil || before.err != nil
	if ps.Traffic == nil || !notable {
		return
	}
	for namespace := range ps.namespacesOf(l) {
		subject := event.Subject{Namespace: namespace, Task: "discovery", Name: l.key.host}
		ps.Traffic.Events.Set(subject, now.err, func() bool { return ps.namespacesOf(l)[namespace] })
		if moved {
			ps.Traffic.Events.Add(time.Now(), event.Changed, subject, fmt.Sprintf(
				"new addresses (%d before, %d now)", len(before.endpoints), len(now.endpoints),
			))
		}
	}
}

func (ps *Pools) namespacesOf(l *lookup) map[string]bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	namespaces := map[string]bool{}
	for _, s := range ps.services {
		if slices.Contains(s.pool.Load().lookups, l) {
			namespaces[s.Resource.Namespace] = true
		}
	}
	return namespaces
}
