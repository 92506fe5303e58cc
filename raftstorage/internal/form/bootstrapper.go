package form

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Host is a server that forms a cluster with others.
type Host interface {
	// Self returns this server and the number of servers to bootstrap with (option expect).
	Self() (self Server, expect int)
	// Cluster returns this server's cluster ID, or "", and whether it has a raft configuration.
	Cluster() (id string, member bool)
	// Call calls one of [Methods] on another server. A rejection has the code conflict.
	Call(ctx context.Context, address, method string, in, out any) error
	// Begin bootstraps the proposed cluster on this server, possibly asynchronously. The implementation must do that
	// work in a callback passed to [Pledge.Begin].
	Begin(Proposal) error
}

// Bootstrapper forms a new cluster from servers that do not belong to one yet.
type Bootstrapper struct {
	host         Host
	pledge       *Pledge
	failedRounds int // number of rounds in which not all servers accepted our proposal
}

// New returns a Bootstrapper for host. pledge keeps the promises that host has made to join a proposed cluster.
func New(host Host, pledge *Pledge) *Bootstrapper { return &Bootstrapper{host: host, pledge: pledge} }

// Survey is what this server learned by querying the servers in its join list.
type Survey struct {
	WaitingServers  []Server // servers without a cluster
	ExistingCluster string   // a cluster that another server is in, or ""
	NumListed       int      // how many servers the join list has, this one included
}

// maxFailedRounds is how often this server tries to get all servers to accept its [Proposal] before it withdraws it.
const maxFailedRounds = 4

// proposalStatus is the proposer's response when it is asked what has become of its proposal to form a cluster.
type proposalStatus struct {
	// State is open, gone or formed.
	State string `json:"state"`
}

// The values of proposalStatus.State.
const (
	statusOpen      = "open"
	statusWithdrawn = "gone"
	statusFormed    = "formed"
)

// RunRound runs one step of the bootstrap protocol. It returns the reason why this server must keep waiting, or "" if
// there is a cluster to join or the bootstrap has begun. It is not safe for concurrent use.
func (b *Bootstrapper) RunRound(ctx context.Context, survey Survey) (string, error) {
	promised := b.pledge.Promises().Promised // the proposal that this server has promised to join, or nil
	self, _ := b.host.Self()
	switch {
	case promised == nil && survey.ExistingCluster != "":
		return "", nil // the caller joins that cluster
	case promised == nil:
		return b.proposeIfLowest(ctx, self.ID, survey)
	case promised.Proposer != self.ID:
		return b.pollProposer(ctx, *promised, survey.WaitingServers)
	case survey.ExistingCluster != "" && survey.ExistingCluster != promised.Cluster:
		// This server's proposal is too late, because another cluster exists.
		why := fmt.Sprintf("cluster %s already exists; not bootstrapping another", survey.ExistingCluster)
		return why, b.withdraw(ctx, *promised)
	}
	return b.collectPromises(ctx, *promised) // this server's proposal is pending
}

// proposeIfLowest proposes a new cluster, if [Bootstrapper.chooseServers] allows this server to. Its results are those
// of [Bootstrapper.RunRound].
func (b *Bootstrapper) proposeIfLowest(ctx context.Context, selfID string, survey Survey) (string, error) {
	chosen, why := b.chooseServers(survey)
	if why != "" {
		return why, nil
	}

	proposal, err := b.pledge.propose(selfID, chosen)
	if err != nil {
		return "", err
	}
	b.failedRounds = 0
	return b.collectPromises(ctx, proposal)
}

// chooseServers picks the members of a new cluster: the reachable servers with the lowest IDs. Only the server with the
// lowest ID may propose. If this server must wait, why gives the reason.
func (b *Bootstrapper) chooseServers(survey Survey) (chosen []Server, why string) {
	self, expect := b.host.Self()
	reachable := append([]Server{self}, survey.WaitingServers...)
	// A server without an address is still starting.
	reachable = slices.DeleteFunc(reachable, func(s Server) bool { return s.Address == "" })
	slices.SortFunc(reachable, func(a, b Server) int { return cmp.Compare(a.ID, b.ID) })
	reachable = slices.CompactFunc(reachable, func(a, b Server) bool { return a.ID == b.ID })

	if len(reachable) < expect {
		return nil, fmt.Sprintf(
			"%d of the %d servers needed to bootstrap the cluster are reachable (option expect)",
			len(reachable),
			expect,
		)
	}
	// Two disjoint groups of expect servers could each form a cluster.
	if numServers := max(survey.NumListed, len(reachable)); expect > 1 && numServers >= 2*expect {
		return nil, fmt.Sprintf("the join list has %d servers, so any %d could bootstrap a separate cluster (option "+
			"expect): list fewer than %d until the cluster has formed, or raise expect", numServers, expect, 2*expect)
	}
	if reachable[0].ID != self.ID {
		return nil, fmt.Sprintf("%s, which has the lowest id, forms the cluster", reachable[0].ID)
	}
	return reachable[:expect], ""
}

