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

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

const (
	// A node renews its subscriptions every renewalInterval. One that is not renewed ends after leaseDuration.
	renewalInterval = 3 * time.Second
	leaseDuration   = 10 * time.Second

	// batchPause is the time between two batches, so that many requests do not cause many messages.
	batchPause = 100 * time.Millisecond

	// maxWatches is how many subscriptions other nodes can have on this one at once.
	maxWatches = 64
)

// Cluster is the transport between the hubs of a cluster.
type Cluster interface {
	// Self returns the id of this node.
	Self() string
	// Others returns the ids of the other nodes.
	Others() []string
	// Tell sends a message to another node, which passes it to [Hub.Hear].
	Tell(ctx context.Context, to string, message []byte) error
}

// Hub receives the events of this node, and passes them to watchers on this or other nodes. Without watchers, it costs
// a request one atomic load; see [Hub.Watched].
type Hub struct {
	cluster Cluster

	queueCount   atomic.Int32 // len(queues), for reading without mu
	mu           sync.Mutex
	queues       map[*queue]bool
	localWatches map[string]*queue      // the watches that began on this node, by their ids
	leases       map[string]*time.Timer // the subscriptions of other nodes, by node and watch id

	lifetime    context.Context // ends with [Hub.Close]
	endLifetime context.CancelFunc
	serving     sync.WaitGroup
}

// New returns a hub. The cluster need not have other nodes.
func New(cluster Cluster) *Hub {
	lifetime, endLifetime := context.WithCancel(context.Background())
	return &Hub{
		cluster:      cluster,
		queues:       map[*queue]bool{},
		localWatches: map[string]*queue{},
		leases:       map[string]*time.Timer{},
		lifetime:     lifetime,
		endLifetime:  endLifetime,
	}
}

// Close ends the subscriptions of other nodes, and waits for their goroutines.
func (h *Hub) Close() {
	h.mu.Lock()
	h.endLifetime()
	h.mu.Unlock()
	h.serving.Wait()
}

// Watched reports whether anybody is watching. It is false for a nil hub.
func (h *Hub) Watched() bool { return h != nil && h.queueCount.Load() > 0 }

// Add passes an event to the watchers. It never waits for them.
func (h *Hub) Add(e Event) {
	e.Node = h.cluster.Self()
	e.Path = text.Truncate(e.Path, maxText)
	e.Host = text.Truncate(e.Host, maxText)
	e.Reason = text.Truncate(e.Reason, maxText)
	e.Message = text.Truncate(e.Message, maxText)
	e.User = text.Truncate(e.User, maxText)
	h.mu.Lock()
	defer h.mu.Unlock()
	for q := range h.queues {
		if q.filter.matches(&e) {
			q.add(0, e) // none were missed
		}
	}
}

// addQueue makes a queue receive events until remove is called. The caller must hold mu, but not when it calls remove.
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

// message is what nodes send each other. With a Filter, it starts or renews the watch with the id Watch. Otherwise it
// has a batch of events for that watch.
type message struct {
	Watch  string  `json:"watch"`
	Filter *Filter `json:"filter,omitempty"`
	Batch
}

// Watch calls show with the events of all nodes, until ctx ends or show fails. The first batch is empty: from then on,
// no event of this node is missed.
func (h *Hub) Watch(ctx context.Context, filter Filter, show func(Batch) error) error {
	return h.WatchWithFirstBatch(ctx, filter, nil, show)
}

// WatchWithFirstBatch is like [Hub.Watch], but if earlierEvents is not nil, its result is the first batch. It is called
// after this node has subscribed to the other nodes, with the IDs of those that could not be reached. An event in the
// first batch is not shown again if it also arrives live.
func (h *Hub) WatchWithFirstBatch(
	ctx context.Context, filter Filter, earlierEvents func(unreached []string) Batch, show func(Batch) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	q := newQueue(filter)
	id := rand.Text()
	removeWatch := h.addLocalWatch(id, q)
	defer removeWatch()

	subscription, err := json.Marshal(message{Watch: id, Filter: &filter})
	if err != nil {
		return err
	}
	go h.keepSubscribed(ctx, subscription)

	var firstBatch Batch
	if earlierEvents != nil {
		unreached := h.broadcast(ctx, subscription)
		firstBatch = earlierEvents(unreached)
	}
	return showBatches(ctx, firstBatch, q, show)
}

