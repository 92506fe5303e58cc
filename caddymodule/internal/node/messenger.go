package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// Subjects of the messages between nodes.
const (
	limitsSubject    = "limits"
	tailSubject      = "tail"
	healthSubject    = "health"
	statsSubject     = "stats"
	selfCheckSubject = "self-check"
	rewrapSubject    = "rewrap"
	refusalsSubject  = "refusals"
	leaseSubject     = "lease"
)

// messenger exchanges messages on one subject with the other nodes of the cluster.
type messenger struct {
	store   *raftstorage.Node
	subject string
}

// Self returns the ID of this node.
func (m messenger) Self() string { return m.store.ID() }

// Others returns the IDs of the other nodes.
func (m messenger) Others() []string { return m.store.Others() }

// Tell sends a message to another node.
func (m messenger) Tell(ctx context.Context, to string, message []byte) error {
	return m.store.Tell(ctx, to, m.subject, message)
}

// NameOf returns the name of a node.
func (m messenger) NameOf(id string) string { return m.store.NameOf(id) }

// Ask sends a request to another node and returns its response.
func (m messenger) Ask(ctx context.Context, id string, request []byte) (response []byte, err error) {
	err = m.store.Ask(ctx, id, m.subject, request, &response)
	return response, err
}

// askLeader sends a request to the leader and decodes its response.
func (m messenger) askLeader(ctx context.Context, request, response any) error {
	return m.store.AskLeader(ctx, m.subject, request, response)
}
