package raftstorage

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// nodeInfo is the status that a server reports to its peers.
type nodeInfo struct {
	ID      string `json:"id"`
	Name    string `json:"name,omitempty"`
	Address string `json:"address"`
	// Cluster is the ID of the cluster that the server is in or has promised to join, or "".
	Cluster string `json:"cluster,omitempty"`
	// Member is true if the server is in a cluster, and Servers is that cluster's size.
	Member  bool `json:"member,omitempty"`
	Servers int  `json:"servers,omitempty"`
	// Untouched is true if the server's store has no user data.
	Untouched     bool   `json:"untouched,omitempty"`
	Expect        int    `json:"expect,omitempty"` // its option expect
	Edge          bool   `json:"edge,omitempty"`
	Leader        string `json:"leader,omitempty"`
	LeaderAddress string `json:"leader_address,omitempty"`
	Version       string `json:"version,omitempty"`
	// Level is the highest feature level (log format version) that the server supports.
	Level   int    `json:"level"`
	Nonce   string `json:"nonce,omitempty"` // identifies the reporting process
	Last    uint64 `json:"last"`            // the last index of the log
	Applied uint64 `json:"applied"`
	Hash    string `json:"hash"`
	// Contact is the time in milliseconds since the last leader contact, or -1 if none.
	Contact  int64             `json:"contact"`
	Storage  string            `json:"storage,omitempty"`  // the storage error, or ""
	Replaced string            `json:"replaced,omitempty"` // why the process has given up its server ID, or ""
	Removed  bool              `json:"removed,omitempty"`
	Problems map[string]string `json:"problems,omitempty"` // by server ID; set only by the leader
	// AppliedEntry and LastEntry identify the ends of the server's state and log, and Clock is its time.
	AppliedEntry entryID   `json:"applied_entry,omitzero"`
	LastEntry    entryID   `json:"last_entry,omitzero"`
	Clock        time.Time `json:"clock,omitzero"`
	// TermStarts has the first entry of each term after AppliedEntry's.
	TermStarts []entryID `json:"term_starts,omitempty"`
	// Exiting is true if the server's process is shutting down.
	Exiting bool `json:"exiting,omitempty"`
	// Ephemeral is true for an edge with LeaveOnExit. It may be removed after a short silence, because it rejoins if it
	// was only cut off.
	Ephemeral bool `json:"ephemeral,omitempty"`
}

// canStoreEntries reports whether the server can append to its log, and so count toward a quorum.
func (info nodeInfo) canStoreEntries() bool { return info.Replaced == "" && info.Storage == "" }

// hasLiveLeader reports whether the server leads, or has heard from its leader within the last second. A follower keeps
// naming a stopped leader for longer than that.
func (info nodeInfo) hasLiveLeader() bool {
	return info.Leader != "" && info.Contact >= 0 && info.Contact < time.Second.Milliseconds()
}

// serveHello returns this server's identity and status.
func (ms *membership) serveHello(_ context.Context, _ peer.Identity, _ *http.Request) (any, error) {
	return ms.nodeInfo(), nil
}

// nodeInfo returns this server's current status report: its configuration, how far its log and state have come, and
// which leader it follows.
func (ms *membership) nodeInfo() nodeInfo {
	config := ms.clusterConfig()
	info := nodeInfo{
		ID:        string(ms.id()),
		Address:   ms.advertisedAddress(),
		Cluster:   ms.boundClusterID(),
		Level:     ms.supportedLevel,
		Nonce:     ms.nonce,
		Contact:   -1, // none yet
		Untouched: ms.isDiscardable(),
		Clock:     ms.now(),
		Exiting:   ms.exiting(),
	}
	info.Applied, info.Hash = ms.db.AppliedHash()
	if config != nil { // nil on a standalone node
		info.Name = config.NodeName
		info.Expect = config.Expect
		info.Edge = config.Edge
		info.Version = config.Version
		info.Ephemeral = config.Edge && config.LeaveOnExit
	}

	if err := ms.storageFailure(); err != nil {
		info.Storage = err.Error()
	}
	if err := ms.db.HaltErr(); err != nil { // the state applies nothing more, which peers treat like a failed disk
		info.Storage = err.Error()
	}

	servers := ms.servers()
	info.Member = len(servers) > 0
	info.Servers = len(servers)

	if rn := ms.currentRaftNode(); rn != nil && rn.raft != nil {
		ms.addRaftStatus(&info, rn, servers)
	}

	if info.Leader == info.ID {
		info.Problems = ms.contacts.problems()
	}

	ms.mu.Lock()
	defer ms.mu.Unlock()
	info.Replaced = ms.replacedReason
	info.Removed = ms.removed
	return info
}

