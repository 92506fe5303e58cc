package ratelimit

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// shareInterval is the time between two updates to another node.
	shareInterval = 200 * time.Millisecond

	// retryDelay is how long to wait after a snapshot could not be sent.
	retryDelay = time.Second

	// sendTimeout is how long a short message may take. It gets as long again for each bytesPerSendTimeout.
	sendTimeout         = 2 * time.Second
	bytesPerSendTimeout = 256 << 10

	// maxWaiting is how many updates or relays may wait for a slow node. Beyond that, it is sent a full snapshot
	// instead.
	maxWaiting = 32
)

// Cluster is the transport between the limiters of a cluster.
type Cluster interface {
	// Others returns the names of the other nodes.
	Others() []string
	// Tell sends a message to another node, which passes it to [Limiter.Hear].
	Tell(ctx context.Context, to string, message []byte) error
}

// Share sends this node's counts to the other nodes until ctx ends. It also seals old months: it replaces their totals
// of each process with one sum.
func (l *Limiter) Share(ctx context.Context, cluster Cluster) {
	var sending sync.WaitGroup
	ticker := time.NewTicker(shareInterval)
	defer ticker.Stop()

	for ctx.Err() == nil {
		names := cluster.Others()
		l.hasPeers.Store(len(names) > 0)
		for name, added := range l.syncPeers(names) {
			s := sender{peer: added, limiter: l, cluster: cluster, name: name}
			sending.Go(s.sendUpdates)
			sending.Go(s.sendSnapshots)
		}

		l.queueUpdates()
		l.totals.sealIfDue()

		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}

	l.hasPeers.Store(false)
	l.syncPeers(nil)
	sending.Wait()
}

// syncPeers makes l.peers match the names. It stops the senders of nodes that are gone, and returns the nodes that are
// new.
func (l *Limiter) syncPeers(names []string) map[string]*peer {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, peer := range l.peers {
		if !slices.Contains(names, name) {
			peer.cancel()
			delete(l.peers, name)
			l.relayCountsOf(peer)
		}
	}

	added := map[string]*peer{}
	for _, name := range names {
		if l.peers[name] == nil {
			p := newPeer()
			l.peers[name] = p
			added[name] = p
		}
	}
	return added
}

// queueUpdates queues what this node has counted since the last call.
func (l *Limiter) queueUpdates() {
	var messages [][]byte
	l.encodeChanges(func(message []byte) { messages = append(messages, message) })
	_ = l.totals.encode(func(message []byte) error { // only the callback can fail
		messages = append(messages, message)
		return nil
	}, unsentParts)
	if len(messages) > 0 {
		l.broadcast(messages...)
	}
}

// broadcast queues an update for all other nodes.
func (l *Limiter) broadcast(messages ...[]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.peers {
		enqueue(p, p.updates, messages)
	}
}

// relayCountsOf passes on the counts of a process that has ended or become unreachable, because its last messages may
// have reached only some nodes. l.mu is held.
func (l *Limiter) relayCountsOf(gone *peer) {
	id := gone.processID.Load()
	if id == 0 { // the process has sent no update
		return
	}
	for _, p := range l.peers {
		if p != gone {
			enqueue(p, p.relays, id)
		}
	}
}

// Hear merges a message from another node. If that node has restarted, it knows nothing, so it is sent a full snapshot,
// and the counts of its last process are relayed to the others.
func (l *Limiter) Hear(from string, message []byte) error {
	// The message counts as written just now. Windows are counted in parts, and the sender's may begin one part before
	// ours.
	const writtenAt, skewParts = math.MaxInt64, 1
	msgHeader, err := l.mergeMessage(message, writtenAt, skewParts)
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if msgHeader.kind == kindFarewell {
		l.saveSoon() // the sender's disk may be discarded
	}

	sender := l.peers[from]
	if sender == nil {
		return nil
	}

	isEmpty := len(message) == headerSize // a greeting from a process that has started, or its farewell
	if isEmpty {
		sender.stopped = msgHeader.kind == kindFarewell
	}

	// The greeting alone is not enough, because it can arrive before this node knows of the member.
	identifiesSender := isEmpty || msgHeader.kind == kindUpdate || msgHeader.kind == kindBundle
	if identifiesSender && sender.processID.Load() != msgHeader.node {
		l.relayCountsOf(sender)
		sender.processID.Store(msgHeader.node)
		sender.requestSnapshot()
	}
	return nil
}

// Ping sends another node a message without counts, to learn whether the two can exchange theirs.
func (l *Limiter) Ping(ctx context.Context, cluster Cluster, to string) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return cluster.Tell(ctx, to, newMessage(kindBundle, l.processID))
}

// encodeChanges encodes the counters that this node has changed since the last call, and passes the messages to emit.
func (l *Limiter) encodeChanges(emit func(message []byte)) {
	message := newMessage(kindUpdate, l.processID)
	for i := range l.shards {
		message = l.appendUnsent(message, &l.shards[i])
		if len(message) >= maxMessage {
			emit(message)
			message = newMessage(kindUpdate, l.processID)
		}
	}
	if len(message) > headerSize {
		emit(message)
	}
}

// appendUnsent appends this node's tallies of the queued counters of s to a message, and empties the queue.
func (l *Limiter) appendUnsent(message []byte, s *shard) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, key := range s.unsentKeys {
		c := s.counters[key]
		if c == nil || !c.isQueued {
			continue
		}

		c.advanceWindowTo(l.now())
		message = c.appendTally(message, &c.ownTally)
		c.isQueued = false
		c.unsentInSnapshot = false
		c.unsentCount = 0
	}
	s.unsentKeys = s.unsentKeys[:0]
	return message
}
