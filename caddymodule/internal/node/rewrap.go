package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

// rewrapTimeout bounds the wait for peers, which may have to derive keys from passphrases.
const rewrapTimeout = 5 * time.Second

// approveRewrap returns an error if r would make secrets unreadable on a peer, because the peer lacks the new key. A
// rewrap encrypts the data keys of secrets with a new encryption key. Peers that do not respond are ignored, so that a
// lost node cannot block a rotation.
func (n *Node) approveRewrap(ctx context.Context, r keyring.Rewrap) error {
	peers := n.Store.Others()
	if len(peers) == 0 {
		return nil
	}
	// Wait until this node has caught up with the cluster. A node that has just started may not reach its peers yet.
	if err := n.Store.Barrier(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, rewrapTimeout)
	defer cancel()

	errs := make([]error, len(peers))
	var wg sync.WaitGroup
	for i, id := range peers {
		wg.Go(func() {
			var wouldBeLockedOut bool
			err := n.Store.Ask(ctx, id, rewrapSubject, r, &wouldBeLockedOut) // the peer runs serveRewrap
			if err == nil && wouldBeLockedOut {
				errs[i] = fmt.Errorf("%w: %s lacks it", keyring.ErrRewrapPostponed, n.Store.NameOf(id))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// serveRewrap tells a peer whether its rewrap would make secrets unreadable on this node.
func (n *Node) serveRewrap(_ context.Context, message []byte) (any, error) {
	var r keyring.Rewrap
	if err := json.Unmarshal(message, &r); err != nil {
		return nil, fmt.Errorf("rewrap query: %w", err)
	}
	return n.Keys.LockedOutBy(r)
}
