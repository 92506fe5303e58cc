package raftstorage

import (
	"cmp"
	"crypto/x509"
	"time"
)

// Status is what a node knows about itself and its cluster.
type Status struct {
	// ID is the server ID, which is generated when the data directory is created.
	ID string
	// Name is the display name of this node; "" without a cluster.
	Name string
	// Address is where other members reach this node; "" without a cluster.
	Address string
	// ClusterID is the id that all members have in common.
	ClusterID string
	// Role is the node's current Raft state.
	Role Role
	// Leader is the id of the leading server, or "" if there is none.
	Leader string
	// LeaderAddress is the leader's address. It is "" on a standalone node.
	LeaderAddress string
	// LeaderUnreachable says why this node cannot forward writes to the leader, or "".
	LeaderUnreachable string
	// Term is raft's term.
	Term uint64
	// LastIndex is the last entry of the log.
	LastIndex uint64
	// Applied is the last entry that the state contains.
	Applied uint64
	// Hash is the rolling hash of all applied changes. Nodes with the same Applied index should have the same Hash.
	Hash string
	// StorageFailed says what cannot be read or written at the moment, or "".
	StorageFailed string
	// Halted says why this node does not apply changes any more, or "".
	Halted string
	// SnapshotIndex is the last entry of the newest snapshot, or 0.
	SnapshotIndex uint64
	// SnapshotTime is when the newest snapshot was taken. It is zero if there is no snapshot.
	SnapshotTime time.Time
	// Rebuilt says why the state was rebuilt when the node was opened, or replaced since, or "".
	Rebuilt string
	// Members is how many servers the cluster has, and FaultTolerance how many voters can be lost before quorum is
	// lost.
	Members, FaultTolerance int
	// Edge is true if this node never votes. A voter that is reconfigured as an edge reports false until it is demoted.
	Edge bool
	// WithoutJoin is true if this node has peers, but would start a new cluster if it lost its data.
	WithoutJoin bool
	// Joining explains why this node has not joined a cluster or cannot take part in it. It is "" for a working member.
	Joining string
	// Removed is true if this node was removed from its cluster. It keeps serving its last state.
	Removed bool
	// Superseded is true if another process has this server ID, because a data directory was copied. If
	// Diverged is set too, this node has given up its ID but could not replace its files.
	Superseded bool
	// Elsewhere describes the members that [Node.Recover] has moved to a new cluster without this node. It is "" if
	// there are none, or if this node has a leader. It is also set if this node has lost its data and started a new
	// cluster beside its former peers.
	Elsewhere string
	// Apart explains why this node has no leader although peers are running: either this node and its peers reject each
	// other's credentials, or the leader cannot connect to this node. Otherwise it is "".
	Apart string
	// Diverged describes how this node's state differs from the leader's, or is "". Such a node sets its files aside,
	// and rejoins as a new server.
	Diverged string
}

// Status returns the node's status. Before Open and after Close it is empty.
func (n *Node) Status() Status {
	s, err := n.currentStore()
	if err != nil {
		return Status{}
	}
	rn := s.raftNode.Load()
	if rn == nil {
		return Status{}
	}

	leaderAddress, leader := rn.knownLeader()
	applied, hash := s.db.AppliedHash() // read before LastIndex, so that Applied exceeds it only after a repair
	st := Status{
		ID:            string(s.id()),
		ClusterID:     s.db.ClusterID(),
		Role:          roleOf(rn.raft.State()),
		Leader:        string(leader),
		Term:          rn.raft.CurrentTerm(),
		LastIndex:     rn.raft.LastIndex(),
		Applied:       applied,
		Hash:          hash,
		SnapshotIndex: s.snapshotStats.snapshotIndex.Load(),
		Rebuilt:       s.rebuildReason,
		Joining:       s.membership.waitingReason(),
		Elsewhere:     cmp.Or(s.membership.recoveredReason(), s.membership.strayClusterReason()),
		Apart:         s.membership.disconnectedReason(),
	}

	if s.cluster.Load() != nil {
		st.LeaderAddress = string(leaderAddress)
		st.LeaderUnreachable = s.membership.leaderUnreachableReason(leader)
	}
	rn.fillMembership(&st)

	if taken := s.snapshotStats.snapshotTime.Load(); taken > 0 {
		st.SnapshotTime = time.Unix(0, taken)
	}
	if err := s.storageFailure(); err != nil {
		st.StorageFailed = err.Error()
	}
	if err := s.db.HaltErr(); err != nil {
		st.Halted = err.Error()
	}
	return st
}

// CertificateChain returns the chain from this node's certificate to its CA, or nil unless the cluster has a custom
// PKI.
func (n *Node) CertificateChain() []*x509.Certificate {
	s, err := n.currentStore()
	if err != nil {
		return nil
	}

	rn := s.raftNode.Load()
	if rn == nil || rn.port == nil {
		return nil
	}
	return rn.port.CertificateChain()
}

// fillMembership fills in the fields of st that describe the cluster's members, and this node's place among them.
// st.LastIndex must be set.
func (rn *raftNode) fillMembership(st *Status) {
	servers := rn.servers()
	voters := votersOf(servers)
	_, isMember := findServer(servers, string(rn.store.id()))
	_, isVoter := findServer(voters, string(rn.store.id()))

	st.Members = len(servers)
	st.FaultTolerance = max(len(voters)-1, 0) / 2
	st.Superseded = rn.store.membership.gaveUpServerID()
	st.Diverged = rn.store.divergenceReason()

	// A node whose state has diverged repairs itself by leaving the cluster and rejoining. It then replays raft
	// configurations from before it rejoined, which do not list it. Neither counts as being removed.
	repairing := st.Diverged != "" || st.LastIndex <= rn.store.repairs.fetchedIndex.Load()
	if !repairing {
		st.Removed = len(servers) > 0 && (!isMember || rn.store.membership.isRemoved())
	}

	if repairSummary := rn.store.repairs.lastSummary.Load(); repairSummary != nil {
		st.Rebuilt = *repairSummary
	}
	if c := rn.store.cluster.Load(); c != nil {
		st.Name = c.NodeName
		st.Address = string(rn.address)
		st.Edge = c.Edge && !isVoter
		st.WithoutJoin = len(servers) > 1 && c.bootstrapsAlone()
	}
}
