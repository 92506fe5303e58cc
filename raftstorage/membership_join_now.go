package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// joinNowThrough implements [Node.Join]. It resolves the join entries, asks the clusters that it finds there to admit
// this node until one does, and waits until the node is a member. If no cluster admits it, the attempts continue in the
// background.
func (ms *membership) joinNowThrough(ctx context.Context, entries []string) error {
	addresses, resolveErr := resolveJoin(ctx, ms.resolver, entries)
	infos, errs := ms.queryAll(ctx, addresses)

	problems := []error{resolveErr}
	ownCluster := ms.db.ClusterID()
	for i, info := range infos {
		if problem := ms.checkJoinTarget(addresses[i], info, errs[i]); problem != nil {
			problems = append(problems, problem)
			continue
		}
		if info.Cluster == ownCluster && !ms.isRemoved() {
			return resource.Errorf(resource.Conflict, "this node is in cluster %s already", ownCluster)
		}

		// The server is a member of a cluster that this node can ask to join. A cluster of this node's own must be
		// dropped first, which fails if this node has data or peers.
		if info.Cluster != ownCluster && ownCluster != "" {
			if err := ms.dropOwnCluster(info); err != nil {
				return err
			}
		}
		if err := ms.requestJoin(ctx, info); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", addresses[i], err))
			continue
		}
		return ms.waitUntilMember(ctx)
	}

	// No server has admitted this node. Keep trying in the background.
	ms.mu.Lock()
	ms.joinAddresses = entries
	ms.mu.Unlock()
	wake(ms.wakeMaintenance)
	return &resource.Error{
		Code: resource.NoLeader, Message: errorOnOneLine(errors.Join(problems...)), Err: errors.Join(problems...),
	}
}

// checkJoinTarget returns an error unless the server at address is another node that is a member of a cluster. info and
// queryErr are the results of querying it.
func (ms *membership) checkJoinTarget(address string, info nodeInfo, queryErr error) error {
	switch {
	case queryErr != nil:
		return fmt.Errorf("%s: %w", address, queryErr)
	case info.ID == string(ms.id()):
		return fmt.Errorf("%s: that is this node", address)
	case info.Cluster == "" || !info.Member:
		return fmt.Errorf("%s: it has no cluster either", address)
	}
	return nil
}

// waitUntilMember waits up to 10 s until the leader has made this server part of its cluster. It then clears
// ms.removed.
func (ms *membership) waitUntilMember(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(
		ctx, 10*time.Second, errors.New("the cluster admitted this node, but has not sent any data yet"),
	)
	defer cancel()

	err := pollUntil(ctx, func() bool {
		_, isMember := findServer(ms.servers(), string(ms.id()))
		return isMember && ms.db.ClusterID() != ""
	})
	if err != nil {
		return &resource.Error{Code: resource.NoLeader, Message: err.Error(), Err: err}
	}

	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.removed = false
	return nil
}
