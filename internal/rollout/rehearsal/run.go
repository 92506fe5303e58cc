// Package rehearsal marks the context of requests that are replayed without any effect: no other server is called, and
// nothing is stored or counted for other requests. Code that cannot work without an effect calls [Run.MarkUndecided].
//
// run.go has the replay, random.go its random numbers, effects.go the writes that it would have made, cache.go the
// values of dgate/storage that it reads, and limits.go the decisions of rate limits. The findings are counted in
// package candidate.
package rehearsal

import (
	"cmp"
	"context"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Run is one replay of one request.
type Run struct {
	// StartState is the state that the run reads.
	StartState *Start
	// Expired reports whether the run must miss a key in dgate/storage. It may be nil.
	Expired func(key any) bool
	// SkippedRandom has the bytes that the run leaves out at the start of each random sequence. It may be nil.
	SkippedRandom RandomCounts

	replayLimiter *ratelimit.Limiter
	locals        sync.Map
	claimCounts   map[claimID]int // how often each claim was made; guarded by Start.limits.mu

	mu              sync.Mutex
	effects         []Effect
	hits            []any
	randomStreams   map[string]*stream // by purpose
	undecidedReason string             // why the request cannot be decided, or ""
}

// NewRun returns a run. It uses limiter for the rate limits for which the live request has recorded no decision.
func NewRun(limiter *ratelimit.Limiter, start *Start) *Run {
	return &Run{StartState: start, replayLimiter: limiter, claimCounts: map[claimID]int{}}
}

// runKey is the context key of the [Run] of a replay, and of the [Start] of a live request, so that a rate limit needs
// only one lookup.
type runKey struct{}

// AttachTo returns a context that makes a request part of the run.
func (r *Run) AttachTo(ctx context.Context) context.Context {
	return context.WithValue(ctx, runKey{}, r)
}

// RunOf returns the run that a request belongs to, or nil for a live request.
func RunOf(ctx context.Context) *Run {
	r, _ := ctx.Value(runKey{}).(*Run)
	return r
}

// MarkUndecided notes why the replay cannot show whether a change affects the request. The first reason counts.
func (r *Run) MarkUndecided(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.undecidedReason = cmp.Or(r.undecidedReason, why)
}

// UndecidedReason returns the reason that [Run.MarkUndecided] has recorded, or "".
func (r *Run) UndecidedReason() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.undecidedReason
}
