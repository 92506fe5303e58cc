package gateway

import (
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// notifyStorageCache tells the cache behind the module dgate/storage about the canaries (changes under test on a share
// of the requests) that were promoted, and the changes that were reverted or rolled back, since the last call.
func (b *builder) notifyStorageCache(r *state.Reader) {
	cache := b.gateway.Cache
	lastSeen := b.lastTransaction
	b.lastTransaction = r.LastTransaction()
	if cache == nil || b.lastTransaction == lastSeen {
		return
	}

	tableIndex := r.Index()
	// The history is read back to the last transaction seen.
	for tx, err := range r.History(0) { // 0: from the newest
		switch {
		case err != nil: // only logged, so that it blocks no change
			b.gateway.options.Load().Logger.Error("dgate/storage may keep outdated values", zap.Error(err))
		case tx.Index <= lastSeen:
			return
		case tx.Canary.Action == candidate.Promoted:
			cache.Promote(tx.Canary.ID, changedBy(tx))
		case tx.Reverts != 0 || tx.Rollback:
			cache.DropUndoneValues(changedBy(tx), tableIndex)
		}
	}
}

func changedBy(t *state.Transaction) map[resource.Key]bool {
	keys := map[resource.Key]bool{}
	for _, rev := range t.Changes {
		keys[rev.Key] = true
	}
	return keys
}

// announceCanaries tells the cache of dgate/storage which canaries are running, because it keeps the values of each
// apart.
func (b *builder) announceCanaries(running map[string]*Candidate) {
	if b.gateway.Cache == nil {
		return
	}

	ids := map[string]string{}
	for namespace, c := range running {
		if c.Record.Mode == candidate.Canary {
			ids[namespace] = c.Record.ID
		}
	}
	b.gateway.Cache.SetCanaries(ids)
}
