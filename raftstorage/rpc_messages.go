package raftstorage

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Members can exchange transient messages that bypass the log. See [Config.Told].

// Prefixes of RPC names. The full name is the prefix followed by the message's subject.
const (
	methodTell = "tell-"
	methodAsk  = "ask-"
)

// ID returns this node's server ID, or "" while the store is not open.
func (n *Node) ID() string {
	s, err := n.currentStore()
	if err != nil {
		return ""
	}
	return string(s.id())
}

// Others lists the other members of the cluster, by id.
func (n *Node) Others() (ids []string) {
	s, err := n.currentStore()
	if err != nil {
		return nil
	}
	for _, server := range s.membership.servers() {
		if server.ID != s.id() {
			ids = append(ids, string(server.ID))
		}
	}
	return ids
}

// Tell sends a message of up to 4 MiB to another member and returns once its handler for subject has run.
func (n *Node) Tell(ctx context.Context, id, subject string, message []byte) error {
	return n.callMember(ctx, id, methodTell+subject, message, nil)
}

// Ask sends a question about a subject to another member, and decodes the response into result. See [Config.Asked].
func (n *Node) Ask(ctx context.Context, id, subject string, question, result any) error {
	return n.callMember(ctx, id, methodAsk+subject, question, result)
}

// AskLeader is like [Node.Ask] for the leader, which may be this node. It does not wait for an election.
func (n *Node) AskLeader(ctx context.Context, subject string, question, result any) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}

	current, _ := s.leadership.get()
	if !current.known() {
		return s.rpc.noLeaderError(nil)
	}
	_, err = s.rpc.callLeaderOnce(ctx, current, methodAsk+subject, question, result)
	return err
}

// NameOf returns the name of a member, or its id if it has none.
func (n *Node) NameOf(id string) string {
	s, err := n.currentStore()
	if err != nil {
		return id
	}
	records, _, _ := s.membership.readMemberRecords() // on error, fall back to the ID
	return cmp.Or(records[id].Name, id)
}

// callMember calls an RPC method on the member with the given server ID.
func (n *Node) callMember(ctx context.Context, id, method string, in, out any) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}

	server, found := findServer(s.membership.servers(), id)
	if !found {
		return resource.Errorf(resource.NotFound, "no member %s", id)
	}
	return s.rpc.callPeer(ctx, s.membership.lastKnownAddress(server), method, in, out)
}

// tellMethod adapts a [Config.Told] handler to an RPC method.
func tellMethod(handler func(from string, message []byte) error) method {
	return func(_ context.Context, from peer.Identity, r *http.Request) (any, error) {
		message, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxMessage))
		if err != nil {
			return nil, fmt.Errorf("read message from server %s: %w", from.ServerID, err)
		}
		return nil, handler(from.ServerID, message)
	}
}

// askMethod adapts a [Config.Asked] handler to an RPC method.
func askMethod(handler func(ctx context.Context, question []byte) (any, error)) method {
	return func(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
		question, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxMessage))
		if err != nil {
			return nil, fmt.Errorf("read question from server %s: %w", from.ServerID, err)
		}
		return handler(ctx, question)
	}
}
