package tail

import (
	"context"
	"sync"
	"time"
)

// maxQueued is how many events wait for a slow reader. The next ones are left out, and counted.
const maxQueued = 1000

// Batch has the events since the previous batch.
type Batch struct {
	Events []Event `json:"events,omitempty"`
	// Missed is the number of events that were dropped.
	Missed uint64 `json:"missed,omitempty"`
	// Since is set on a first batch that has the failed requests since that time. Missing names the nodes whose failed
	// requests that batch lacks.
	Since   time.Time `json:"since,omitzero"`
	Missing []string  `json:"missing,omitempty"`
	// Error is set on a last batch that says why the server ends the stream, such as an expired token.
	Error string `json:"error,omitempty"`
}

// queue has the events that one reader waits for.
type queue struct {
	filter Filter

	mu    sync.Mutex
	batch Batch
	ready chan struct{} // has a value while there is something in batch
}

func newQueue(f Filter) *queue { return &queue{filter: f, ready: make(chan struct{}, 1)} }

// add appends the events that fit. It adds the number of the others, and missed, to the batch's Missed. It never
// blocks.
func (q *queue) add(missed uint64, events ...Event) {
	q.mu.Lock()
	defer q.mu.Unlock()

	taken := events[:min(len(events), maxQueued-len(q.batch.Events))]
	q.batch.Events = append(q.batch.Events, taken...)
	q.batch.Missed += missed + uint64(len(events)-len(taken))

	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// awaitBatch waits for events and returns all of them. It returns false if ctx ends first.
func (q *queue) awaitBatch(ctx context.Context) (Batch, bool) {
	select {
	case <-q.ready:
	case <-ctx.Done():
		return Batch{}, false
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.batch
	q.batch = Batch{}
	return batch, true
}
