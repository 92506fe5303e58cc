package adminext

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// seenTransaction is a transaction with those of its changes that whoever asks may see, nil without any.
func (c *call) seenTransaction(t *state.Transaction) *state.Transaction {
	if t == nil || len(t.Changes) == 0 && c.rights.everywhere() { // the restore of a backup
		return t
	}
	seen := *t
	if !c.rights.seesCandidate(t.Canary.Namespace) {
		seen.Canary = state.CanaryEvent{}
	}
	seen.Changes = nil
	for _, rev := range t.Changes {
		if c.rights.see(rev.Key) == nil {
			seen.Changes = append(seen.Changes, rev)
		}
	}
	if len(seen.Changes) == 0 && seen.Canary.ID == "" {
		return nil
	}
	return &seen
}

// wholeTransaction refuses a transaction that has changes which whoever asks may not see. One without any that
// they may see is as one that does not exist.
func (c *call) wholeTransaction(index uint64) error {
	return c.db.View(func(r *state.Reader) error {
		t, err := r.Transaction(index)
		if err != nil || t == nil {
			return err
		}
		switch seen := c.seenTransaction(t); {
		case seen == nil:
			return resource.Errorf(resource.NotFound, "the history has no transaction %d", index)
		case len(seen.Changes) < len(t.Changes):
			return forbidden("transaction %d includes changes that %s is not allowed to undo", index, c.rights.Author)
		}
		return nil
	})
}
