package raftstorage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// otherClusterError reports that a member now has a different cluster ID. That happens after [Node.Recover] runs on
// either the member or this node.
type otherClusterError struct {
	server, theirClusterID, ourClusterID string
}

// Error implements error.
func (e *otherClusterError) Error() string {
	return fmt.Sprintf(
		"server %s is in cluster %s now, and this node in cluster %s: one of the two was recovered without the other",
		e.server, e.theirClusterID, e.ourClusterID,
	)
}

// checkSameCluster returns an error if the server that reported info is in another cluster.
func (ms *membership) checkSameCluster(info nodeInfo) error {
	ours := ms.db.ClusterID()
	if info.Cluster == "" || ours == "" || info.Cluster == ours {
		return nil
	}
	return &otherClusterError{server: info.ID, theirClusterID: info.Cluster, ourClusterID: ours}
}

// recordPeerCluster records which cluster the server that reported info is in. It logs once if a member of our cluster
// has moved to another cluster.
func (ms *membership) recordPeerCluster(info nodeInfo) {
	err := ms.checkSameCluster(info)
	previous := ""
	otherCluster := ""
	if err != nil {
		otherCluster = info.Cluster
	}

	ms.contacts.edit(info.ID, func(c *contact) {
		previous = c.otherCluster
		c.otherCluster = otherCluster
	})
	if _, member := findServer(ms.servers(), info.ID); member && err != nil && previous != otherCluster {
		ms.log().Warn("a member of this cluster is in another one", zap.String("address", info.Address), zap.Error(err))
	}
}

// joinListIncludes reports whether address is in the join list. A cluster that has restored this cluster's backup is
// treated as its replacement only then, because the restore could also be a drill.
func (ms *membership) joinListIncludes(ctx context.Context, address string) bool {
	c := ms.clusterConfig()
	if c == nil {
		return false
	}
	listed, _ := resolveJoin(ctx, ms.resolver, c.Join) // partial results are enough
	return slices.Contains(listed, address)
}

// moveEdgeToRecoveredCluster moves this node, if it is an edge (a permanent non-voter), to the cluster in info, which
// was recovered or restored from its own. It stays if its own cluster can still have a leader. Other servers wait for
// an operator, who may want to recover from their logs instead.
func (ms *membership) moveEdgeToRecoveredCluster(ctx context.Context, info nodeInfo) {
	c := ms.clusterConfig()
	servers := ms.servers()
	self, member := findServer(servers, string(ms.id()))
	edge := c != nil && c.Edge && self.Suffrage != raft.Voter
	removed := !member || ms.isRemoved()
	if !edge || removed || info.LeaderAddress == "" {
		return
	}

	if ms.checkNoLeader(ctx, servers) == nil { // the old cluster cannot elect a leader anymore
		ms.startRepair("its cluster was recovered as cluster "+info.Cluster, info)
	}
}

// noLeaderReason explains why this node has no leader, if the cause needs an operator's action. Otherwise it returns
// "".
func (ms *membership) noLeaderReason() string {
	return cmp.Or(ms.isolationReason(), ms.recoveredReason(), ms.disconnectedReason())
}

// recoveredReason describes the members that have moved to a new cluster through [Node.Recover]. It returns "" while
// this node knows a leader, because this cluster then still has a quorum without them.
func (ms *membership) recoveredReason() string {
	if l, _ := ms.leadership.get(); l.known() {
		return ""
	}

	var found []string
	for _, server := range ms.servers() {
		if c := ms.contacts.get(string(server.ID)); c.otherCluster != "" && server.ID != ms.id() {
			err := &otherClusterError{
				server:         string(server.ID),
				theirClusterID: c.otherCluster,
				ourClusterID:   ms.db.ClusterID(),
			}
			found = append(found, err.Error())
		}
	}

	slices.Sort(found)
	return strings.Join(found, "; ")
}
