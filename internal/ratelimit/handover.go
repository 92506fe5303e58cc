package ratelimit

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/clock"
)

// HandOver sends the last counts of a node that stops, after [Limiter.Share] has returned. It waits for all other
// nodes, because the first to respond may be stopping too. It fails if none has taken this node's totals.
func (l *Limiter) HandOver(ctx context.Context, cluster Cluster) error {
	names := cluster.Others()
	failures := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			tell := compatible(cluster, func(message []byte) error { return cluster.Tell(ctx, name, message) })
			own := partsWhere(func(_ *totalKey, p *totalPart) bool { return p.node() == l.id })
			if failures[i] = l.tellTotals(tell, own); failures[i] == nil {
				_ = l.handOverRest(tell) // without the farewell, the receiver's reports name this node as missing
			}
		})
	}
	wg.Wait()
	if slices.Contains(failures, nil) {
		return nil
	}
	return errors.Join(failures...)
}

// handOverRest sends this node's counters, and the totals that it has from its earlier starts and from other nodes.
func (l *Limiter) handOverRest(tell func(message []byte) error) error {
	if err := l.allCounters(func(message []byte) error {
		if binary.LittleEndian.Uint64(message[1:]) != l.id {
			return nil
		}
		return tell(message)
	}); err != nil {
		return err
	}
	now := clock.Now()
	heard := partsWhere(func(key *totalKey, p *totalPart) bool { return p.node() != l.id && !key.old(now) })
	if err := l.tellTotals(tell, heard); err != nil {
		return err
	}
	return tell(newMessage(farewell, l.id))
}

// HasHandedOver reports whether another node has stopped after sending all its totals, and has not been heard since.
func (l *Limiter) HasHandedOver(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.others[name]
	return o != nil && o.stopped
}
