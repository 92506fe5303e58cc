package raftstorage

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// serveRemove removes a server from the cluster, unless that would lose the quorum. It runs on the leader. To remove
// itself, the leader only hands over its leadership.
func (a *autopilot) serveRemove(ctx context.Context, _ peer.Identity, in serverRequest) (any, error) {
	if !a.isSettledLeader() {
		return nil, notLeader()
	}

	// Hold the lock from the quorum check until the server is removed. Otherwise, two concurrent removals could each
	// pass the check and together leave the cluster without a quorum.
	a.changeMu.Lock()
	defer a.changeMu.Unlock()

	servers := a.servers()
	server, err := a.findMember(servers, in.ID)
	if err != nil {
		return nil, err
	}
	if err := a.checkRemovable(ctx, servers, server, in.Force); err != nil {
		return nil, err
	}

	if server.ID == a.id() {
		if err := a.transferLeadership(ctx, ""); err != nil { // to any healthy voter
			return nil, err
		}
		return nil, notLeader() // the caller retries with the new leader, which removes this server
	}

	if err := a.removeServer(ctx, string(server.ID)); err != nil {
		return nil, err
	}
	a.log().Info("a server was removed from the cluster", zap.String("server", string(server.ID)))

	notifyCtx, cancel := context.WithTimeout(ctx, a.timing.queryTimeout)
	defer cancel()
	// This call is best effort: the server also learns of its removal when it next reports to the leader.
	_ = a.callPeer(notifyCtx, a.lastKnownAddress(server), "removed", nil, nil)
	wake(a.wake) // a non-voter may now be promoted
	return struct{}{}, nil
}

// checkRemovable returns an error if removing server would lose quorum. With force, only removing the last voter is an
// error.
func (a *autopilot) checkRemovable(ctx context.Context, servers []raft.Server, server raft.Server, force bool) error {
	if server.Suffrage != raft.Voter {
		return nil
	}

	voters := votersOf(servers)
	if len(voters) == 1 {
		return resource.Errorf(
			resource.Conflict, "server %s is the only voter: add another before removing it", server.ID,
		)
	}
	if force {
		return nil
	}

	// Count the remaining voters that respond and can write to their logs.
	healthy := 0
	infos, errs := a.queryMembers(ctx, voters)
	var faulty []string
	for i, voter := range voters {
		if voter.ID == server.ID {
			continue
		}
		if errs[i] == nil && infos[i].canStoreEntries() {
			healthy++
		} else {
			faulty = append(faulty, string(voter.ID))
		}
	}

	if remaining := len(voters) - 1; healthy < quorum(remaining) {
		return resource.Errorf(
			resource.Conflict,
			"without server %s, %d of %d voters would be reachable and able to write (not %s), and quorum is %d: "+
				"bring them back, remove one of them first, or use force", server.ID, healthy, remaining,
			strings.Join(faulty, ", "), quorum(remaining),
		)
	}
	return nil
}

// serveTransfer transfers leadership.
func (a *autopilot) serveTransfer(ctx context.Context, _ peer.Identity, in serverRequest) (any, error) {
	if !a.isSettledLeader() {
		return nil, notLeader()
	}
	return struct{}{}, a.transferLeadership(ctx, in.ID)
}

// transferLeadership transfers leadership to the server with the given ID or name. An empty string selects a healthy
// voter. transferLeadership returns when the transfer completes or times out.
func (a *autopilot) transferLeadership(ctx context.Context, to string) error {
	node := a.currentRaftNode()
	if node == nil {
		return notLeader()
	}

	if to == "" {
		return a.awaitTransfer(node, node.transferToAny(ctx))
	}

	server, err := a.findMember(a.servers(), to)
	if err != nil {
		return err
	}
	if server.ID == a.id() {
		return nil // already the leader
	}
	if server.Suffrage != raft.Voter {
		return resource.Errorf(resource.Conflict, "server %s is not a voter and cannot become leader", server.ID)
	}
	return a.awaitTransfer(node, node.raft.LeadershipTransferToServer(server.ID, server.Address))
}

// awaitTransfer waits until a transfer of leadership completes, fails or times out.
func (a *autopilot) awaitTransfer(node *raftNode, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- node.awaitFuture(future) }()
	select {
	case err := <-done:
		if err != nil {
			return &resource.Error{
				Code: resource.Conflict, Message: "leadership transfer failed: " + err.Error(), Err: err,
			}
		}
		return nil
	case <-time.After(a.timing.configChangeTimeout):
		return resource.Errorf(
			resource.Conflict, "leadership transfer timed out after %s", a.timing.configChangeTimeout,
		)
	}
}
