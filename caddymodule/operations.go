package caddymodule

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// operations implements the admin API's cluster operations, mostly by delegating to the Raft node.
type operations struct {
	*raftstorage.Node
	app *App
}

// Operations implements [adminext.App].
func (a *App) Operations() adminext.Cluster { return operations{a.node.Store, a} }

// Members implements [adminext.Cluster]. It combines Raft's list of members with their self-checks. The list always
// includes this node. If Raft cannot list the members, the list has only this node, with the error as its problem.
func (o operations) Members(ctx context.Context) ([]adminext.Member, error) {
	var selfChecks map[string]node.PeerCheck
	var wg sync.WaitGroup
	wg.Go(func() { selfChecks = o.app.node.PeerChecks(ctx) })
	raftMembers, err := o.Node.Members(ctx)
	wg.Wait()
	selfChecks[o.ID()] = node.PeerCheck{
		Failed:      o.app.node.SelfCheck().FailedChecks(),
		WithoutJoin: o.Status().WithoutJoin,
	}
	if err != nil {
		return []adminext.Member{o.selfMember(err.Error())}, nil
	}

	leaderless := !slices.ContainsFunc(raftMembers, func(m raftstorage.Member) bool { return m.Leader })
	self := o.selfMember("it is not a member") // the problem is shown only if Raft does not list this node

	members := make([]adminext.Member, 0, len(raftMembers)+1)
	for _, m := range raftMembers {
		check := selfChecks[m.ID]
		if leaderless { // every member then fails this check, and the cluster status reports that once
			check.Failed = slices.DeleteFunc(
				check.Failed,
				func(name string) bool { return name == adminapi.CheckLeader },
			)
		}

		member := describeMember(m, check)
		if m.Self {
			member.Name = cmp.Or(m.Name, self.Name)
			member.Version = cmp.Or(m.Version, self.Version)
		}
		members = append(members, member)
	}

	if !slices.ContainsFunc(members, func(m adminext.Member) bool { return m.Self }) {
		members = append(members, self)
	}
	return members, nil
}

// describeMember combines what Raft knows about a member with the member's self-check. Of several problems, it reports
// the most serious.
func describeMember(m raftstorage.Member, check node.PeerCheck) adminext.Member {
	problem := m.Problem
	// A failed self-check is more important than the note that a node is a spare, which waits to become a voter.
	if len(check.Failed) > 0 && (problem == "" || adminapi.IsSpareProblem(problem)) {
		problem = adminapi.DescribeFailedChecks(check.Failed)
	}
	// The least serious problem is that the member's Caddyfile has a cluster block without the option "join".
	if problem == "" && m.Storage == "ok" && check.WithoutJoin {
		problem = adminapi.ProblemWithoutJoin
	}

	return adminext.Member{
		ID:           m.ID,
		Name:         m.Name,
		Address:      m.Address,
		Role:         string(m.Role),
		Leader:       m.Leader,
		Self:         m.Self,
		Reachable:    m.Reachable,
		Exiting:      m.Exiting,
		Version:      m.Version,
		Applied:      m.Applied,
		Lag:          m.Lag,
		Hash:         m.Hash,
		LastContact:  m.LastContact,
		Storage:      m.Storage,
		Problem:      problem,
		FailedChecks: check.Failed,
		Apart:        m.Apart, // why it has no leader although its peers are running
		ClusterID:    m.Cluster,
	}
}

const noSecretMessage = "this node has no cluster secret, so no node can join it; generate one with dgate-cli cluster token " +
	"--new, set it in Caddy's environment, add these lines at the top of the Caddyfile, and reload: " +
	"{\n\tdgate {\n\t\tcluster {\n\t\t\tsecret {env.DGATE_CLUSTER_SECRET}\n\t\t}\n\t}\n}"

