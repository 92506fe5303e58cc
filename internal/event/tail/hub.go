package tail

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// renewalInterval is how often a node says that it still watches, and lease how long that holds.
	renewalInterval = 3 * time.Second
	leaseDuration   = 10 * time.Second
	// batchPause is between two batches, so that many requests do not make many.
	batchPause = 100 * time.Millisecond
	// maxWatches is how many of them other nodes can have here at once.
	maxWatches = 64
)

// Cluster is how nodes talk.
type Cluster interface {
	// Self is the id of this node.
	Self() string
	// Others are the ids of the other nodes.
	Others() []string
	// Tell has another node call [Hub.Hear].
	Tell(ctx context.Context, to string, message []byte) error
}

// Hub takes events of this node, and gives them to those who watch, here or on other nodes. What nobody
// watches costs a look at a number.
type Hub struct {
	cluster Cluster

	queueCount   atomic.Int32 // how many queues there are
	mu           sync.Mutex
	queues       map[*queue]bool
	localWatches map[string]*queue      // those of this node, by the id that others answer to
	leases       map[string]*time.Timer // of other nodes, by their ids

	open    context.Context // ends with [Hub.Close]
	close   context.CancelFunc
	serving sync.WaitGroup
}

// New makes a hub. cluster may have no others.
func New(cluster Cluster) *Hub {
	open, end := context.WithCancel(context.Background())
	return &Hub{
		cluster:      cluster,
		queues:       map[*queue]bool{},
		localWatches: map[string]*queue{},
		leases:       map[string]*time.Timer{},
		open:         open,
		close:        end,
	}
}

// Close ends what this node tells others.
func (h *Hub) Close() {
	h.mu.Lock()
	h.close()
	h.mu.Unlock()
	h.serving.Wait()
}

// Watched tells whether anybody watches. Without a hub, nobody does.
func (h *Hub) Watched() bool { return h != nil && h.queueCount.Load() > 0 }

// Add shows an event to those who watch. It never waits for them.
func (h *Hub) Add(e Event) {
	e.Node = h.cluster.Self()
	e.Path = truncate(e.Path)
	e.Host = truncate(e.Host)
	e.Reason = truncate(e.Reason)
	e.Message = truncate(e.Message)
	e.User = truncate(e.User)
	h.mu.Lock()
	defer h.mu.Unlock()
	for q := range h.queues {
		if q.filter.matches(&e) {
			q.add(0, e)
		}
	}
}

// addQueue adds a reader, until leave is called. The caller holds mu, and that of leave does not.
func (h *Hub) addQueue(q *queue) (remove func()) {
	h.queues[q] = true
	h.queueCount.Add(1)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.queues, q)
		h.queueCount.Add(-1)
	}
}

// message is what nodes tell each other: that one watches, with a filter, or what was seen for it.
type message struct {
	Watch  string  `json:"watch"`
	Filter *Filter `json:"filter,omitempty"`
	Batch
}

// Watch calls show with what is seen on all nodes, until ctx ends or show fails. The first batch is empty: from
// then on nothing is missed on this node.
func (h *Hub) Watch(ctx context.Context, filter Filter, show func(Batch) error) error {
	return h.WatchAfter(ctx, filter, nil, show)
}

// WatchAfter is [Hub.Watch] with a first batch of earlier events, unless earlier is nil. That is called once the other
// nodes send their events, and gets the IDs of those that could not be reached. No event of it is shown again.
func (h *Hub) WatchAfter(
	ctx context.Context, filter Filter, earlier func(unreached []string) Batch, show func(Batch) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q := newQueue(filter)
	id := rand.Text()
	h.mu.Lock()
	defer h.addQueue(q)()
	h.localWatches[id] = q
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.localWatches, id)
	}()
	subscription, err := json.Marshal(message{Watch: id, Filter: &filter})
	if err != nil {
		return err
	}
	go h.keepSubscribed(ctx, subscription)
	var first Batch
	if earlier != nil {
		first = earlier(h.broadcast(ctx, subscription))
	}
	shown := make(map[identity]bool, len(first.Events))
	for i := range first.Events {
		shown[first.Events[i].identity()] = true
	}
	if err := show(first); err != nil {
		return err
	}
	for {
		batch, ok := q.take(ctx)
		if !ok {
			return nil
		}
		batch.Events = slices.DeleteFunc(batch.Events, func(e Event) bool { return shown[e.identity()] })
		if err := show(batch); err != nil {
			return err
		}
		waitForBatch(ctx)
	}
}

// keepSubscribed tells the other nodes that this one watches, again and again.
func (h *Hub) keepSubscribed(ctx context.Context, data []byte) {
	tick := time.NewTicker(renewalInterval)
	defer tick.Stop()
	for {
		go h.broadcast(ctx, data)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// broadcast sends a message to the other nodes, and returns those that did not get it.
func (h *Hub) broadcast(ctx context.Context, data []byte) (unreached []string) {
	unreached = slices.Clone(h.cluster.Others())
	var wg sync.WaitGroup
	for i, other := range unreached {
		wg.Go(func() {
			if h.send(ctx, other, data) {
				unreached[i] = ""
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(unreached, func(id string) bool { return id == "" })
}

// send says something to another node. One that is not there is asked again.
func (h *Hub) send(ctx context.Context, to string, data []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, renewalInterval)
	defer cancel()
	return h.cluster.Tell(ctx, to, data) == nil
}

// Hear takes in what another node tells.
func (h *Hub) Hear(from string, data []byte) error {
	var m message
	if err := json.Unmarshal(data, &m); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.Filter == nil {
		if q := h.localWatches[m.Watch]; q != nil {
			q.add(m.Missed, m.Events...)
		}
		return nil
	}
	id := from + "/" + m.Watch
	if timer := h.leases[id]; timer != nil {
		timer.Reset(leaseDuration)
		return nil
	}
	if h.open.Err() != nil {
		return errors.New("this node is shutting down")
	}
	if len(h.leases) >= maxWatches {
		return errors.New("too many tail subscribers on this node")
	}
	ctx, cancel := context.WithCancel(h.open)
	h.leases[id] = time.AfterFunc(leaseDuration, cancel)
	q := newQueue(*m.Filter)
	remove := h.addQueue(q) // before the other node learns that it watches
	h.serving.Go(func() {
		defer remove()
		h.forward(ctx, id, from, m, q)
	})
	return nil
}

// forward tells another node what is seen here, until its lease ends.
func (h *Hub) forward(ctx context.Context, id, to string, m message, q *queue) {
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.leases[id].Stop()
		delete(h.leases, id)
	}()
	for {
		batch, ok := q.take(ctx)
		if !ok {
			return
		}
		if data, err := json.Marshal(message{Watch: m.Watch, Batch: batch}); err != nil || !h.send(ctx, to, data) {
			q.add(batch.Missed + uint64(len(batch.Events)))
		}
		waitForBatch(ctx)
	}
}

// waitForBatch lets events gather.
func waitForBatch(ctx context.Context) {
	select {
	case <-time.After(batchPause):
	case <-ctx.Done():
	}
}
