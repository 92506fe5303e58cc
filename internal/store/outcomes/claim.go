package outcomes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const (
	// A request counts as running for leaseDuration after its last sign of life. Most end before the first renewal.
	leaseDuration = 15 * time.Second
	renewInterval = 5 * time.Second

	// The end of a request waits for its last write for endWait. The write is then retried in the background.
	endWait      = 5 * time.Second
	retryTimeout = 5 * time.Minute
	retryPause   = 500 * time.Millisecond
)

// Claim is the right to forward the request of a key. One of Complete and Release must be called, once.
type Claim struct {
	store   *Store
	key     resource.Key
	request Request
	owner   string

	version uint64        // of the record, or 0 if it has to be read; only one goroutine uses it at a time
	ending  chan *Outcome // receives the final outcome, or nil to release the key
	ended   chan struct{} // closed after the last write
}

// begin creates the record, and starts to maintain it. It fails with the code precondition_failed if there is one.
func (c *Claim) begin(ctx context.Context) error {
	err := c.write(ctx, c.running(), state.Condition{Mode: state.Absent})
	if resource.CodeOf(err) == resource.OutcomeUnknown {
		// The record may exist, although the request is not going to be forwarded.
		go c.updateUntilDone(nil)
	}
	if err != nil {
		return err
	}

	c.ending = make(chan *Outcome, 1)
	c.ended = make(chan struct{})
	go c.maintain()
	return nil
}

// Complete stores the response. nil records that the result is unknown.
func (c *Claim) Complete(response *Response) {
	c.end(&Outcome{Fingerprint: c.request.Fingerprint, Response: response})
}

// Release frees the key of a request that has not been executed.
func (c *Claim) Release() { c.end(nil) }

func (c *Claim) end(outcome *Outcome) {
	c.ending <- outcome
	select {
	case <-c.ended:
	case <-time.After(endWait):
	}
}

func (c *Claim) running() *Outcome {
	return &Outcome{Fingerprint: c.request.Fingerprint, RunsUntil: time.Now().Add(leaseDuration)}
}

// maintain renews the record while the request runs, and then makes the last write.
func (c *Claim) maintain() {
	defer close(c.ended)
	renewal := time.NewTicker(renewInterval)
	defer renewal.Stop()

	for {
		select {
		case <-renewal.C:
			_ = c.update(context.Background(), c.running()) // after failures, repetitions are told "unknown"
		case outcome := <-c.ending:
			c.updateUntilDone(outcome)
			return
		}
	}
}

// updateUntilDone retries [Claim.update] through an election or a partition. If it gives up, the result stays unknown.
func (c *Claim) updateUntilDone(outcome *Outcome) {
	ctx, cancel := context.WithTimeout(context.Background(), retryTimeout)
	defer cancel()

	for {
		err := c.update(ctx, outcome)
		if err == nil || c.isStoreClosed() {
			return
		}

		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return
		}
	}
}

func (c *Claim) isStoreClosed() bool {
	db := c.store.Log.DB()
	if db == nil {
		return true
	}
	_, _, err := db.Get(c.key)
	return errors.Is(err, state.ErrClosed)
}

// update is [Claim.write] for an existing record. It does nothing if the record has expired, because the key may then
// belong to another request.
func (c *Claim) update(ctx context.Context, outcome *Outcome) error {
	if c.version == 0 {
		rec, version, err := c.store.latestRecord(ctx, c.key)
		if err != nil || rec.Owner != c.owner {
			return err
		}
		c.version = version
	}
	return c.write(ctx, outcome, state.IfVersion(c.version))
}

// write stores an outcome, or deletes the record if that is nil.
func (c *Claim) write(ctx context.Context, outcome *Outcome, cond state.Condition) (err error) {
	c.version = 0 // a write that fails may have been applied nevertheless

	op := state.Delete(c.key, cond)
	if outcome != nil {
		if op, err = c.putOp(ctx, outcome, cond); err != nil {
			return err
		}
	}

	applied, err := c.store.Log.Propose(ctx, op)
	if err = cmp.Or(err, applied.Err); err != nil {
		return err
	}
	c.version = applied.Results[0].Version
	return nil
}

func (c *Claim) putOp(ctx context.Context, outcome *Outcome, cond state.Condition) (state.Op, error) {
	plain, err := json.Marshal(outcome)
	if err != nil {
		return state.Op{}, err
	}
	sealed, err := c.store.Keys.Seal(ctx, c.key, sealedField, string(plain))
	if err != nil {
		return state.Op{}, err
	}

	accounts := append([]string{totalAccount}, c.request.Accounts...)
	data, err := json.Marshal(record{Accounts: accounts, Owner: c.owner, Sealed: sealed})

	// The TTL counts from the end of the request, so that a key never expires while that runs.
	end := time.Now()
	if outcome.IsRunning() {
		end = outcome.RunsUntil
	}
	return state.Op{Key: c.key, Data: data, If: cond, Expires: end.Add(c.request.TTL)}, err
}
