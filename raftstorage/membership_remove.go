package raftstorage

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// serverRequest is the body of the RPCs that remove a member and that transfer leadership. ID is a server's ID or name.
type serverRequest struct {
	ID    string `json:"id"`
	Force bool   `json:"force,omitempty"`
}

// remove asks the leader to remove the member with the given ID or name. force skips the leader's quorum check.
func (ms *membership) remove(ctx context.Context, id string, force bool) error {
	if len(ms.servers()) == 0 {
		return standaloneError()
	}

	ctx, cancel := context.WithTimeoutCause(ctx, 2*ms.timing.configChangeTimeout, errors.New("timed out"))
	defer cancel()

	// Make the call in a goroutine. On the leader, it ignores ctx while raft waits to commit the change, which full
	// disks can delay indefinitely.
	done := make(chan error, 1)
	go func() { done <- ms.callLeader(ctx, "remove", serverRequest{ID: id, Force: force}, nil) }()
	select {
	case err := <-done:
		if err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}

	return resource.Errorf(
		resource.OutcomeUnknown,
		"the removal of server %s was not confirmed in time, but may still happen: see cluster status",
		id,
	)
}

// serveRemoved handles the leader's notice that this server was removed. It only triggers an immediate status report;
// the response to that report confirms the removal.
func (ms *membership) serveRemoved(context.Context, peer.Identity, *http.Request) (any, error) {
	wake(ms.wakeMaintenance)
	return struct{}{}, nil
}

// checkStillMember returns an error if this server is read-only because it was removed from its cluster, or because
// another process has taken over its server ID.
func (ms *membership) checkStillMember() error {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	switch {
	case ms.replacedReason != "":
		return resource.Errorf(resource.NoLeader, "this node is read-only: %s", ms.replacedReason)
	case ms.removed:
		return resource.Errorf(resource.NoLeader, "this node is read-only: it was removed from its cluster")
	}
	return nil
}

// findMember finds a server by its ID, or else by its name, which must then be unique.
func (ms *membership) findMember(servers []raft.Server, idOrName string) (raft.Server, error) {
	if server, ok := findServer(servers, idOrName); ok {
		return server, nil
	}

	records, _, err := ms.readMemberRecords()
	if err != nil {
		return raft.Server{}, err
	}

	var found []raft.Server
	var ids []string
	for _, server := range servers {
		ids = append(ids, string(server.ID))
		if records[string(server.ID)].Name == idOrName {
			found = append(found, server)
		}
	}

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return raft.Server{}, resource.Errorf(
			resource.NotFound, "the cluster has no member %s; it has %s", idOrName, strings.Join(ids, ", "),
		)
	}
	return raft.Server{}, resource.Errorf(
		resource.Conflict, "several members are named %s: specify one by its id", idOrName,
	)
}

func votersOf(servers []raft.Server) (voters []raft.Server) {
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, server)
		}
	}
	return voters
}

// leave removes this server from its cluster. The node then serves its last known state.
func (ms *membership) leave(ctx context.Context) error {
	if ms.isRemoved() {
		return nil
	}
	servers := ms.servers()
	self, isMember := findServer(servers, string(ms.id()))
	switch {
	case len(servers) <= 1 && (ms.clusterConfig() == nil || !isMember):
		return standaloneError()
	case self.Suffrage == raft.Voter && len(votersOf(servers)) == 1:
		return resource.Errorf(resource.Conflict, "this node is the only voter: add another before it leaves")
	}

	ms.releaseLocksToLeave(ctx) // so that other nodes need not wait for them to expire
	ms.mu.Lock()
	ms.confirmed = true // otherwise, with LeaveOnExit, handlePulseResponse would rejoin
	ms.decidedAt = time.Now()
	ms.mu.Unlock()
	const force = false
	if err := ms.remove(ctx, string(ms.id()), force); err != nil && resource.CodeOf(err) != resource.NotFound {
		return err
	}

	ms.mu.Lock()
	ms.removed = true
	ms.mu.Unlock()
	ms.log().Info("this node has left its cluster; serving its last known state")
	return nil
}

// leaveOnExit leaves the cluster on shutdown if LeaveOnExit is set.
func (ms *membership) leaveOnExit() {
	c := ms.clusterConfig()
	if c == nil || !c.LeaveOnExit || len(ms.servers()) < 2 {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
	defer cancel()
	if err := ms.leave(ctx); err != nil {
		ms.log().Warn("this node could not leave its cluster", zap.Error(err))
	}
}