// addRaftStatus fills in the fields of info that describe the log and the leader. rn must have a running raft, and
// info.Address must be set.
func (ms *membership) addRaftStatus(info *nodeInfo, rn *raftNode, servers []raft.Server) {
	r := rn.raft
	address, leader := rn.knownLeader()
	info.Last = r.LastIndex()
	info.Leader = string(leader)
	info.LeaderAddress = string(address)
	info.AppliedEntry = rn.appliedEntry()
	info.LastEntry = rn.entryAt(info.Last)
	info.TermStarts = rn.logView().termStarts(info.AppliedEntry)

	// Raft's address for the leader is only a fallback: the last known one replaces it, or this server's own.
	if server, ok := findServer(servers, info.Leader); ok {
		info.LeaderAddress = ms.lastKnownAddress(server)
	}
	if leader == ms.id() {
		info.LeaderAddress = info.Address
		info.Contact = 0
	} else if at := r.LastContact(); !at.IsZero() {
		info.Contact = time.Since(at).Milliseconds()
	}
}

// queryServer fetches the status of the server at address. It also records that server's feature level and clock, and
// the problem that it reports for this node, if it is the leader.
func (ms *membership) queryServer(ctx context.Context, address string) (nodeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, ms.timing.queryTimeout)
	defer cancel()

	var info nodeInfo
	if address == "" || address == string(standaloneAddress) {
		return info, fmt.Errorf("its address is not known")
	}

	err := ms.callPeer(ctx, address, "hello", nil, &info)
	if err == nil {
		ms.recordProblemFromLeader(info)
		ms.contacts.edit(info.ID, func(c *contact) {
			c.level = info.Level
			c.clock = readClock(info)
		})
	}
	return info, err
}

// queryAll calls queryServer for all addresses concurrently.
func (ms *membership) queryAll(ctx context.Context, addresses []string) ([]nodeInfo, []error) {
	infos := make([]nodeInfo, len(addresses))
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { infos[i], errs[i] = ms.queryServer(ctx, address) })
	}
	wg.Wait()
	return infos, errs
}

// boundClusterID returns the ID of the cluster that this server is in or has promised to join, or "".
func (ms *membership) boundClusterID() string {
	if id := ms.pledge.BoundClusterID(ms.db.ClusterID()); id != "" {
		return id
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.joinTarget
}

// isDiscardable reports whether the store has no other members and no user data, so that it can be discarded safely.
func (ms *membership) isDiscardable() bool {
	servers := ms.servers()
	if len(servers) > 1 || (len(servers) == 1 && servers[0].ID != ms.id()) {
		return false
	}

	empty := true
	err := ms.db.View(func(r *state.Reader) error {
		empty = !hasResources(r)
		for _, kind := range []string{state.File, state.Job, state.DataKey} {
			empty = empty && r.Count(kind, "", "") == 0
		}
		return nil
	})
	return err == nil && empty
}

// isPreinstalled reports whether rec is the default namespace, either unchanged or with only the safe defaults added. A
// node from a Linux package starts with those defaults before its user can tell it which cluster to join.
func isPreinstalled(rec state.Record) bool {
	if rec.Key != (resource.Key{Kind: "namespace", Name: resource.DefaultNamespace}) {
		return false
	}
	obj, err := rec.Object()
	return rec.CreatedAt.Equal(rec.UpdatedAt) || (err == nil && resource.IsAsInstalled(obj))
}
