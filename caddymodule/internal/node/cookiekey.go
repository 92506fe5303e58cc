package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// cachedCookieKey is the key for session cookies in one state of the store. A restore can replace the key.
type cachedCookieKey struct {
	db    *state.DB
	index uint64
	key   string
}

// CookieKey returns the key for session cookies, which is the same on all nodes of a cluster.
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

	key, err := n.Keys.Derive(ctx, "session cookies")
	if err != nil {
		return "", err
	}
	n.cookieKey.Store(&cachedCookieKey{db: db, index: index, key: string(key)})
	return string(key), nil
}
