package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

// kekSource returns the source of the node's key-encryption keys. An in-memory store has an ephemeral key in addition
// to the configured ones.
func (n *Node) kekSource() keyring.Source {
	if n.dataLocation.Memory {
		ephemeral := keyring.NewKEK()
		return keyring.Source{Keys: func() []*keyring.KEK {
			return append(slices.Clip(n.settings.Load().KEKs), ephemeral)
		}}
	}
	return keyring.Source{
		Keys: func() []*keyring.KEK { return n.settings.Load().KEKs },
		File: filepath.Join(n.dataLocation.Dir, keyring.FileName),
	}
}

// Unlock makes secrets readable with the encryption keys of the newest configuration. A failure is only logged, because
// everything that needs no secret keeps working.
func (n *Node) Unlock(ctx context.Context) {
	n.onDataKeysUnlocked(n.Keys.Unlock(ctx))
}

// onDataKeysUnlocked handles the result of decrypting the data keys, which encrypt secrets. It logs the result, and
// retries the domain certificates whose private keys were unreadable. It is called whenever the data keys or the
// configuration change.
func (n *Node) onDataKeysUnlocked(reencryptedKeys int, err error) {
	logger := n.logger()
	n.Certs.Retry()
	switch {
	case errors.Is(err, keyring.ErrRewrapPostponed):
		logger.Warn("the key rotation is waiting for other nodes; keep the previous key", zap.Error(err))
	case err != nil:
		logger.Error(
			"failed to decrypt secrets, or to re-encrypt their data keys with the first encryption_key", zap.Error(err),
		)
	case reencryptedKeys > 0:
		logger.Info(
			"secrets are encrypted with the first encryption_key now; older ones are not needed any more, except to restore earlier backups",
		)
	}
}
