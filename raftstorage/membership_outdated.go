package raftstorage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/version"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// A server is outdated if its release is older than the previous one. It would halt at the first command of this
// release, so the two must not run in one cluster.

// upgradeAllAtOnce is the remedy for a cluster with outdated servers.
const upgradeAllAtOnce = "a rolling upgrade works only from " + version.Release +
	": stop all nodes, upgrade them, and start them again"

// outdatedProblem is the [Member.Problem] of an outdated server that has returned to an upgraded cluster.
const outdatedProblem = "it runs a release before " + version.Release + ", and cannot apply changes: upgrade it"

// isOutdated reports whether the server that has sent this status is outdated.
func (info nodeInfo) isOutdated() bool { return info.Level < state.BaseLevel }

// outdatedError tells the operator what to do about an outdated server that is running.
func outdatedError(info nodeInfo) error {
	return fmt.Errorf(
		"member %s at %s runs version %s, and %s",
		cmp.Or(info.Name, info.ID), info.Address, cmp.Or(info.Version, "unknown"), upgradeAllAtOnce,
	)
}

// checkNoOutdatedMembers returns an error if an outdated member of this node's cluster is running. It is called before
// raft starts, so that the cluster goes on undisturbed, and this node's old release can start again on its data.
//
// Once the cluster has reached the base level, it asks no member. An outdated one that returns then halts by itself,
// and must not keep the others from restarting.
func (s *store) checkNoOutdatedMembers(ctx context.Context, c *Cluster, port *peer.Port) error {
	stored, err := s.db.ClusterLevel()
	if err != nil || stored >= state.BaseLevel || c == nil {
		return err
	}
	records, _, err := s.membership.readMemberRecords()
	delete(records, string(s.id()))
	if err != nil || len(records) == 0 {
		return err
	}

	// The join list finds the members that have moved while this node was down.
	addresses, _ := resolveJoin(ctx, s.membership.resolver, c.Join) // partial results are enough
	for _, record := range records {
		addresses = append(addresses, record.Address)
	}
	slices.Sort(addresses)

	for _, info := range s.greetAll(ctx, port, slices.Compact(addresses)) {
		if _, isMember := records[info.ID]; isMember && info.isOutdated() {
			return fmt.Errorf("%w; until then, the old version can run on this node's data", outdatedError(info))
		}
	}
	return nil
}

// greetAll returns the status of the server at each address, or the zero value if none responds there. Unlike
// [membership.queryAll], it works before raft has started.
func (s *store) greetAll(ctx context.Context, port *peer.Port, addresses []string) []nodeInfo {
	ctx, cancel := context.WithTimeout(ctx, s.membership.timing.queryTimeout)
	defer cancel()

	client := &rpc{data: &s.data, port: func() *peer.Port { return port }}
	infos := make([]nodeInfo, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			_ = client.callPeer(ctx, address, "hello", nil, &infos[i]) // a member that is down does no harm
		})
	}
	wg.Wait()
	return infos
}
