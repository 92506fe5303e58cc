// Package rehearsal marks the context of requests that are decided without any effect: nobody is asked for
// anything, and nothing is stored or counted for others. What cannot do without says so to the [Run].
package rehearsal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"math/rand/v2"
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
	r.why = cmp.Or(r.why, why)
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
	r.counted(key)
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

// stream is a sequence of random bytes that several goroutines may read.
type stream struct {
	mu     sync.Mutex
	source *rand.ChaCha8
}

// Read implements [io.Reader].
func (s *stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Read(p)
}

type streamKey string

// Random returns the same bytes in each run of a request, so that random ids do not hide differences. Each purpose has
// its own sequence: a new call for one does not shift the others.
func (r *Run) Random(purpose string) io.Reader {
	s, ok := r.locals.Load(streamKey(purpose))
	if !ok {
		s, _ = r.locals.LoadOrStore(streamKey(purpose), &stream{source: rand.NewChaCha8(sha256.Sum256([]byte(r.Start.Seed + purpose)))})
	}
	return s.(*stream)
}

// Decide is l.Decide for a request that a client waits for. In a run, it uses the limiter of the run.
func Decide(ctx context.Context, l *ratelimit.Limiter, claim *ratelimit.Claim) ratelimit.Decision {
	r := Of(ctx)
	if r == nil {
		return l.Decide(claim)
	}
	if claim.Mode == ratelimit.Count || claim.Mode == ratelimit.Below {
		r.counted(claim.Key)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replay > 0 {
		d := r.taken[len(r.taken)-r.replay]
		r.replay--
		d.Receipt = ratelimit.Receipt{} // the first run has refunded it, if that was due
		return d
	}
	d := r.limiter.Decide(claim)
	r.taken = append(slices.Clip(r.taken), d)
	return d
}

// Refund takes back what [Decide] has counted.
func Refund(ctx context.Context, l *ratelimit.Limiter, receipt ratelimit.Receipt) {
	if r := Of(ctx); r != nil {
		l = r.limiter
	}
	l.Refund(receipt)
}

// counted records the counter of a request. Those of replays start at zero, so the decisions alone would not show that
// a change resets a quota, or shares one that is used up.
func (r *Run) counted(key ratelimit.Key) {
	r.Did(Effect{Kind: "the counter of a rate limit", Value: key})
}
