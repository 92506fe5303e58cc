package check

import (
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// canaryWarnings reports the openings (requests that lose a guard) that a running canary has only in combination with
// c.changes. A canary is another change, which is served to a share of the traffic. It serves that combination at once,
// and may be promoted without a further review.
func (c *checker) canaryWarnings() {
	var changed map[resource.Key]bool // the keys of c.changes; built on first use
	for _, cand := range c.table.Candidates() {
		if !cand.GetsRequests() || cand.Record.Mode != candidate.Canary {
			continue
		}

		if changed == nil {
			changed = make(map[resource.Key]bool, len(c.changes))
			for _, ch := range c.changes {
				changed[ch.TargetKey()] = true
			}
		}

		isChanged := func(ch change.Change) bool { return changed[ch.TargetKey()] }
		canaryChanges, err := change.ChangesOf(cand.Record)
		if err != nil || slices.ContainsFunc(canaryChanges, isChanged) {
			continue // the changes promote the canary, or make it outdated
		}
		c.warnOfCombinedOpenings(canaryChanges, cand.Record.Namespace)
	}
}

// warnOfCombinedOpenings warns about the openings that a canary's changes cause after c.changes, but not before.
// namespace is the one that the canary covers, or "" for all.
func (c *checker) warnOfCombinedOpenings(canaryChanges []change.Change, namespace string) {
	// A draft is a namespace as the changes leave it. Put those that the canary covers into a copy of the table.
	tableAfter := &gateway.Table{Namespaces: maps.Clone(c.table.Namespaces)}
	var affectedNamespaces []string
	for _, draft := range c.exposure.changedDrafts() {
		if name := draft.namespaceAfter.Name; namespace == "" || namespace == name {
			tableAfter.Namespaces[name] = draft.asNamespace()
			affectedNamespaces = append(affectedNamespaces, name)
		}
	}

	warningsOfCanaryAlone := openingWarningsOf(canaryChanges, c.table, affectedNamespaces)
	for _, warning := range openingWarningsOf(canaryChanges, tableAfter, affectedNamespaces) {
		if !slices.Contains(warningsOfCanaryAlone, warning) {
			warning.Message = "in the running canary, " + warning.Message
			c.warn(warning)
		}
	}
}

// openingWarningsOf describes the openings that changes cause in some namespaces of a table. It assumes that each
// module can stop requests.
func openingWarningsOf(changes []change.Change, table *gateway.Table, namespaces []string) lint.Findings {
	e := uncompiledExposure(changes, table)
	for _, name := range namespaces {
		if d := e.draftsByName[name]; d != nil && d.namespaceAfter != nil {
			e.findOpeningsIn(d)
		}
	}
	return e.openingWarnings()
}

// uncompiledExposure returns an exposure, the analysis of which requests lose a guard, with drafts of the changes. It
// does not compile their modules.
func uncompiledExposure(changes []change.Change, table *gateway.Table) *exposure {
	unknown := func(*router.Route, string) *js.Program { return nil }
	e := newExposure(table, programs{before: unknown, after: unknown})

	routes := map[resource.Key]*resource.Route{}
	for _, ch := range changes {
		if key := ch.TargetKey(); key.Kind == "route" {
			routes[key], _ = ch.Object.(*resource.Route)
		}
	}
	e.addChanges(changes, routes)
	return e
}
