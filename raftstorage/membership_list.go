package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
)

func roleIn(server raft.Server, record memberRecord) MemberRole {
	switch {
	case server.Suffrage == raft.Voter:
		return Voter
	case record.Role == Edge:
		return Edge
	}
	return NonVoter
}

// queryMembers fetches the status of the servers concurrently, and returns a status and an error for each. This
// server's own entry is filled in locally. It is an error if another server responds at a member's address, or if the
// member is now in another cluster.
func (ms *membership) queryMembers(ctx context.Context, servers []raft.Server) ([]nodeInfo, []error) {
	infos := make([]nodeInfo, len(servers))
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		if server.ID == ms.id() {
			infos[i] = ms.nodeInfo()
			continue
		}
		wg.Go(func() { infos[i], errs[i] = ms.queryMember(ctx, server) })
	}
	wg.Wait()
	return infos, errs
}

// queryMember is [membership.queryMembers] for one other server. If the wrong server responds, it returns that server's
// status together with the error.
func (ms *membership) queryMember(ctx context.Context, server raft.Server) (nodeInfo, error) {
	info, err := ms.queryServer(ctx, ms.lastKnownAddress(server))
	if err != nil {
		return info, err
	}
	if info.ID != string(server.ID) {
		return info, fmt.Errorf("server %s responds at %s", info.ID, ms.lastKnownAddress(server))
	}
	return info, ms.checkSameCluster(info)
}

// describeMember builds the Member for server. info and err are the result of querying that server. leader is the
// leader's status report, or the zero value if no leader responded.
func describeMember(server raft.Server, record memberRecord, info nodeInfo, err error, leader nodeInfo) Member {
	m := Member{
		ID:      string(server.ID),
		Name:    record.Name,
		Version: record.Version,
		Level:   record.Level,
		Leader:  string(server.ID) == leader.ID,
		Role:    roleIn(server, record),
		Problem: leader.Problems[string(server.ID)],
	}

	if clusterErr, ok := errors.AsType[*otherClusterError](err); ok {
		m.Cluster = clusterErr.theirClusterID
		m.Problem = clusterErr.Error()
		return m
	}

	if err != nil {
		m.Apart = whyApart(err, m.Problem)
		m.Problem = m.Apart
		if m.Apart == "" {
			m.Problem = "it does not respond: " + err.Error()
		}
		return m
	}

	m.Reachable = true
	m.Applied = info.Applied
	m.Hash = info.Hash
	m.Storage = cmp.Or(info.Storage, "ok")
	m.Name = info.Name
	m.Version = info.Version
	m.Level = info.Level
	m.Exiting = info.Exiting
	m.Lag = leader.Applied - min(leader.Applied, info.Applied)
	if info.Contact > 0 { // milliseconds since it last heard from the leader
		m.LastContact = time.Duration(info.Contact) * time.Millisecond
	}

	switch {
	case info.Replaced != "": // why the process has given up its server ID
		m.Problem = info.Replaced
	case info.Removed:
		m.Problem = "it was removed from the cluster"
	case info.isOutdated():
		m.Problem = outdatedProblem
	case leader.ID != "" && info.Leader != leader.ID:
		m.Problem = adminapi.NotFollowing
	}
	return m
}

// whyApart says why a member that is known to be running cannot be reached. It returns "" if the member may be down.
// queryErr is the error of querying the member, and leaderProblem is what the leader reports about it.
func whyApart(queryErr error, leaderProblem string) string {
	// Without a source host and an address, unreachableReason recognizes only an authentication failure.
	const noSourceHost, noAddress = "", ""
	if reason := unreachableReason(queryErr, noSourceHost, noAddress); reason != "" {
		return reason
	}
	if isDialOutOnlyProblem(leaderProblem) { // it can dial out, but cannot be dialed
		return leaderProblem
	}
	return ""
}
