package wire

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Limits of the raft transport.
const (
	maxSnapshotTransfers = 4 // concurrent snapshots
	raftTimeout          = 10 * time.Second
	raftConns            = 3 // pooled connections per member
)

// Transport is raft's transport between nodes. It dials members at their last reported address, keeps requests small
// enough for slow links, and stops sending entries, heartbeats and pre-votes while this node's disk is stalled.
type Transport struct {
	*raft.NetworkTransport
	addresses     *Addresses
	self          raft.ServerID
	starting      func()                     // see Options.OnRaftStarting
	checkStalled  func() error               // why this node must not lead, or nil
	checkLink     func(address string) error // simulates network partitions in tests
	snapshotSlots chan struct{}

	heartbeatWaiters heartbeatWaiters
	sizeLimits       sizeLimits
	mayLead          func(raft.ServerAddress, uint64) error
	approvedTerms    sync.Map        // by server ID, the term for which mayLead has succeeded, or nil
	done             <-chan struct{} // closed when raft stops
}

// Options configure a [Transport].
type Options struct {
	Port           raft.StreamLayer
	Advertise      raft.ServerAddress // where others reach this node
	Addresses      *Addresses
	Self           func() raft.ServerID
	Cluster        func() string              // ID of the cluster that this node is in or is joining, or ""
	OnForeignPeer  func(error)                // called when a server of another cluster connects
	OnRaftStarting func()                     // called right before raft's goroutines start
	CheckStalled   func() error               // why this node must not lead, or nil
	CheckLink      func(address string) error // optional; simulates network partitions in tests
	Done           <-chan struct{}            // closed when raft ends
	Logger         hclog.Logger
	// MayLead returns an error if this node must not lead the server at address in term. That server then gets no vote
	// requests, heartbeats, entries or snapshots. It is called once per term, and again after a request has failed,
	// because the server may have restarted with other files.
	MayLead func(address raft.ServerAddress, term uint64) error
}

// New makes a transport.
func New(o Options) *Transport {
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: &checkedLayer{
			StreamLayer: &advertisingLayer{StreamLayer: o.Port, address: o.Advertise},
			clusterID:   o.Cluster,
			self:        o.Self,
			onForeign:   o.OnForeignPeer,
		},
		MaxPool: raftConns,
		Timeout: raftTimeout,
		Logger:  o.Logger,
	})
	return &Transport{
		NetworkTransport: trans,
		addresses:        o.Addresses,
		self:             o.Self(),
		starting:         o.OnRaftStarting,
		checkStalled:     o.CheckStalled,
		checkLink:        o.CheckLink,
		mayLead:          o.MayLead,
		snapshotSlots:    make(chan struct{}, maxSnapshotTransfers),
		done:             o.Done,
	}
}

// advertisingLayer wraps the cluster port so that Addr returns the advertised address instead of the listen address.
type advertisingLayer struct {
	raft.StreamLayer
	address raft.ServerAddress
}

// Addr implements net.Listener.
func (l *advertisingLayer) Addr() net.Addr { return advertisedAddr(l.address) }

// advertisedAddr is a net.Addr for the address that peers dial, which need not be a local address.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }

// Addresses holds each server's last reported address, which can be newer than the one in the raft configuration.
type Addresses struct {
	mu    sync.Mutex
	known map[raft.ServerID]raft.ServerAddress
}

// Set records a server's address.
func (a *Addresses) Set(id raft.ServerID, address raft.ServerAddress) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.known == nil {
		a.known = map[raft.ServerID]raft.ServerAddress{}
	}
	a.known[id] = address
}

// Forget removes a server's address.
func (a *Addresses) Forget(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.known, id)
}

// LatestOr returns a server's last reported address, or fallback if the server has reported none.
func (a *Addresses) LatestOr(id raft.ServerID, fallback raft.ServerAddress) raft.ServerAddress {
	a.mu.Lock()
	defer a.mu.Unlock()
	if address, ok := a.known[id]; ok {
		return address
	}
	return fallback
}

// dialTarget returns the dial target for a server: its ID and current address.
func (t *Transport) dialTarget(id raft.ServerID, target raft.ServerAddress) (raft.ServerAddress, error) {
	_, target = splitTarget(target)
	target = t.addresses.LatestOr(id, target)
	if t.checkLink != nil {
		if err := t.checkLink(string(target)); err != nil {
			return target, err
		}
	}
	return joinTarget(id, target), nil
}

