// Package rehearsal marks the context of requests that are decided without any effect: nobody is asked for
// anything, and nothing is stored or counted for others. What cannot do without says so to the [Run].
package rehearsal

import (
	"context"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Run is one decision about one request.
type Run struct {
	// Start is the state that the run reads.
	Start *Start

	limiter *ratelimit.Limiter
	locals  sync.Map

	mu      sync.Mutex
	effects []Effect
	taken   []ratelimit.Decision
	replay  int    // how many of them are those of another run, and are given again
	why     string // it cannot be decided
}

// NewRun makes a run whose rate limits count with limiter alone.
func NewRun(limiter *ratelimit.Limiter, start *Start) *Run {
	return &Run{Start: start, limiter: limiter}
}

// Again is a run of the same request that counts nothing once more.
func (r *Run) Again() *Run {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &Run{Start: r.Start, limiter: r.limiter, taken: r.taken, replay: len(r.taken)}
}

type runKey struct{}

// With has a request be a part of the run.
func (r *Run) With(ctx context.Context) context.Context { return context.WithValue(ctx, runKey{}, r) }

// Of is the run that a request belongs to. It is nil for one that a client waits for.
func Of(ctx context.Context) *Run {
	r, _ := ctx.Value(runKey{}).(*Run)
	return r
}

// Undecided notes why the request cannot be decided. The first reason counts.
func (r *Run) Undecided(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.why == "" {
		r.why = why
	}
}

// Why is what [Run.Undecided] has noted, or "".
func (r *Run) Why() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.why
}

// Take is l.Take for a request that a client waits for. In a run, only that one counts.
func Take(ctx context.Context, l *ratelimit.Limiter, key ratelimit.Key, rule ratelimit.Rule) ratelimit.Decision {
	r := Of(ctx)
	if r == nil {
		return l.Take(key, rule)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replay > 0 {
		d := r.taken[len(r.taken)-r.replay]
		r.replay--
		return d
	}
	d := r.limiter.Take(key, rule)
	r.taken = append(slices.Clip(r.taken), d)
	return d
}