// collectPromises asks each server in p, which this server has proposed, to promise to join that cluster and no other.
// If all agree, it begins the bootstrap and returns "". Otherwise it returns the reason to keep waiting, and withdraws
// p after a rejection or maxFailedRounds attempts.
func (b *Bootstrapper) collectPromises(ctx context.Context, p Proposal) (string, error) {
	var failures []string
	self, _ := b.host.Self()
	for _, server := range p.Servers {
		if server.ID == self.ID {
			continue
		}

		err := b.host.Call(ctx, server.Address, methodPromise, p, nil)
		if err == nil {
			continue
		}
		failures = append(failures, fmt.Sprintf("%s: %v", server.ID, err))
		if resource.CodeOf(err) == resource.Conflict {
			b.failedRounds = maxFailedRounds // a rejection is final, so withdraw in this round
		}
	}

	if len(failures) == 0 {
		b.failedRounds = 0
		return "", b.host.Begin(p)
	}

	why := "the cluster is not formed yet: " + strings.Join(failures, "; ")
	if ctx.Err() != nil {
		return why, nil // this server is stopping or restarting, so the round does not count as failed
	}

	b.failedRounds++
	if b.failedRounds < maxFailedRounds {
		return why, nil
	}
	b.failedRounds = 0
	return why, b.withdraw(ctx, p)
}

// withdraw permanently abandons this server's proposal, and releases the other servers from their promises to join. A
// server that misses the message finds out in [Bootstrapper.pollProposer]. A proposal cannot be withdrawn once its
// bootstrap has begun.
func (b *Bootstrapper) withdraw(ctx context.Context, p Proposal) error {
	if err := b.pledge.release(p.Cluster); err != nil {
		return err
	}

	self, _ := b.host.Self()
	for _, server := range p.Servers {
		if server.ID != self.ID {
			_ = b.host.Call(ctx, server.Address, methodRelease, p, nil) // best effort: the server also polls
		}
	}
	return nil
}

// pollProposer asks the proposer of p, which this server has promised to join, what has become of it. If p was
// withdrawn, it drops the promise. It returns the reason to keep waiting. waiting are the servers without a cluster.
func (b *Bootstrapper) pollProposer(ctx context.Context, p Proposal, waiting []Server) (string, error) {
	proposer, _ := p.findServer(p.Proposer)
	for _, w := range waiting {
		if w.ID == p.Proposer {
			proposer = w // w has the proposer's current address
		}
	}

	why := fmt.Sprintf("%s forms the cluster", p.Proposer)
	var status proposalStatus
	if err := b.host.Call(ctx, proposer.Address, methodStatus, p, &status); err != nil {
		return fmt.Sprintf(
			"%s, which does not respond (%v); if it is permanently lost, stop this server and delete the file %s in its data directory",
			why,
			err,
			File,
		), nil
	}

	if status.State == statusWithdrawn {
		return why, b.pledge.release(p.Cluster)
	}
	return why, nil
}

// The bootstrap RPCs.
const (
	methodPromise = "promise" // promise to join the proposed cluster and no other
	methodRelease = "release" // the proposal was withdrawn
	methodStatus  = "fate"    // query a proposal's status
)

// Methods returns the RPC names that [Bootstrapper.HandleRPC] handles. Their body is a [Proposal].
func Methods() []string { return []string{methodPromise, methodRelease, methodStatus} }

// HandleRPC handles a bootstrap RPC from the server identified by senderID.
func (b *Bootstrapper) HandleRPC(method, senderID string, p Proposal) (any, error) {
	switch {
	case method == methodStatus:
		return b.statusOf(p)
	case senderID != p.Proposer:
		return nil, resource.Errorf(resource.Unauthorized, "server %s claims to be server %s", senderID, p.Proposer)
	case method == methodRelease:
		return struct{}{}, b.pledge.release(p.Cluster)
	}
	return struct{}{}, b.acceptProposal(p)
}

// acceptProposal promises to join the proposed cluster and no other. It returns a conflict error if this server is
// committed to another cluster, or if the proposal does not match this server's ID, address or expect option.
func (b *Bootstrapper) acceptProposal(proposal Proposal) error {
	self, expect := b.host.Self()
	listedSelf, isListed := proposal.findServer(self.ID)
	clusterID, isMember := b.host.Cluster()
	committedCluster := b.pledge.BoundClusterID(clusterID) // the one that it is in, or has promised to join

	switch {
	case isMember && committedCluster == proposal.Cluster:
		return nil // a delayed request: this server has already joined the proposed cluster
	case isMember:
		return resource.Errorf(resource.Conflict, "this server is in cluster %s", committedCluster)
	case !isListed:
		return resource.Errorf(resource.Conflict, "%s is not the expected server", self.ID)
	case listedSelf.Address != self.Address:
		return resource.Errorf(
			resource.Conflict, "%s has the address %s, not %s", self.ID, self.Address, listedSelf.Address,
		)
	case len(proposal.Servers) != expect:
		return resource.Errorf(resource.Conflict, "%s has expect %d and %s has expect %d: they must be equal",
			self.ID, expect, proposal.Proposer, len(proposal.Servers))
	}
	return b.pledge.promise(proposal)
}

// statusOf reports whether a cluster that this server proposed is pending, formed or withdrawn. Promises.Promised is
// cleared once the cluster exists, so statusOf must read that field before the cluster ID. In the opposite order, it
// could find neither and report a formed cluster as withdrawn.
func (b *Bootstrapper) statusOf(proposal Proposal) (proposalStatus, error) {
	promised := b.pledge.Promises().Promised
	if self, _ := b.host.Self(); proposal.Proposer != self.ID {
		return proposalStatus{}, resource.Errorf(
			resource.Conflict, "%s is not the server %s that made the proposal", self.ID, proposal.Proposer,
		)
	}

	if promised != nil && promised.Cluster == proposal.Cluster {
		return proposalStatus{State: statusOpen}, nil
	}
	if id, _ := b.host.Cluster(); id == proposal.Cluster {
		return proposalStatus{State: statusFormed}, nil
	}
	return proposalStatus{State: statusWithdrawn}, nil
}
