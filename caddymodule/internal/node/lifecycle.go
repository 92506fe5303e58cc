package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// StartTimeout limits how long a script or a reload waits for the store. stopTimeout limits each stage of closing the
// node.
const (
	StartTimeout = 30 * time.Second
	stopTimeout  = 10 * time.Second
)

// Open reports whether the store is open.
func (n *Node) Open() bool {
	select {
	case <-n.Ready:
		return true
	default:
		return false
	}
}

// Opened opens the store if necessary, and returns a writer for it. If ctx is canceled, Opened returns early but the
// store continues to open, since other callers may be waiting for it.
func (n *Node) Opened(ctx context.Context) (*change.Writer, error) {
	if n.Open() {
		return n.Writer(), nil
	}

	started := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), StartTimeout)
		defer cancel()
		started <- n.Start(ctx)
	}()

	select {
	case err := <-started:
		return n.Writer(), err
	case <-ctx.Done():
		return nil, fmt.Errorf("open the store: %w", context.Cause(ctx))
	}
}

// Start opens the store, waits until the stored resources are being served, and unlocks the secrets. It does nothing if
// the store is already open.
func (n *Node) Start(ctx context.Context) error {
	opened, err := n.openAndServe(ctx)
	if opened {
		n.Unlock(ctx)
	}
	return err
}

// openAndServe opens the store, builds the first routing table and starts the background work. opened reports whether
// this call has done so: it is false after an error, or if the store was already open.
func (n *Node) openAndServe(ctx context.Context) (opened bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false, errors.New("the store has been closed")
	}
	if n.started {
		return false, nil
	}

	if err := n.Store.Open(ctx); err != nil {
		return false, err // the error already names the store
	}
	keepSavingRateLimits, err := n.loadLimits()
	if err != nil {
		return false, err
	}
	follower, err := n.Gateway.CompileStored(n.Store.DB())
	if err != nil {
		return false, fmt.Errorf("read the store: %w", err)
	}
	followCachePurges, err := n.watchPurges()
	if err != nil {
		return false, fmt.Errorf("read the store: %w", err)
	}

	n.started = true
	n.startBackground(follower, keepSavingRateLimits, followCachePurges)

	close(n.Ready)
	n.Storage.serveOtherProcesses()
	n.logger().Info("serving stored resources",
		zap.String("data", n.dataLocation.String()),
		zap.Uint64("index", n.Gateway.Table().Index),
	)
	return true, nil
}

// startBackground starts the work that runs until [Node.close] stops it. n.mu must be held.
func (n *Node) startBackground(
	follower *gateway.Follower, keepSavingRateLimits, followCachePurges func(context.Context),
) {
	ctx, cancel := context.WithCancel(context.Background())
	n.stopBackground = cancel

	n.startLimits(ctx, keepSavingRateLimits) // must run before any change is applied to the routing table
	n.startStats(ctx)
	go n.followStore(ctx, follower)
	n.background.Go(func() { n.Keys.Watch(ctx, n.onDataKeysUnlocked) })
	n.background.Go(func() { followCachePurges(ctx) })
	n.startSchedules(ctx)
	n.background.Go(func() { n.Backups.Run(ctx) })
	n.background.Go(func() { n.watchExpiry(ctx) })
	n.background.Go(func() { n.followCandidates(ctx) })
	go n.emitChanges(ctx, n.Store.DB().Subscribe(n.Gateway.Table().Index))
	n.Certs.Start(ctx)
}

// followStore keeps the gateway's table up to date until the node is closed.
func (n *Node) followStore(ctx context.Context, follower *gateway.Follower) {
	defer close(n.followDone)
	if err := follower.Follow(ctx); err != nil {
		n.logger().Error(
			"failed to read the store; keeping the current routing table", zap.Error(err), event.TaskStateField("routing"),
		)
	}
}

// Destruct implements [caddy.Destructor]. It closes the node once no configuration uses it. If the process is exiting,
// closing is deferred; see [Node.deferCloseIfExiting].
func (n *Node) Destruct() error {
	if n.deferCloseIfExiting() {
		return nil
	}
	return n.close()
}

// close waits for the scripts that may still need the store, stops the background work, and then closes the store.
func (n *Node) close() error {
	finishCtx, cancelFinish := context.WithTimeout(context.Background(), stopTimeout)
	n.Gateway.Drain(finishCtx)
	cancelFinish()

	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()

	err := n.Storage.close()
	if n.started {
		n.endSchedules()
		if caddy.Exiting() {
			n.stepDown()
		}
		n.stopBackground()
		n.Gateway.Tail.Close() // ends the live streams of requests and script logs
		<-n.followDone
		n.background.Wait()
		n.Certs.Wait()
		select {
		case <-n.emitChangesDone:
		case <-ctx.Done(): // an event handler is still busy
		}
	}
	return errors.Join(err, n.Store.Close(ctx))
}

var _ caddy.Destructor = (*Node)(nil)
