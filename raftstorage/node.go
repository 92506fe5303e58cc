package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Errors of a node that is closed or not open yet.
var (
	// ErrClosed is wrapped by the errors of calls made after Close.
	ErrClosed = errors.New("the store is closed")
	// ErrNotOpen is wrapped by the errors of calls made before Open has succeeded.
	ErrNotOpen = errors.New("the store is not open")
)

// Node is one member of the replicated store. All methods may be called from several goroutines.
type Node struct {
	cfg Config

	configureMu sync.Mutex // held by Configure

	mu          sync.Mutex   // guards the fields below; held only briefly
	cluster     *Cluster     // the configuration that the next Open uses
	pendingOpen *openAttempt // an Open that is under way
	store       *store       // set while open
	closed      chan struct{}
	closing     bool
	err         error // the result of Close
}

// openAttempt is one try to open the store; several callers can wait for it.
type openAttempt struct {
	done chan struct{}
	err  error
}

// New makes a node. It does no I/O at all: see [Node.Open].
func New(cfg Config) *Node {
	cfg = cfg.withDefaults()
	return &Node{cfg: cfg, cluster: cfg.Cluster, closed: make(chan struct{})}
}

// Open opens the store, creating it if needed, and returns when the state can be read. A new store accepts writes by
// then; an existing store may need a moment longer. Rebuilding a large state can take minutes, and Open gives up after
// ten minutes.
//
// Open may be called any number of times, also after a failure. If ctx ends first, opening continues in the background,
// and the next call waits for it.
//
// If another process has the directory open, the error names that process. After Close, the error is [ErrClosed].
func (n *Node) Open(ctx context.Context) error {
	if err := n.cfg.check(); err != nil {
		return err
	}

	attempt, err := n.startOrJoinOpen()
	if err != nil || attempt == nil {
		return err
	}

	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.timing.openTimeout, errors.New("timed out"))
	defer cancel()
	select {
	case <-attempt.done:
		return attempt.err
	case <-ctx.Done():
		return fmt.Errorf("open store: %w", context.Cause(ctx))
	}
}

// startOrJoinOpen returns the attempt to open the store that is under way, after starting one if necessary. It returns
// nil if the store is open already.
func (n *Node) startOrJoinOpen() (*openAttempt, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closing {
		return nil, closedError()
	}
	if n.store != nil {
		return nil, nil
	}

	if n.pendingOpen == nil {
		n.pendingOpen = &openAttempt{done: make(chan struct{})}
		go n.open(n.pendingOpen)
	}
	return n.pendingOpen, nil
}

// open makes one attempt to open the store and reports the result in a. It runs in its own goroutine.
func (n *Node) open(a *openAttempt) {
	ctx, cancel := context.WithTimeoutCause(
		context.Background(), n.cfg.timing.openTimeout, errors.New("no leader was elected in time"),
	)
	defer cancel()

	n.mu.Lock()
	cluster := n.cluster
	n.mu.Unlock()
	s, err := openStore(ctx, n.cfg, cluster)

	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		a.err = fmt.Errorf("open store: %w", err)
	} else {
		n.store = s
	}
	n.pendingOpen = nil
	close(a.done)
}

// currentStore returns the open store, or a no_leader error.
func (n *Node) currentStore() (*store, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.closing:
		return nil, closedError()
	case n.store == nil:
		return nil, &resource.Error{Code: resource.NoLeader, Message: ErrNotOpen.Error(), Err: ErrNotOpen}
	}
	return n.store, nil
}

func closedError() error {
	return &resource.Error{Code: resource.NoLeader, Message: ErrClosed.Error(), Err: ErrClosed}
}

// DB is the state of this node. It is nil until Open succeeded.
func (n *Node) DB() *state.DB {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.store == nil {
		return nil
	}
	return n.store.db
}

// Snapshot takes a snapshot now and compacts the log. It does nothing if there are no new entries.
func (n *Node) Snapshot() error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	return s.raftNode.Load().snapshot()
}

// StepDown transfers leadership to another voter, if this node is the leader and another voter exists. It takes at most
// 3 s. Call it early in a shutdown, so that the cluster need not wait for an election.
func (n *Node) StepDown(ctx context.Context) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	return s.stepDown(ctx)
}

// Close rejects new proposals, waits up to 2 s for running ones, transfers leadership, stops raft, and syncs and closes
// the files. It may be called any number of times, and before Open. If ctx is done first, Close returns its cause and
// closing continues in the background.
func (n *Node) Close(ctx context.Context) error {
	n.mu.Lock()
	if !n.closing {
		n.closing = true
		go n.close(n.pendingOpen)
	}
	n.mu.Unlock()

	select {
	case <-n.closed:
		return n.err
	case <-ctx.Done():
		return fmt.Errorf("close store: %w", context.Cause(ctx))
	}
}

// close waits for any Open in progress and then closes the store. It runs once, in its own goroutine.
func (n *Node) close(opening *openAttempt) {
	defer close(n.closed)
	if opening != nil {
		<-opening.done
	}

	n.mu.Lock()
	s := n.store
	n.mu.Unlock()
	if s == nil {
		return
	}

	if err := s.close(); err != nil {
		n.err = fmt.Errorf("close store: %w", err)
	}
}
