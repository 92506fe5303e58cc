package keyring

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Derive returns a key for a purpose other than encrypting stored values. It comes from the oldest data key that can be
// decrypted, so all nodes have the same, and it outlasts restarts, backups, new data keys and new KEKs.
//
// Derive reads only local state, unless it has to create the first data key.
func (k *Keyring) Derive(ctx context.Context, purpose string) ([]byte, error) {
	db, err := k.db()
	if err != nil {
		return nil, err
	}

	dk, err := k.oldestDataKey(ctx, db)
	if err != nil {
		return nil, fmt.Errorf("derive the key for %s: %w", purpose, err)
	}
	return hkdf.Key(sha256.New, dk.key, nil, "dgate derived key\x00"+purpose, keySize)
}

// oldestDataKey returns the first data key that this node can decrypt. It creates one if there is none.
func (k *Keyring) oldestDataKey(ctx context.Context, db *state.DB) (*dataKey, error) {
	records, err := listDataKeys(db)
	if err != nil {
		return nil, err
	}
	for _, rec := range records {
		if dk, err := k.decryptCached(db, rec); err == nil { // the KEK of an unused one may be lost
			return dk, nil
		}
	}

	_, dk, err := k.currentDataKey(ctx, db)
	return dk, err
}
