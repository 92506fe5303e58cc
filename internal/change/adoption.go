package change

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// adoptionWarnings warns if a project's files take over a stored consumer and change its plan or tags, while the
// consumer has an API key that the files do not list. If customers choose their own consumer names, that key may belong
// to a stranger, who would get the new plan or tags.
func (a *attempt) adoptionWarnings(ctx context.Context) (warnings lint.Findings, _ error) {
	if !a.problems.isEmpty() || !state.OriginOf(ctx).IsFromResourceFiles() {
		return nil, nil
	}

	listedAPIKeys := map[resource.Key]bool{}
	for _, c := range a.changes {
		if c.TargetKey().Kind == "key" {
			listedAPIKeys[c.TargetKey()] = true
		}
	}

	for _, c := range a.changes {
		incoming, isConsumer := c.Object.(*resource.Consumer)
		if !isConsumer || incoming.Project == "" {
			continue
		}

		stored, _, err := state.Load[*resource.Consumer](a.db, incoming.Key())
		if err != nil {
			return nil, err
		}
		// Only a stored consumer that belongs to no project is taken over.
		if stored == nil || stored.Project != "" || sameAccess(stored, incoming) {
			continue
		}

		apiKey, found, err := firstUnlistedKey(a.db, incoming.Key(), listedAPIKeys)
		if err != nil {
			return nil, err
		}
		if found {
			warnings = append(warnings, lint.AdoptedConsumer.At(incoming.Key(), "",
				"the files take over %s and change its plan or tags, also for key %s, which they do not list: "+
					"if that is a customer's, give your consumer another name",
				incoming.Key(), apiKey.Name))
		}
	}
	return warnings.LimitPerRule(), nil
}

// sameAccess reports whether policies treat two consumers alike.
func sameAccess(a, b *resource.Consumer) bool {
	sameTags := slices.Equal(slices.Sorted(slices.Values(a.Tags)), slices.Sorted(slices.Values(b.Tags)))
	return a.Plan == b.Plan && sameTags
}

// firstUnlistedKey returns the first key of a consumer that is not listed.
func firstUnlistedKey(
	db *state.DB, consumer resource.Key, listed map[resource.Key]bool,
) (key resource.Key, found bool, _ error) {
	err := db.View(func(r *state.Reader) error {
		for referrer, err := range r.Referrers(consumer) {
			if err != nil {
				return err
			}
			if referrer.Kind == "key" && !listed[referrer] {
				key = referrer
				found = true
				return nil
			}
		}
		return nil
	})
	return key, found, err
}
