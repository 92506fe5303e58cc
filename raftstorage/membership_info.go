package raftstorage

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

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
	Untouched     bool              `json:"untouched,omitempty"`
	Expect        int               `json:"expect,omitempty"`
	Edge          bool              `json:"edge,omitempty"`
	Leader        string            `json:"leader,omitempty"`
	LeaderAddress string            `json:"leader_address,omitempty"`
	Version       string            `json:"version,omitempty"`
	Level         int               `json:"level"`
	Nonce         string            `json:"nonce,omitempty"` // identifies the reporting process
	Last          uint64            `json:"last"`
	Applied       uint64            `json:"applied"`
	Hash          string            `json:"hash"`
	Contact       int64             `json:"contact"` // milliseconds since the last leader contact, or -1 if none
	Storage       string            `json:"storage,omitempty"`
	Replaced      string            `json:"replaced,omitempty"`
	Removed       bool              `json:"removed,omitempty"`
	Problems      map[string]string `json:"problems,omitempty"` // by server ID; set only by the leader
	// AppliedEntry and LastEntry identify the ends of the server's state and log, and Clock is its time. They are zero
	// up to DGate 0.4.0.
	AppliedEntry entryID   `json:"applied_entry,omitzero"`
	LastEntry    entryID   `json:"last_entry,omitzero"`
	Clock        time.Time `json:"clock,omitzero"`
	// TermStarts has the first entry of each term after AppliedEntry's. DGate 0.4.0 does not report it.
	TermStarts []entryID `json:"term_starts,omitempty"`
	// Exiting is true if the server's process is shutting down. DGate 0.4.0 does not report it.
	Exiting bool `json:"exiting,omitempty"`
	// Ephemeral is true for an edge with LeaveOnExit. It may be removed after a short silence, because it rejoins if it
	// was only cut off. DGate 0.5.0 neither reports it nor rejoins.
	Ephemeral bool `json:"ephemeral,omitempty"`
}

// storesEntries reports whether the server can append to its log, and so count toward a quorum.
func (g nodeInfo) storesEntries() bool { return g.Replaced == "" && g.Storage == "" }

// hasLiveLeader reports whether the server leads, or has heard from its leader within the last second. A follower keeps
// naming a stopped leader for longer than that.
func (g nodeInfo) hasLiveLeader() bool {
	return g.Leader != "" && g.Contact >= 0 && g.Contact < time.Second.Milliseconds()
}

// serveHello returns this server's identity and status.
func (ms *membership) serveHello(_ context.Context, _ peer.Identity, _ *http.Request) (any, error) {
	return ms.nodeInfo(), nil
}

func (ms *membership) nodeInfo() nodeInfo {
	c := ms.clusterConfig()
	g := nodeInfo{
		ID: string(ms.id()), Address: ms.advertised(), Cluster: ms.boundTo(), Level: ms.level, Nonce: ms.nonce,
		Contact: -1, Untouched: ms.untouched(), Clock: ms.now(), Exiting: ms.exiting(),
	}
	g.Applied, g.Hash = ms.db.AppliedHash()
	if c != nil {
		g.Name = c.NodeName
		g.Expect = c.Expect
		g.Edge = c.Edge
		g.Version = c.Version
		g.Ephemeral = c.Edge && c.LeaveOnExit
	}
	if err := ms.storageFailure(); err != nil {
		g.Storage = err.Error()
	}
	if err := ms.db.Halted(); err != nil {
		g.Storage = err.Error()
	}
	servers := ms.servers()
	g.Member = len(servers) > 0
	g.Servers = len(servers)
	if m := ms.running(); m != nil && m.raft != nil {
		r := m.raft
		address, leader := m.following()
		g.Last = r.LastIndex()
		g.Leader = string(leader)
		g.LeaderAddress = string(address)
		g.AppliedEntry, g.LastEntry = m.appliedEntry(), m.entryAt(g.Last)
		g.TermStarts = m.logView().termStarts(g.AppliedEntry)
		if server, ok := findServer(servers, g.Leader); ok {
			g.LeaderAddress = ms.whereIs(server)
		}
		if leader == ms.id() {
			g.LeaderAddress = g.Address
			g.Contact = 0
		} else if at := r.LastContact(); !at.IsZero() {
			g.Contact = time.Since(at).Milliseconds()
		}
	}
	if g.Leader == g.ID {
		g.Problems = ms.contacts.problems()
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	g.Replaced = ms.replaced
	g.Removed = ms.removed
	return g
}

// ask fetches the nodeInfo of the server at address.
func (ms *membership) ask(ctx context.Context, address string) (nodeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, ms.timing.ask)
	defer cancel()
	var g nodeInfo
	if address == "" || address == string(localAddress) {
		return g, fmt.Errorf("its address is not known")
	}
	err := ms.call(ctx, address, "hello", nil, &g)
	if err == nil {
		ms.noteReportedProblem(g)
		ms.contacts.edit(g.ID, func(c *contact) { c.level, c.clock = g.Level, readClock(g) })
	}
	return g, err
}

// askAll calls ask for all addresses concurrently.
func (ms *membership) askAll(ctx context.Context, addresses []string) ([]nodeInfo, []error) {
	infos := make([]nodeInfo, len(addresses))
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { infos[i], errs[i] = ms.ask(ctx, address) })
	}
	wg.Wait()
	return infos, errs
}

// boundTo is the id of the cluster that this server is in, or has promised to be in; "" if none.
func (ms *membership) boundTo() string {
	if id := ms.pledge.Bound(ms.db.ClusterID()); id != "" {
		return id
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.target
}

// untouched reports whether the store has no other members and no user data, so that it can be discarded safely.
func (ms *membership) untouched() bool {
	servers := ms.servers()
	if len(servers) > 1 || (len(servers) == 1 && servers[0].ID != ms.id()) {
		return false
	}
	clean := true
	err := ms.db.View(func(r *state.Reader) error {
		clean = !hasResources(r)
		for _, kind := range []string{state.File, state.Job, state.DataKey} {
			clean = clean && r.Count(kind, "", "") == 0
		}
		return nil
	})
	return err == nil && clean
}

// preinstalled reports whether a resource is the namespace default as a new store has it, or with only the safe
// defaults. A Linux package starts a node with those before its user can tell it which cluster to join.
func preinstalled(rec state.Record) bool {
	if rec.Key != (resource.Key{Kind: "namespace", Name: resource.DefaultNamespace}) {
		return false
	}
	obj, err := rec.Object()
	return rec.CreatedAt.Equal(rec.UpdatedAt) || (err == nil && resource.IsAsInstalled(obj))
}
