package raftstorage

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// A member without a join list starts a new, empty cluster if it loses its data. Only its former peers can detect such
// a stray node, so they notify it, and it fails its probes.

const methodStray = "stray"

// strayValidity is how long a notice lasts. Peers repeat it every few seconds until they remove the lost member.
const strayValidity = 15 * time.Second

// notifyIfStrayCluster notifies the server that reported info, if it is an unknown server that runs its own cluster at
// the address of a member. Only voters do so: if they are all lost, a new cluster is intended.
func (ms *membership) notifyIfStrayCluster(ctx context.Context, info nodeInfo) {
	if info.Servers != 1 || ms.checkSameCluster(info) == nil || ms.isRemoved() {
		return // only a one-node cluster with another ID can be a stray
	}

	servers := ms.servers()
	_, isMember := findServer(servers, info.ID)
	_, selfIsVoter := findServer(votersOf(servers), string(ms.id()))
	if isMember || !selfIsVoter {
		return
	}
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return ms.lastKnownAddress(s) == info.Address }) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, ms.timing.queryTimeout)
	defer cancel()
	_ = ms.callPeer(ctx, info.Address, methodStray, ms.nodeInfo(), nil) // best effort
}

// serveStray records a former peer's notice that this node is a stray.
func (ms *membership) serveStray(_ context.Context, _ peer.Identity, in nodeInfo) (any, error) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.strayFrom = in.Address
	ms.strayAt = time.Now()
	return struct{}{}, nil
}

// strayClusterReason explains how this node can return to the cluster that has notified it, or returns "".
func (ms *membership) strayClusterReason() string {
	ms.mu.Lock()
	from := ms.strayFrom
	at := ms.strayAt
	ms.mu.Unlock()

	if time.Since(at) > strayValidity || len(ms.servers()) != 1 {
		return ""
	}
	return fmt.Sprintf(
		"this node has started a new cluster at the address of a member of an existing one: to rejoin that, "+
			"restart this node with join %s and an empty data_dir; otherwise remove the member there, or stop its nodes", from,
	)
}
