package ratelimit

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// HandOver sends the last counts of this node to all other nodes when it stops. Call it after [Limiter.Share] has
// returned. It waits for all nodes, because the first to respond may be stopping too. It fails if none has received
// this node's totals, which are the usage that is billed.
func (l *Limiter) HandOver(ctx context.Context, cluster Cluster) error {
	names := cluster.Others()
	failures := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			bundler := l.newBundler(func(message []byte) error { return cluster.Tell(ctx, name, message) })
			encodeErr := l.totals.encode(bundler.add, partsOfProcess(l.processID))
			failures[i] = bundler.flushUnlessFailed(encodeErr)
			if failures[i] == nil {
				// handOverRest ends with a farewell message, without which the receiver's reports would list this node
				// as missing. Its failure is ignored, because the totals have arrived.
				_ = l.handOverRest(bundler)
			}
		})
	}
	wg.Wait()

	if slices.Contains(failures, nil) { // at least one node has the totals
		return nil
	}
	return errors.Join(failures...)
}

// handOverRest sends this node's counters, and the totals that it has from its earlier starts and from other nodes.
// Then it sends the farewell.
func (l *Limiter) handOverRest(b *bundler) error {
	if err := b.flushUnlessFailed(l.encodeCountersOf(l.processID, b.add)); err != nil {
		return err
	}

	now := clock.Now()
	relayed := partsWhere(
		func(key *totalKey, p *totalPart) bool { return p.node() != l.processID && !key.isPastNextPeriod(now) },
	)
	if err := b.flushUnlessFailed(l.totals.encode(b.add, relayed)); err != nil {
		return err
	}
	return b.send(newMessage(kindFarewell, l.processID))
}

// HasHandedOver reports whether another node has stopped after sending all its totals, and has sent nothing since.
func (l *Limiter) HasHandedOver(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.peers[name]
	return o != nil && o.stopped
}
