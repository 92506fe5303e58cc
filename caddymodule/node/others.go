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
)

// others exchanges messages on one subject with the other nodes of the cluster.
type others struct {
	store   *raftstorage.Node
	subject string
}

// Self returns the ID of this node.
func (o others) Self() string { return o.store.ID() }

// Others returns the IDs of the other nodes.
func (o others) Others() []string { return o.store.Others() }

// Tell sends a message to another node.
func (o others) Tell(ctx context.Context, to string, message []byte) error {
	return o.store.Tell(ctx, to, o.subject, message)
}

// NameOf returns the name of a node.
func (o others) NameOf(id string) string { return o.store.NameOf(id) }

// Ask sends a request to another node and returns its response.
func (o others) Ask(ctx context.Context, id string, request []byte) (response []byte, err error) {
	err = o.store.Ask(ctx, id, o.subject, request, &response)
	return response, err
}
