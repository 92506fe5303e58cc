package node

import (
	"context"
	"errors"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// catchUpWait is how long a request or a probe waits for a node that is catching up with its leader.
const catchUpWait = 2 * time.Second

// Serving reports whether the last [Node.CheckServing] has succeeded. It is cheap enough for every request.
func (n *Node) Serving() bool { return n.serving.Load() }

// CheckServing returns nil if this node has received its cluster's resources and compiled them into the routing table.
// It does not guarantee that they are current: a node that has lost its leader still passes. Once the store is open,
// it records the result for [Node.Serving].
func (n *Node) CheckServing(ctx context.Context) error {
	if !n.Open() {
		return errors.New("the store is not open yet")
	}

	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	index, err := n.Store.CaughtUp(ctx)
	if err == nil {
		_ = n.Gateway.WaitUntilLive(ctx, index) // a resource that fails to compile does not stop the others
		if compiled, _ := n.Gateway.LastCompileResult(); compiled < index {
			err = errors.New("this node is still compiling the resources of its cluster")
		}
	}

	n.serving.Store(err == nil)
	return err
}

// openedAndCaughtUp is like [Node.Opened], but fails while this node is catching up with its cluster, because its
// documents and secrets may be incomplete. The dgate handler already rejects requests in that state; this check
// covers scripts that run outside that handler.
func (n *Node) openedAndCaughtUp(ctx context.Context) (*change.Writer, error) {
	w, err := n.Opened(ctx)
	if err != nil || n.Serving() {
		return w, err
	}

	canceledCtx, cancel := context.WithCancel(ctx)
	// A canceled context makes CaughtUp return immediately. Waiting would stall status requests, which read the secrets
	// of every service.
	cancel()
	_, err = n.Store.CaughtUp(canceledCtx)
	// A node that is alone in its own cluster has nobody to catch up with. Without a cluster ID, it has no cluster yet.
	if err != nil && (len(n.Store.Others()) > 0 || n.Store.DB().ClusterID() == "") {
		return nil, resource.Errorf(resource.NoLeader, "%v", err)
	}
	return w, nil
}

// compileWait is how long a probe waits for the stored modules to compile after startup.
const compileWait = 500 * time.Millisecond

// CheckCompiled returns nil once the modules that were stored at startup are compiled. Until then, the self-check is
// incomplete. Call it after [Node.CheckServing].
func (n *Node) CheckCompiled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, compileWait)
	defer cancel()
	if n.Gateway.StillStarting() {
		_ = n.Gateway.AwaitModules(ctx) // checked below
	}
	if n.Gateway.StillStarting() {
		return errors.New("this node is still compiling its modules")
	}
	return nil
}
