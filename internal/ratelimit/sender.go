package ratelimit

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// peer is another node of the cluster.
type peer struct {
	processID atomic.Uint64 // the ID of its process, or 0 until that has sent a message
	stopped   bool          // whether a farewell has followed its last greeting; guarded by the limiter's mu
	down      atomic.Bool   // whether the last message to it failed

	updates       chan [][]byte // the messages of each interval
	relays        chan uint64   // the IDs of other processes whose counts it must be sent
	needsSnapshot chan struct{} // has a value when it must be sent everything

	ctx    context.Context // ends when the node has left the cluster
	cancel context.CancelFunc
}

func newPeer() *peer {
	ctx, cancel := context.WithCancel(context.Background())
	return &peer{
		updates:       make(chan [][]byte, maxWaiting),
		relays:        make(chan uint64, maxWaiting),
		needsSnapshot: make(chan struct{}, 1),
		ctx:           ctx,
		cancel:        cancel,
	}
}

// requestSnapshot schedules a full snapshot for the node.
func (p *peer) requestSnapshot() {
	select {
	case p.needsSnapshot <- struct{}{}:
	default:
	}
}

// enqueue adds an item to one of p's queues without blocking. If the queue is full, p gets a full snapshot instead.
func enqueue[T any](p *peer, queue chan<- T, item T) {
	if p.down.Load() { // it gets everything when it is back
		return
	}
	select {
	case queue <- item:
	default:
		p.requestSnapshot()
	}
}

// sender sends counts to one node. Updates and snapshots have a goroutine each, so that no update waits for a
// snapshot, whose size depends on the cluster's history. The receiver ignores what is late or repeated.
type sender struct {
	*peer
	limiter *Limiter
	cluster Cluster
	name    string
}

// send sends one message. After a failure, the node needs a full snapshot.
func (s sender) send(message []byte) error {
	ctx, cancel := context.WithTimeout(s.ctx, sendTimeout*time.Duration(1+len(message)/bytesPerSendTimeout))
	defer cancel()
	err := s.cluster.Tell(ctx, s.name, message)

	// If the node has just become unreachable, its last counts may not have reached all others.
	if wasDown := s.down.Swap(err != nil); err != nil && !wasDown {
		s.limiter.mu.Lock()
		s.limiter.relayCountsOf(s.peer)
		s.limiter.mu.Unlock()
	}
	if err != nil {
		s.requestSnapshot()
	}
	return err
}

// sendUpdates sends the node's updates until it has left the cluster. Each round trip takes all updates that are
// waiting.
func (s sender) sendUpdates() {
	for {
		var waiting [][]byte
		select {
		case <-s.ctx.Done():
			return
		case messages := <-s.updates:
			waiting = coalesce(waiting, messages)
		}
		for len(s.updates) > 0 {
			waiting = coalesce(waiting, <-s.updates)
		}

		if s.sendBundled(waiting) != nil {
			for len(s.updates) > 0 { // by now they are too old for the token buckets
				<-s.updates
			}
			s.requestSnapshot()
		}
	}
}

// sendBundled packs messages into bundles, so that one request carries them all, and returns the first error.
func (s sender) sendBundled(messages [][]byte) error {
	bundler := s.limiter.newBundler(s.send)
	for _, message := range messages {
		if err := bundler.add(message); err != nil {
			return err
		}
	}
	return bundler.flushUnlessFailed(nil)
}

// sendSnapshots sends a full snapshot at first and after each lost message, and relays the counts of other processes.
// It returns when the node is gone.
func (s sender) sendSnapshots() {
	s.requestSnapshot()
	for {
		var err error
		select {
		case <-s.ctx.Done():
			return
		case <-s.needsSnapshot:
			greeting := newMessage(kindLegacy, s.limiter.processID) // only a header
			if err = s.send(greeting); err == nil {
				err = s.sendSnapshot(allProcesses)
			}
		case node := <-s.relays:
			err = s.sendSnapshot(node)
		}

		if err != nil && !errors.Is(err, errNewProcess) {
			select {
			case <-time.After(retryDelay):
			case <-s.ctx.Done():
			}
		}
	}
}

// bundleTime is how long a bundle of a snapshot should take, with its round trip. Updates use the same connection, and
// would wait behind a bundle that is too large for the link.
const bundleTime = 400 * time.Millisecond

// errNewProcess ends a snapshot early, because [Limiter.Hear] has asked for another.
var errNewProcess = errors.New("the receiver has started since the snapshot began")

// sendSnapshot sends the counts of the process with the ID node, or those of all processes for [allProcesses]. It fails
// with errNewProcess if the receiver restarts meanwhile.
func (s sender) sendSnapshot(node uint64) error {
	receiver := s.processID.Load()
	if len(s.needsSnapshot) > 0 {
		return nil // a full snapshot follows
	}

	b := s.limiter.newBundler(nil) // its send function is set below, because it refers to b
	b.targetSize = snapshotMessageSize
	b.send = func(message []byte) error {
		if s.processID.Load() != receiver {
			return errNewProcess
		}

		// Size the next bundle so that it takes bundleTime at the speed of this one.
		began := time.Now()
		err := s.send(message)
		bytesInBundleTime := float64(len(message)) * bundleTime.Seconds() / time.Since(began).Seconds()
		b.targetSize = int(min(max(bytesInBundleTime, snapshotMessageSize), maxMessage))
		return err
	}
	return b.flushUnlessFailed(s.limiter.encodeCountsOf(node, b.add))
}
