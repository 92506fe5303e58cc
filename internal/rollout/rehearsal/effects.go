package rehearsal

import (
	"context"
	"sync"
	"time"
)

// Start is the state in which a live request began. Its replays read that state, so they see neither its own writes nor
// later ones.
type Start struct {
	// Index is the last log entry that the node had applied.
	Index uint64
	// Time is when the request began.
	Time time.Time
	// Seed determines the random numbers and the request ID of the replays.
	Seed string
	// SecretsRead collects, as its keys, the secret values that replays read, so that reports can hide them. It may be
	// nil.
	SecretsRead *sync.Map

	values sync.Map // see [Start.RecordStorageValue]
	limits decisions
}

// StartKey is the context key of the [Start] of a live request that may be replayed.
type StartKey struct{}

// With returns the context for the live request.
func (s *Start) With(ctx context.Context) context.Context {
	return context.WithValue(context.WithValue(ctx, runKey{}, s), StartKey{}, s)
}

// Effect is something that a replay would have written.
type Effect struct {
	// Kind names it in reports, as in "document writes".
	Kind string
	// Target orders the effects of one kind, which may be concurrent.
	Target string
	// Value is compared as JSON.
	Value any
	// Setting marks an effect that neither clients nor stored data show.
	Setting bool
}

// RecordEffect records an effect.
func (r *Run) RecordEffect(e Effect) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.effects = append(r.effects, e)
}

// Effects returns a copy of the recorded effects.
func (r *Run) Effects() []Effect {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Effect(nil), r.effects...)
}

// Local returns the run's value of type T, which is zero at first. Host modules keep the run's own writes there.
func Local[T any](r *Run) *T {
	value, _ := r.locals.LoadOrStore((*T)(nil), new(T)) // a nil *T is a distinct key for each type
	return value.(*T)
}
