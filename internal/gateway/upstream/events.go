package upstream

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// reportHealth records that an upstream has become unhealthy or has recovered. The caller holds tr.mu.
func (ps *Pools) reportHealth(tr *tracker) {
	if ps.Traffic == nil || tr.key.canary != "" { // the health of a canary's upstreams is in its own report
		return
	}

	var err error
	if problem, _ := tr.problem(); problem != "" {
		err = errors.New(problem)
	}

	subject := event.Subject{
		Namespace: tr.key.namespace,
		Task:      "upstream",
		Name:      tr.key.address + " of " + tr.key.service,
	}
	stillExists := func() bool {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		return ps.health[tr.key] == tr
	}
	ps.Traffic.Events.RecordResult(subject, err, stillExists)
}

// recordLookupEvents records a DNS lookup's failure, recovery or new addresses in each namespace that uses it. before
// is the lookup's previous result.
func (ps *Pools) recordLookupEvents(l *lookup, before *lookupResult) {
	latest := l.result.Load()
	changed := len(before.endpoints) > 0 && !sameEndpoints(latest.endpoints, before.endpoints)
	worthRecording := changed || latest.err != nil || before.err != nil
	if ps.Traffic == nil || !worthRecording {
		return
	}

	for namespace := range ps.namespacesOf(l) {
		subject := event.Subject{Namespace: namespace, Task: "discovery", Name: l.key.host}
		ps.Traffic.Events.RecordResult(subject, latest.err, func() bool { return ps.namespacesOf(l)[namespace] })
		if changed {
			ps.Traffic.Events.Add(
				time.Now(), event.Changed, subject, describeAddressChange(before.addresses(), latest.addresses()),
			)
		}
	}
}

// namespacesOf returns the set of namespaces whose services use a lookup.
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

// reportInstances records an event when an instance list that had addresses changes, because the history does not show
// these changes. list holds the namespace and the name.
func (ps *Pools) reportInstances(list [2]string, before, now []string) {
	if ps.Traffic != nil && len(before) > 0 && !slices.Equal(before, now) {
		subject := event.Subject{Namespace: list[0], Task: "instances", Name: list[1]}
		ps.Traffic.Events.Add(time.Now(), event.Changed, subject, describeAddressChange(before, now))
	}
}

func (r *lookupResult) addresses() (all []string) {
	for _, e := range r.endpoints {
		all = append(all, e.address.String())
	}
	return all
}

func describeAddressChange(before, now []string) string {
	return fmt.Sprintf("new addresses (%d before, %d now)", len(before), len(now)) +
		listMissing("; added ", now, before) + listMissing("; removed ", before, now)
}

// listMissing returns a label and the first few addresses that others lacks, or "" if it has them all.
func listMissing(label string, addresses, others []string) string {
	const maxListed = 4
	others = slices.Sorted(slices.Values(others))
	missing := slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		_, found := slices.BinarySearch(others, address)
		return found
	})

	if len(missing) == 0 {
		return ""
	}
	if len(missing) > maxListed {
		missing = append(missing[:maxListed], "…")
	}
	return label + strings.Join(missing, ", ")
}
