package change

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Turns lets the changes of one node use a document one after the other, in the order of their arrival. All writers of
// a node share one. The zero value is ready to use.
type Turns struct {
	mu     sync.Mutex
	queues map[resource.Key]*turnQueue // only for documents that a change has or waits for
}

// turnQueue is the queue for one document.
type turnQueue struct {
	taken   chan struct{} // full while a change has its turn
	changes int           // counts that change and the waiting ones; guarded by [Turns.mu]
}

// take waits until the caller has its turn at all the documents, and returns a function that ends these turns. If ctx
// ends first, take returns an error, and the caller has no turn.
func (t *Turns) take(ctx context.Context, documents []resource.Key) (end func(), err error) {
	// All changes take their turns in the same order, so that no two wait for each other.
	documents = slices.SortedFunc(slices.Values(documents), func(a, b resource.Key) int {
		return strings.Compare(a.String(), b.String())
	})
	documents = slices.Compact(documents)

	var held []*turnQueue
	end = func() {
		for i, queue := range held {
			<-queue.taken
			t.leave(documents[i], queue)
		}
	}

	for _, key := range documents {
		queue := t.join(key)
		select {
		case queue.taken <- struct{}{}:
			held = append(held, queue)
		case <-ctx.Done():
			t.leave(key, queue)
			end()
			return nil, contendedError(key)
		}
	}
	return end, nil
}

// join counts a change as a member of a document's queue, and returns the queue.
func (t *Turns) join(key resource.Key) *turnQueue {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.queues == nil {
		t.queues = map[resource.Key]*turnQueue{}
	}
	if t.queues[key] == nil {
		t.queues[key] = &turnQueue{taken: make(chan struct{}, 1)}
	}

	queue := t.queues[key]
	queue.changes++
	return queue
}

// leave undoes [Turns.join].
func (t *Turns) leave(key resource.Key, queue *turnQueue) {
	t.mu.Lock()
	defer t.mu.Unlock()

	queue.changes--
	if queue.changes == 0 {
		delete(t.queues, key)
	}
}
