package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// errClosing means that the table will not be updated again. Its code tells a writer that nothing was changed.
var errClosing = resource.Errorf(resource.NoLeader, "this node is shutting down; try another one")

// progress tracks which revision of the store is live, and lets callers wait for one.
type progress struct {
	mu      sync.Mutex
	index   uint64
	problem error
	ended   bool          // the node is closing, so index will not change again
	changed chan struct{} // closed when index or ended changes
}

func (p *progress) init() { p.changed = make(chan struct{}) }

// advanceTo records that everything up to index is live, except for what problem describes. The index decreases if a
// diverged state has been replaced.
func (p *progress) advanceTo(index uint64, problem error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index = index
	p.problem = problem
	close(p.changed)
	p.changed = make(chan struct{})
}

// end records that no later revision will become live.
func (p *progress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	close(p.changed)
	p.changed = make(chan struct{})
}

// wait blocks until index is live or ctx is done. It returns the error, if any, from compiling that revision or a later
// one, or errClosing if index will never be live.
func (p *progress) wait(ctx context.Context, index uint64) error {
	for {
		p.mu.Lock()
		reached := p.index >= index
		problem := p.problem
		ended := p.ended
		changed := p.changed
		p.mu.Unlock()

		if reached {
			return problem
		}
		if ended {
			return errClosing
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait until index %d is live: %w", index, context.Cause(ctx))
		}
	}
}

// WaitUntilLive blocks until this node routes by index or a later revision, or ctx is done. It also returns the error
// of a table that failed to compile, in which case the previous one still serves.
//
// A closing node still completes the writes in flight, but no longer compiles them. WaitUntilLive then returns nil at
// once, because that node accepts no more requests that it could route by the older table.
func (g *Gateway) WaitUntilLive(ctx context.Context, index uint64) error {
	err := g.liveProgress.wait(ctx, index)
	if errors.Is(err, errClosing) {
		return nil
	}
	return err
}

// LastCompileResult returns the revision of the store that was compiled last, and the error from compiling it.
func (g *Gateway) LastCompileResult() (index uint64, problem error) {
	g.liveProgress.mu.Lock()
	defer g.liveProgress.mu.Unlock()
	return g.liveProgress.index, g.liveProgress.problem
}

// AwaitCurrentTable returns the table once it has every routing change in db, or nil if none is loaded.
func (g *Gateway) AwaitCurrentTable(ctx context.Context, db *state.DB) (*Table, error) {
	table := g.table.Load()
	if table == nil {
		return nil, nil
	}

	pending, missed, err := db.Subscribe(table.Index).Poll()
	if err != nil {
		return nil, err
	}

	// Find the last change that affects routing. If the subscription has missed changes, wait for any newer table.
	// Without either, index stays 0, which needs no wait.
	var index uint64
	if missed {
		index = min(table.Index+1, db.AppliedIndex())
	}
	for _, c := range pending {
		if slices.ContainsFunc(c.Keys, func(k resource.Key) bool { return IsRoutedKind(k.Kind) }) {
			index = c.Index
		}
	}

	// A table that failed to compile must not block the change that repairs it.
	err = g.liveProgress.wait(ctx, index)
	canceled := err != nil && ctx.Err() != nil
	if canceled || errors.Is(err, errClosing) {
		return nil, err
	}
	return g.table.Load(), nil
}
