package lease

import (
	"context"
	"crypto/rand"
	"time"
)

const (
	// leaderTimeout keeps the delay that an unreachable leader causes below a second.
	leaderTimeout = 900 * time.Millisecond

	// pollInterval is how often a node asks for a lease that another one holds.
	pollInterval = 50 * time.Millisecond
)

// Client sends a request as JSON to [Table.Serve] on the leader, and decodes the response. It is nil without a cluster.
type Client func(ctx context.Context, request, response any) error

// ClientKey is the key of a node's Client among the values that policies share.
type ClientKey struct{}

// Lease is the turn of one caller, who must release it.
type Lease struct {
	// Value is what earlier holders have left, if anything.
	Value Value

	client      Client
	key, holder string
}

// TryAcquire returns the lease for a key, or nil if another caller holds it. If there is no leader, or it is too old to
// know leases, every caller gets one: users must stay logged in while a cluster is degraded.
func (c Client) TryAcquire(key string) *Lease {
	l := &Lease{client: c, key: key, holder: rand.Text()}
	if c == nil {
		return l
	}

	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()

	var res response
	if err := c(ctx, request{Key: key, Holder: l.holder}, &res); err != nil {
		return l
	}
	if res.Busy {
		return nil
	}

	l.Value = res.Value
	return l
}

// Acquire is like [Client.TryAcquire], but waits until the other caller's lease is released or has expired.
func (c Client) Acquire(key string) *Lease {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()

	for {
		if l := c.TryAcquire(key); l != nil {
			return l
		}
		<-poll.C
	}
}

// Release ends the lease, and leaves a value for the next holder. It does not wait for the leader.
func (l *Lease) Release(value Value) {
	if l.client == nil {
		return
	}

	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), lifetime)
		defer cancel()

		req := request{Key: l.key, Holder: l.holder, Release: true, Value: value}
		_ = l.client(ctx, req, new(response)) // after a failure, the lease expires
	}()
}