// selfMember builds this node's entry in the member list from its local status. problem becomes the entry's Problem
// field, unless the node is standalone.
func (o operations) selfMember(problem string) adminext.Member {
	status := o.Status()
	m := adminext.Member{
		ID:        status.ID,
		Name:      cmp.Or(status.Name, status.ID),
		Address:   status.Address,
		Role:      string(raftstorage.Voter),
		Leader:    status.Leader != "" && status.Leader == status.ID,
		Self:      true,
		Reachable: true,
		Version:   o.app.Version(),
		Applied:   status.Applied,
		Hash:      status.Hash,
		Storage:   cmp.Or(status.StorageFailed, "ok"),
		Problem:   problem,
	}

	switch {
	case status.Edge:
		m.Role = string(raftstorage.Edge)
	case status.Members == 0 && o.app.cluster != nil, status.Removed: // it has not joined yet, or was removed
		m.Role = string(raftstorage.NonVoter)
	}

	if o.app.cluster == nil {
		m.Problem = "" // standalone, as configured
	}
	return m
}

// Backup implements [adminext.Cluster].
func (o operations) Backup(ctx context.Context, w io.Writer) error {
	_, err := o.Node.Backup(ctx, w)
	return err
}

// Restore implements [adminext.Cluster]. Like any write, it returns once this node's routing reflects the change.
func (o operations) Restore(ctx context.Context, r io.Reader) error {
	db := o.DB() // get the DB now, because DB returns nil once the store closes
	if err := o.Node.Restore(ctx, r); err != nil {
		return err
	}

	// Wait for the routing table to reflect the restore, and fail only if ctx ends first. Resources that do not compile
	// are reported by the node status in the admin API's response.
	if err := o.app.node.Gateway.WaitUntilLive(ctx, db.Changelog().LatestIndex); err != nil && ctx.Err() != nil {
		return &resource.Error{
			Code: resource.IndexTimeout, Message: "the backup is restored, but not active on this node yet", Err: err,
		}
	}
	return nil
}

// CheckSecrets implements [adminext.Cluster].
func (o operations) CheckSecrets(backup io.Reader) error {
	return o.app.node.Keys.CheckSecrets(backup)
}

// SealerOfBackup implements [adminext.Cluster].
func (o operations) SealerOfBackup(sealID string, dataKeys []state.Record) *keyring.BackupSealer {
	return o.app.node.Keys.SealerOfBackup(sealID, dataKeys)
}

// DropUnreadable implements [adminext.Cluster].
func (o operations) DropUnreadable(w io.Writer, backup io.Reader) (dropped []string, err error) {
	if o.hasWrongKey() {
		return nil, errors.New("another node can decrypt what this one cannot, so the key is not lost: " +
			"give this node the same encryption_key or cluster secret")
	}
	return o.app.node.Keys.DropUnreadable(w, backup)
}

// hasWrongKey reports whether this node cannot decrypt the store's secrets, although another node can.
func (o operations) hasWrongKey() bool {
	if o.app.node.Keys.LockedReason() == "" {
		return false
	}

	for _, check := range o.app.node.PeerChecks(context.Background()) {
		if check.Serving && !slices.Contains(check.Failed, adminapi.CheckSecrets) {
			return true
		}
	}
	return false
}

// Token implements [adminext.Cluster]. The token has the cluster's name and secret, and the addresses of this node and
// the voters.
func (o operations) Token(ctx context.Context) (string, error) {
	conf := o.app.cluster
	switch {
	case conf != nil && conf.Secret == nil && conf.Files != nil: // Files are the certificates for mutual TLS
		return "", resource.Errorf(
			resource.Conflict,
			"this cluster uses mutual TLS with its own certificates instead of a secret, so there is no token: a new "+
				"node needs a certificate from the same CA in tls, the same encryption_key, and join",
		)
	case conf == nil || conf.Secret == nil:
		return "", resource.Errorf(resource.Conflict, noSecretMessage)
	}

	token := peer.Token{Cluster: cluster.Name(conf), Secret: conf.Secret.Text()}
	members, err := o.Members(ctx)
	if err != nil {
		return "", err
	}

	for _, m := range members { // this node first, since it is known to be up
		if m.Self && m.Address != "" {
			token.Addresses = append(token.Addresses, m.Address)
		}
	}
	for _, m := range members {
		if !m.Self && m.Address != "" && m.Role == string(raftstorage.Voter) {
			token.Addresses = append(token.Addresses, m.Address)
		}
	}

	if len(token.Addresses) == 0 {
		return "", resource.Errorf(resource.NoLeader, "this node has no address yet; try again")
	}
	return token.String(), nil
}

var _ adminext.Cluster = operations{}
