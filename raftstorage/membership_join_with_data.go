package raftstorage

import (
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// joinOtherClusterIfEmpty is called when a server from the join list turns out to be in another cluster. If this server
// has no peers and no user data, it discards its own cluster and joins the other. If both servers could do so, only the
// one with the higher cluster ID does.
func (ms *membership) joinOtherClusterIfEmpty(other nodeInfo) {
	config := ms.clusterConfig()
	servers := ms.servers()
	seeksPeers := config != nil && len(config.Join) > 0 && len(servers) == 1
	bothHaveClusters := other.Member && other.Cluster != "" && ms.db.ClusterID() != ""
	if !seeksPeers || !bothHaveClusters {
		return
	}

	otherHasNoUserData := other.Untouched
	eitherCouldDrop := otherHasNoUserData && ms.isDiscardable() && other.Servers == 1
	if eitherCouldDrop && ms.db.ClusterID() < other.Cluster {
		return // the other server will join our cluster
	}

	if err := ms.checkDroppable(other); err != nil {
		ms.reportJoinError(err)
		return
	}

	ms.runInBackground(func() {
		if err := ms.dropOwnCluster(other); err != nil {
			ms.log().Error("failed to discard this server's own cluster to join another one", zap.Error(err))
		}
	})
}

// reportJoinError records why this server cannot join the cluster in its join list. The reason appears in the member
// list and is logged once. The server keeps running its own cluster.
func (ms *membership) reportJoinError(err error) {
	var before string
	ms.contacts.edit(string(ms.id()), func(c *contact) {
		before = c.problem
		c.problem = err.Error()
	})
	if before != err.Error() {
		ms.log().Error("this node cannot join the cluster in its join list", zap.Error(err))
	}
}

// checkDroppable returns an error if this server may not discard its own cluster to join that of the other server,
// because its own has other members or user data.
func (ms *membership) checkDroppable(other nodeInfo) error {
	own := ms.db.ClusterID()
	switch {
	case len(ms.servers()) > 1:
		return resource.Errorf(
			resource.Conflict,
			"this node is a member of cluster %s and cannot join cluster %s of server %s: let it leave first, and delete its data directory",
			own,
			other.Cluster,
			other.ID,
		)
	case !ms.isDiscardable():
		return resource.Errorf(
			resource.Conflict, "this node has data of its own (cluster %s) and cannot join cluster %s of server %s. "+
				"If you have recovered this node, keep its data, and empty the data directory of that server. Otherwise, to migrate its resources, "+
				"run dgate-cli export --documents --secrets=false > dgate.yaml here, stop the node, delete its data directory, "+
				"start it again, run dgate-cli apply -f dgate.yaml, and enter its secrets again",
			own, other.Cluster, other.ID,
		)
	}
	return nil
}

// dropOwnCluster discards this server's unused one-node cluster so that it can join the other server's. If it is
// interrupted, the next start resumes it; see [data.resumeDropCluster].
func (ms *membership) dropOwnCluster(other nodeInfo) error {
	if len(ms.servers()) == 0 {
		return nil // already dropped
	}
	if err := ms.checkDroppable(other); err != nil {
		return err
	}

	ms.log().Info(
		"this server has no data; joining another cluster",
		zap.String("before", ms.db.ClusterID()),
		zap.String("cluster", other.Cluster),
	)

	return ms.restartRaft(func() error {
		if err := ms.checkDroppable(other); err != nil { // a write may have arrived before raft stopped
			return err
		}
		return ms.dropCluster(other.Cluster)
	})
}