// sendAsLeader calls send with a server's dial target, if [Options.MayLead] allows it. The approval lasts until the
// term changes or a request fails.
func (t *Transport) sendAsLeader(
	id raft.ServerID, target raft.ServerAddress, term uint64, send func(raft.ServerAddress) error,
) error {
	target, err := t.dialTarget(id, target)
	if err != nil {
		return err
	}

	if approved, _ := t.approvedTerms.Load(id); approved != term {
		_, address := splitTarget(target)
		if err := t.mayLead(address, term); err != nil {
			return err
		}
		t.approvedTerms.Store(id, term)
	}

	if err = send(target); err != nil {
		t.approvedTerms.Store(id, nil) // the key stays while the server is a member
	}
	return err
}

// ForgetNonMembers releases what the transport holds for servers that are no longer members. Raft never closes their
// pooled connections, and can only close those of all servers, so the members are dialed again.
func (t *Transport) ForgetNonMembers(isMember func(id string) bool) {
	for key := range t.approvedTerms.Range {
		if id := key.(raft.ServerID); !isMember(string(id)) {
			t.approvedTerms.Delete(id)
			t.sizeLimits.forget(id)
			t.heartbeatWaiters.notify(id) // no heartbeat will end the wait
			t.CloseStreams()
		}
	}
}

// SetHeartbeatHandler implements raft.Transport. Raft calls it just before starting its goroutines, so it also runs the
// OnRaftStarting callback.
func (t *Transport) SetHeartbeatHandler(handler func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(handler)
	t.starting()
}

// AppendEntries implements raft.Transport. It carries heartbeats as well.
func (t *Transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	err := t.AppendOnce(id, target, args, resp)
	// A heartbeat's success wakes the waiting calls. Any other call that fails waits for a successful heartbeat, and is
	// then repeated.
	switch {
	case isHeartbeat(args):
		if err == nil {
			t.heartbeatWaiters.notify(id)
		}
	case err != nil && t.heartbeatWaiters.await(id, t.done):
		return t.AppendOnce(id, target, args, resp)
	}
	return err
}

// AppendOnce is like AppendEntries but does not wait for an unreachable server to return.
func (t *Transport) AppendOnce(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if err := t.checkStalled(); err != nil {
		return err
	}

	return t.sendAsLeader(id, target, args.Term, func(target raft.ServerAddress) error {
		sentBytes := truncateEntries(args, t.sizeLimits.limitFor(id))
		err := t.NetworkTransport.AppendEntries(id, target, args, resp)
		t.sizeLimits.adjustAfterRequest(id, sentBytes, err)
		return err
	})
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	target, err := t.dialTarget(id, target)
	if err != nil {
		return nil, err
	}
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return newPipeline(p, t, id, target), nil
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.sendAsLeader(id, target, args.Term, func(target raft.ServerAddress) error {
		return t.NetworkTransport.RequestVote(id, target, args, resp)
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if err := t.checkStalled(); err != nil {
		return err
	}
	target, err := t.dialTarget(id, target)
	if err != nil {
		return err
	}
	return t.NetworkTransport.RequestPreVote(id, target, args, resp)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	target, err := t.dialTarget(id, target)
	if err != nil {
		return err
	}
	return t.NetworkTransport.TimeoutNow(id, target, args, resp)
}

// errTooManySnapshots is returned when maxSnapshotTransfers snapshots are already being sent. Raft retries later.
var errTooManySnapshots = errors.New("too many concurrent snapshot transfers")

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	select {
	case t.snapshotSlots <- struct{}{}:
		defer func() { <-t.snapshotSlots }()
	default:
		return errTooManySnapshots
	}

	return t.sendAsLeader(id, target, args.Term, func(target raft.ServerAddress) error {
		return t.NetworkTransport.InstallSnapshot(id, target, args, resp, data)
	})
}

// EncodePeer implements raft.Transport.
func (t *Transport) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	if id == t.self {
		return []byte(t.LocalAddr())
	}
	return []byte(t.addresses.LatestOr(id, address))
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)
