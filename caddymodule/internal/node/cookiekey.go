package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// cookieKeyLevel is the feature level from which nodes use [Node.CookieKey].
const cookieKeyLevel = 22

// cachedCookieKey is the key for session cookies in one state of the store. A restore can replace the key.
type cachedCookieKey struct {
	db    *state.DB
	index uint64
	key   string
}

// CookieKey is the node's [cookiekey.Source]. The nodes of a cluster begin to use the key with the log entry that
// raises its feature level, so that each can read the cookies of the others throughout a rolling upgrade.
func (n *Node) CookieKey(ctx context.Context) (string, error) {
	db := n.Store.DB()
	if cached := n.cookieKey.Load(); cached != nil && cached.db == db && cached.index == db.AppliedIndex() {
		return cached.key, nil
	}

	if _, err := n.openedAndCaughtUp(ctx); err != nil {
		return "", err
	}
	db = n.Store.DB()
	index := db.AppliedIndex()

	supported, err := n.Store.AllSupport(cookieKeyLevel)
	if err != nil {
		return "", err
	}
	if !supported {
		return "", cookiekey.ErrPreviousRelease
	}

	key, err := n.Keys.Derive(ctx, "session cookies")
	if err != nil {
		return "", err
	}
	n.cookieKey.Store(&cachedCookieKey{db: db, index: index, key: string(key)})
	return string(key), nil
}
