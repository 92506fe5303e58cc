package gateway

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// progress tracks which revision of the store is live, and lets callers wait for one.
type progress struct {
	mu      sync.Mutex
	index   uint64
	problem error
	changed chan struct{} // closed when index changes
}

func (p *progress) init() { p.changed = make(chan struct{}) }

// reach records that everything up to index is live, except for what problem describes. The index decreases if a
// diverged state has been replaced.
func (p *progress) reach(index uint64, problem error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index, p.problem = index, problem
	close(p.changed)
	p.changed = make(chan struct{})
}

// wait blocks until index is live or ctx is done. The error is the one that index or a later
// revision could not be compiled for.
func (p *progress) wait(ctx context.Context, index uint64) error {
	for {
		p.mu.Lock()
		reached, problem, changed := p.index >= index, p.problem, p.changed
		p.mu.Unlock()
		if reached {
			return problem
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait until index %d is live: %w", index, context.Cause(ctx))
		}
	}
}

// Live blocks until this node routes by index or a later revision, or ctx is done. It also returns the error of a table
// that failed to compile, in which case the previous one still serves.
func (g *Gateway) Live(ctx context.Context, index uint64) error { return g.live.wait(ctx, index) }

// Progress returns the revision of the store that was compiled last, and the error of that.
func (g *Gateway) Progress() (index uint64, problem error) {
	g.live.mu.Lock()
	defer g.live.mu.Unlock()
	return g.live.index, g.live.problem
}

// CurrentTable returns the table once it has every routing change in db, or nil if none is loaded.
func (g *Gateway) CurrentTable(ctx context.Context, db *state.DB) (*Table, error) {
	table := g.table.Load()
	if table == nil {
		return nil, nil
	}
	pending, missed, err := db.Subscribe(table.Index).Poll()
	if err != nil {
		return nil, err
	}
	var index uint64
	if missed {
		index = min(table.Index+1, db.Applied())
	}
	for _, c := range pending {
		if slices.ContainsFunc(c.Keys, func(k resource.Key) bool { return Routed(k.Kind) }) {
			index = c.Index
		}
	}
	// A table that failed to compile must not block the change that repairs it.
	if err := g.Live(ctx, index); err != nil && ctx.Err() != nil {
		return nil, err
	}
	return g.table.Load(), nil
}