// addLocalWatch makes q receive the events of this node, and the batches that other nodes send for the watch id, until
// remove is called.
func (h *Hub) addLocalWatch(id string, q *queue) (remove func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	removeQueue := h.addQueue(q)
	h.localWatches[id] = q

	return func() {
		h.mu.Lock()
		delete(h.localWatches, id)
		h.mu.Unlock()
		removeQueue()
	}
}

// showBatches calls show with first, and then with the batches of q, until ctx ends or show fails. It leaves the events
// of first out of the later batches.
func showBatches(ctx context.Context, first Batch, q *queue, show func(Batch) error) error {
	shown := make(map[eventID]bool, len(first.Events))
	for i := range first.Events {
		shown[first.Events[i].identity()] = true
	}
	if err := show(first); err != nil {
		return err
	}

	for {
		batch, ok := q.awaitBatch(ctx)
		if !ok {
			return nil
		}
		batch.Events = slices.DeleteFunc(batch.Events, func(e Event) bool { return shown[e.identity()] })
		if err := show(batch); err != nil {
			return err
		}
		pauseBetweenBatches(ctx)
	}
}

// keepSubscribed sends a subscription to the other nodes every renewalInterval, until ctx ends.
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

// send sends a message to another node, and reports whether it has arrived.
func (h *Hub) send(ctx context.Context, to string, data []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, renewalInterval)
	defer cancel()
	return h.cluster.Tell(ctx, to, data) == nil
}

// Hear handles a message from another node: a batch for a watch of this node, or a subscription. A subscription is a
// lease: this node sends its events to the subscriber for leaseDuration, and each repetition of the message starts that
// time again.
func (h *Hub) Hear(from string, data []byte) error {
	var msg message
	if err := json.Unmarshal(data, &msg); err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if msg.Filter != nil {
		return h.grantLease(from, msg)
	}
	if q := h.localWatches[msg.Watch]; q != nil {
		q.add(msg.Missed, msg.Events...)
	}
	return nil
}

// grantLease starts or renews the subscription of another node. The caller must hold h.mu.
func (h *Hub) grantLease(from string, msg message) error {
	leaseID := from + "/" + msg.Watch
	if timer := h.leases[leaseID]; timer != nil {
		timer.Reset(leaseDuration)
		return nil
	}

	if h.lifetime.Err() != nil {
		return errors.New("this node is shutting down")
	}
	if len(h.leases) >= maxWatches {
		return errors.New("too many tail subscribers on this node")
	}

	ctx, cancel := context.WithCancel(h.lifetime)
	h.leases[leaseID] = time.AfterFunc(leaseDuration, cancel)
	q := newQueue(*msg.Filter)
	remove := h.addQueue(q) // before the other node learns that it is subscribed
	h.serving.Go(func() {
		defer remove()
		h.forward(ctx, leaseID, from, msg, q)
	})
	return nil
}

// forward sends the events in q to the node that has subscribed, until its lease ends.
func (h *Hub) forward(ctx context.Context, leaseID, to string, subscription message, q *queue) {
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.leases[leaseID].Stop()
		delete(h.leases, leaseID)
	}()

	for {
		batch, ok := q.awaitBatch(ctx)
		if !ok {
			return
		}

		// A batch that cannot be sent is reported as missed with the next one.
		data, err := json.Marshal(message{Watch: subscription.Watch, Batch: batch})
		if err != nil || !h.send(ctx, to, data) {
			q.add(batch.Missed + uint64(len(batch.Events))) // adds no events, only their count as missed
		}
		pauseBetweenBatches(ctx)
	}
}

// pauseBetweenBatches waits for batchPause, so that events can accumulate.
func pauseBetweenBatches(ctx context.Context) {
	select {
	case <-time.After(batchPause):
	case <-ctx.Done():
	}
}
