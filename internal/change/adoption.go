package change

import (
	"context"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// takeover is a change by which files give a stored consumer of no project another plan or other tags, while it has an
// API key that the files do not list.
type takeover struct {
	stored, incoming *resource.Consumer
	unlistedKey      string
	origin           consumerOrigin
}

// consumerOrigin is what the history knows about where a consumer comes from.
type consumerOrigin int

const (
	unknownOrigin consumerOrigin = iota // the history does not reach back far enough
	createdByHand                       // with a command or through the API, and no files have changed it since
	writtenByFiles
)

// adoptionDefects refuses files that would give their plan or tags to someone else's consumer. If customers choose
// their own consumer names, its keys may belong to a stranger.
func (a *attempt) adoptionDefects(ctx context.Context) (defects lint.Findings, _ error) {
	if !a.problems.isEmpty() || !state.OriginOf(ctx).IsFromResourceFiles() {
		return nil, nil
	}

	takeovers, err := a.findTakeovers()
	if err != nil || len(takeovers) == 0 {
		return nil, err
	}
	if err := a.db.View(func(r *state.Reader) error { return fillOrigins(r, takeovers) }); err != nil {
		return nil, err
	}

	for _, c := range a.changes {
		if t := takeovers[c.TargetKey()]; t != nil && t.mayAffectStranger() {
			defects = append(defects, lint.Defect.At(c.TargetKey(), "name",
				"the files take over %s and change its plan or tags, also for key %s, which they do not list: "+
					"if that is a customer's, give your consumer another name; if it is yours, first apply it "+
					"unchanged from files with a project line, or change it with consumer set",
				c.TargetKey(), t.unlistedKey))
		}
	}
	return defects, nil
}

// mayAffectStranger reports whether the consumer may be someone else's than that of the files.
func (t *takeover) mayAffectStranger() bool {
	// Files without a project leave no mark on their consumers. If the history has forgotten one, they can still change
	// its plan.
	if t.origin == unknownOrigin && t.incoming.Project == "" {
		isNew := func(tag string) bool { return !slices.Contains(t.stored.Tags, tag) }
		return slices.ContainsFunc(t.incoming.Tags, isNew)
	}
	return t.origin != writtenByFiles
}

// findTakeovers returns the takeovers among the changes by consumer, still without their origins.
func (a *attempt) findTakeovers() (map[resource.Key]*takeover, error) {
	listedAPIKeys := map[resource.Key]bool{}
	for _, c := range a.changes {
		if c.TargetKey().Kind == "key" {
			listedAPIKeys[c.TargetKey()] = true
		}
	}

	takeovers := map[resource.Key]*takeover{}
	for _, c := range a.changes {
		incoming, isConsumer := c.Object.(*resource.Consumer)
		if !isConsumer {
			continue
		}

		stored, _, err := state.Load[*resource.Consumer](a.db, incoming.Key())
		if err != nil {
			return nil, err
		}
		if stored == nil || stored.Project != "" || sameAccess(stored, incoming) {
			continue
		}

		// The files that a node loads leave a record of what they have listed, which outlasts the history.
		var fileListing listing
		if _, err := readJSON(a.db, listingKey(incoming.Key()), &fileListing); err != nil {
			return nil, err
		}
		if fileListing.latest().Digest != "" {
			continue
		}

		apiKey, found, err := firstUnlistedKey(a.db, incoming.Key(), listedAPIKeys)
		if err != nil {
			return nil, err
		}
		if found {
			takeovers[incoming.Key()] = &takeover{stored: stored, incoming: incoming, unlistedKey: apiKey.Name}
		}
	}
	return takeovers, nil
}

// fillOrigins sets the origins of the takeovers. It reads the history from the newest transaction back to each
// consumer's creation at most, because an earlier consumer with that name may have been someone else's.
func fillOrigins(r *state.Reader, takeovers map[resource.Key]*takeover) error {
	unknown := len(takeovers)
	for tx, err := range r.History(0) { // 0 starts at the latest transaction
		if err != nil || unknown == 0 {
			return err
		}

		txIsDeployment := sync.OnceValues(func() (bool, error) { return r.IsDeployment(tx) })
		for _, revision := range tx.Changes {
			t := takeovers[revision.Key]
			if t == nil || t.origin != unknownOrigin {
				continue
			}

			switch deployed, err := txIsDeployment(); {
			case err != nil:
				return err
			case deployed || tx.IsFromAnyFile():
				t.origin = writtenByFiles
				unknown--
			case !revision.Before.Exists():
				t.origin = createdByHand
				unknown--
			}
		}
	}
	return nil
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
