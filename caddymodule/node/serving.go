package node

import (
	"context"
	"errors"
	"time"
)

// catchUpWait is how long a request or a probe waits for a node that is catching up with its leader.
const catchUpWait = 2 * time.Second

// Serving reports whether the last [Node.CheckServing] has succeeded. It is cheap enough for every request.
func (n *Node) Serving() bool { return n.serving.Load() }

// CheckServing returns nil if the routing table has the cluster's resources. They may be outdated, as on a node
// without a leader.
func (n *Node) CheckServing(ctx context.Context) error {
	if !n.Open() {
		return errors.New("the store is not open yet")
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	index, err := n.Store.CaughtUp(ctx)
	if err == nil {
		_ = n.Gateway.Live(ctx, index) // a resource that fails to compile does not stop the others
		if compiled, _ := n.Gateway.Progress(); compiled < index {
			err = errors.New("this node is still compiling the resources of its cluster")
		}
	}
	n.serving.Store(err == nil)
	return err
}
