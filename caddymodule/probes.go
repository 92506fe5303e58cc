package caddymodule

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// Ready implements [adminext.App]. It returns an error that says why this node is not a healthy member of its cluster.
// That includes having no leader, even though such a node keeps routing requests.
func (a *App) Ready(ctx context.Context) error {
	status := a.node.Store.Status()
	if err := membershipError(status); err != nil {
		return err
	}

	// A member of a cluster must have received the cluster's resources, and must not lag behind its leader.
	if status.Members > 1 {
		if err := a.node.CheckServing(ctx); err != nil {
			return resource.Errorf(resource.Overloaded, "%v", err)
		}
		if err := a.checkCaughtUp(ctx, catchUpWait); err != nil {
			return resource.Errorf(resource.Overloaded, "%v", err)
		}
	}

	if err := a.node.CheckCompiled(ctx); err != nil {
		return resource.Errorf(resource.Overloaded, "%v", err)
	}

	// A node that fails its self-check stays ready, unless the faults seem to be specific to it.
	comparison := a.node.Compare()
	if comparison.Own { // some peer has fewer faults
		return selfCheckError(comparison.Faults)
	}
	if status.Members == 1 && slices.Contains(comparison.Faults.FailedChecks(), adminapi.CheckSecrets) {
		// There is no peer to compare with, but this node once had the key, so the fault is its own.
		return resource.Errorf(
			resource.Overloaded, "%v: restore the file %s in data_dir, or the encryption_key or cluster secret "+
				"that was used; see dgate-cli status", selfCheckError(comparison.Faults), keyring.FileName,
		)
	}
	return nil
}

// membershipError returns an error if status shows that the node is not a working member of a cluster with a leader.
func membershipError(status raftstorage.Status) error {
	switch {
	case status.Joining != "":
		return resource.Errorf(
			resource.Overloaded,
			"joining: %s",
			strings.TrimPrefix(status.Joining, "this node is not part of a cluster yet: "),
		)
	case status.Removed:
		return resource.Errorf(resource.Overloaded, "this node was removed from the cluster")
	case status.Diverged != "":
		return resource.Errorf(
			resource.Overloaded, "this node's data has diverged from the leader's: %s", status.Diverged,
		)
	case status.Superseded:
		return resource.Errorf(
			resource.Overloaded, "another process has this node's ID, because a data directory was copied",
		)
	case status.Halted != "":
		return resource.Errorf(resource.Internal, "%s", status.Halted)
	case status.StorageFailed != "":
		return adminext.StorageError(status.StorageFailed)
	case status.Leader == "" && status.Elsewhere != "": // the cluster was recovered without this node
		return resource.Errorf(
			resource.NoLeader, "another cluster was recovered: %s; see dgate-cli cluster status", status.Elsewhere,
		)
	case status.Leader == "" && status.Apart != "": // its peers are running, but cannot communicate with it
		return resource.Errorf(
			resource.NoLeader, "no leader, but other nodes are running: %s; see dgate-cli cluster status", status.Apart,
		)
	case status.Leader == "":
		return resource.Errorf(resource.NoLeader, "no leader")
	case status.LeaderUnreachable != "":
		return resource.Errorf(resource.NoLeader, "%s", status.LeaderUnreachable)
	}
	return nil
}

// catchUpWait is how long readyz waits for a node to catch up, so that a mere change of leader does not fail it.
const catchUpWait = 400 * time.Millisecond

// checkCaughtUp returns an error if this node still lacks changes of its leader after wait.
func (a *App) checkCaughtUp(ctx context.Context, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return a.node.Store.Behind(ctx) // an error if the node is still behind when ctx ends
}

// ReadyForTraffic implements [adminext.App]. A node is not ready if it no longer receives changes that
// other nodes have, because it would keep accepting revoked credentials.
func (a *App) ReadyForTraffic(ctx context.Context) error {
	if storeIsOpen := a.node.Open(); !a.opensStoreAtStart && !storeIsOpen {
		return nil // the configuration has only scripts, which open the store on demand
	}
	if err := a.node.CheckServing(ctx); err != nil {
		return err
	}

	status := a.node.Store.Status()
	peersAreUnusable := status.Apart != ""
	recoveredWithoutThisNode := status.Elsewhere != ""
	// A node with a wrong cluster secret cannot decrypt secrets. The comparison of self-checks below would miss that,
	// because its peers reject it.
	hasWrongSecret := peersAreUnusable && a.node.Keys.LockedReason() != ""
	leftBehind := recoveredWithoutThisNode || status.Diverged != "" || hasWrongSecret
	excluded := status.Removed || status.Superseded
	// An edge, which serves requests but does not vote, stays ready when left behind, because all edges can be left
	// behind at once.
	if excluded || (leftBehind && !status.Edge) {
		return a.Ready(ctx) // returns the error that describes this state
	}

	// A node that receives no changes keeps its traffic, unless enough other nodes have newer data (Outdated).
	stalled := status.Leader == "" || status.StorageFailed != "" || status.Halted != ""
	if (stalled || a.checkCaughtUp(ctx, 0) != nil) && a.node.Outdated() {
		return a.Ready(ctx)
	}

	if err := a.node.CheckCompiled(ctx); err != nil {
		return err
	}
	if comparison := a.node.Compare(); comparison.Replaceable { // enough nodes with fewer faults can take over
		return selfCheckError(comparison.Faults)
	}
	return nil
}

// Started implements [adminext.App]. It is the startup probe.
func (a *App) Started(ctx context.Context) error {
	if storeIsOpen := a.node.Open(); !a.opensStoreAtStart && !storeIsOpen {
		return nil // the configuration has only scripts, which open the store on demand
	}
	if err := a.ReadyForTraffic(ctx); err != nil {
		return err
	}
	if err := a.node.Rejoined(); err != nil {
		return err
	}

	// Fail if a peer has fewer self-check faults than this node (Own). A follower with faults also fails if no peer
	// was available for comparison (Unknown): its leader is running and may be healthy, so the faults may be specific
	// to this node.
	if comparison := a.node.Compare(); comparison.Own || (comparison.Unknown && a.node.Store.Follows()) {
		return selfCheckError(comparison.Faults)
	}
	return nil
}

func selfCheckError(faults adminapi.Faults) error {
	return resource.Errorf(resource.Overloaded, "%s", adminapi.DescribeFailedChecks(faults.FailedChecks()))
}
