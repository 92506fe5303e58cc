package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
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

// askMembers queries servers concurrently. This server's own entry is filled in locally.
func (ms *membership) askMembers(ctx context.Context, servers []raft.Server) ([]nodeInfo, []error) {
	infos := make([]nodeInfo, len(servers))
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		if server.ID == ms.id() {
			infos[i] = ms.nodeInfo()
			continue
		}
		wg.Go(func() {
			infos[i], errs[i] = ms.queryServer(ctx, ms.addressOf(server))
			if errs[i] != nil {
				return
			}
			if g := infos[i]; g.ID != string(server.ID) {
				errs[i] = fmt.Errorf("server %s responds at %s", g.ID, ms.addressOf(server))
			} else {
				errs[i] = ms.checkCluster(g)
			}
		})
	}
	wg.Wait()
	return infos, errs
}

// describe builds the Member for server. g and err are the result of querying that server. leader is the leader's
// status report, or the zero value if no leader responded.
func describe(server raft.Server, record memberRecord, g nodeInfo, err error, leader nodeInfo) Member {
	m := Member{
		ID: string(server.ID), Name: record.Name, Version: record.Version, Level: record.Level,
		Leader: string(server.ID) == leader.ID, Role: roleIn(server, record),
		Problem: leader.Problems[string(server.ID)],
	}
	if parted, ok := errors.AsType[*otherClusterError](err); ok {
		m.Cluster, m.Problem = parted.theirs, parted.Error()
		return m
	}
	if err != nil {
		m.Apart = apart(err, "", "")
		if m.Apart == "" && strings.HasPrefix(m.Problem, callsFrom) {
			m.Apart = m.Problem
		}
		m.Problem = m.Apart
		if m.Apart == "" {
			m.Problem = "it does not respond: " + err.Error()
		}
		return m
	}
	m.Reachable, m.Applied, m.Hash, m.Storage = true, g.Applied, g.Hash, cmp.Or(g.Storage, "ok")
	m.Name = g.Name
	m.Version = g.Version
	m.Level = g.Level
	m.Exiting = g.Exiting
	m.Lag = leader.Applied - min(leader.Applied, g.Applied)
	if g.Contact > 0 {
		m.LastContact = time.Duration(g.Contact) * time.Millisecond
	}
	switch {
	case g.Replaced != "":
		m.Problem = g.Replaced
	case g.Removed:
		m.Problem = "it was removed from the cluster"
	case leader.ID != "" && g.Leader != leader.ID:
		m.Problem = "it does not follow the leader"
	}
	return m
}
