package moduledata

import (
	"context"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// secretChanges counts changes of secrets. Its readers poll the store's feed themselves: a goroutine that followed the
// feed could still be behind when a write has been acknowledged.
type secretChanges struct {
	mu         sync.Mutex
	feed       *state.Subscription
	generation uint64
}

// SecretGeneration implements [secret.Source]. It returns a number that grows when any secret may have changed.
func (d *Data) SecretGeneration(ctx context.Context) (uint64, error) {
	db, err := d.consumers.openDB(ctx, d)
	if err != nil {
		return 0, err
	}

	tracker := &d.secrets
	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	if tracker.feed == nil {
		tracker.feed = db.Subscribe(db.AppliedIndex())
		tracker.generation = 1
	}

	changes, resync, err := tracker.feed.Poll()
	if err != nil {
		return 0, err
	}
	if resync || slices.ContainsFunc(changes, changesSecret) { // resync: changes were missed
		tracker.generation++
	}
	return tracker.generation, nil
}

func changesSecret(c state.Change) bool {
	return slices.ContainsFunc(c.Keys, func(key resource.Key) bool { return key.Kind == "secret" })
}
