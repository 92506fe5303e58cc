package raftstorage

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// formHost adapts membership to [form.Host].
type formHost struct{ ms *membership }

var _ form.Host = formHost{}

// Self implements [form.Host].
func (h formHost) Self() (self form.Server, expect int) {
	if c := h.ms.clusterConfig(); c != nil {
		expect = c.Expect
	}
	return form.Server{ID: string(h.ms.id()), Address: h.ms.advertisedAddress()}, expect
}

// Cluster implements [form.Host].
func (h formHost) Cluster() (id string, member bool) {
	return h.ms.db.ClusterID(), len(h.ms.servers()) > 0
}

// Call implements [form.Host].
func (h formHost) Call(ctx context.Context, address, method string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, h.ms.timing.queryTimeout)
	defer cancel()
	return h.ms.callPeer(ctx, address, method, in, out)
}

// Begin implements [form.Host]. It bootstraps the cluster that the servers in p have agreed to form. It restarts raft
// in the background, because a restart waits for the calling goroutine to exit and would deadlock. After a failure, the
// next bootstrap round retries.
func (h formHost) Begin(p form.Proposal) error {
	ms := h.ms
	var servers []raft.Server
	for _, server := range p.Servers {
		servers = append(servers, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(server.ID), Address: raft.ServerAddress(server.Address),
		})
		if server.ID != string(ms.id()) {
			ms.contacts.recordAddress(server.ID, server.Address, time.Now())
		}
	}

	if !ms.forming.CompareAndSwap(false, true) {
		return nil // a bootstrap is already running
	}

	ms.log().Info("bootstrapping a new cluster", zap.String("cluster", p.Cluster), zap.Int("servers", len(servers)))
	ms.runInBackground(func() {
		defer ms.forming.Store(false)
		// Pledge.Begin fails if p was withdrawn before this goroutine could stop raft.
		err := ms.restartRaft(func() error {
			return ms.pledge.Begin(p.Cluster, func() error { return ms.bootstrapAs(servers) })
		})
		if err != nil {
			ms.log().Error("failed to bootstrap the cluster; retrying", zap.Error(err))
		}
	})
	return nil
}

// serveForming returns the handler for a bootstrap RPC.
func (ms *membership) serveForming(name string) method {
	return withJSON(func(_ context.Context, from peer.Identity, p form.Proposal) (any, error) {
		return ms.bootstrapper.HandleRPC(name, from.ServerID, p)
	})
}
