package certstore

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// storeAcrossRestores writes a value, and starts over if a backup is restored meanwhile. A restore replaces the data
// keys, so a value that was encrypted before it could never be read after it.
func (s *Storage) storeAcrossRestores(ctx context.Context, name string, value []byte) error {
	db := s.node.DB()
	if db == nil {
		return errNotOpen()
	}

	for {
		lastRestore, _, err := db.LastRestore()
		if err != nil {
			return err
		}

		err = s.store(ctx, name, value, lastRestore)
		if err == nil || !wasRestoredAfter(db, lastRestore) {
			return err
		}
	}
}

func wasRestoredAfter(db *state.DB, earlier state.Restored) bool {
	last, _, err := db.LastRestore()
	return err == nil && last.Version != earlier.Version
}
