// Package outcomes stores what has come of the requests that have an idempotency key.
//
// A key has one record, of a kind that no API lists. The request that creates it has the [Claim], and only that request
// may be forwarded. It then stores its response in the record, or deletes the record if it was not executed. If it does
// neither, the record stays until it expires. So no failure lets a second request through.
//
//   - outcomes.go: the records, and how a key is claimed
//   - claim.go: what the request with the claim writes afterwards
package outcomes

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const (
	// MaxSize is the size in bytes at which no further keys are accepted.
	MaxSize = 1 << 30

	// claimTimeout bounds the wait for a leader.
	claimTimeout = 5 * time.Second
	// maxClaimRounds bounds the attempts to claim a key that others keep claiming and releasing.
	maxClaimRounds = 5

	totalAccount = "total"
	sealedField  = "outcome"
)

// ErrFull says that a new key does not fit into the storage, or into its user's share of it.
var ErrFull = errors.New("the storage for idempotency keys is full")

// ValueKey is the key of the node's [Store] in the values that policies share.
type ValueKey struct{}

// Log is the part of the replicated store that a [Store] needs.
type Log interface {
	keyring.Store
	// Barrier waits until this node has applied everything that was committed before the call.
	Barrier(ctx context.Context) error
}

// Store holds the records of all namespaces.
type Store struct {
	Log  Log
	Keys *keyring.Keyring
	// MaxSize is usually the constant of that name.
	MaxSize int64
}

// Request is a request that wants to claim a key.
type Request struct {
	// Namespace and ID name the key. The ID is stored in the clear, so it should be a hash.
	Namespace, ID string
	// Accounts are charged for the record. Each is a part of the one before it, and may take as much as it leaves free
	// for the others. So one account gets half of the storage, and a second one half of the rest.
	Accounts []string
	// Fingerprint tells a repetition from another request with the same key.
	Fingerprint []byte
	TTL         time.Duration
}

// Outcome is what has come of the first request with a key. It is stored encrypted.
type Outcome struct {
	// Fingerprint is nil if the outcome cannot be decrypted, as after a restore of another cluster's backup.
	Fingerprint []byte `json:"fingerprint"`
	// RunsUntil is set while the request is running. Its node keeps moving it, so it passes only if that has failed.
	RunsUntil time.Time `json:"runsUntil,omitzero"`
	// Response is nil while the request is running, and if its result is unknown.
	Response *Response `json:"response,omitempty"`
}

// IsRunning reports whether the request may still get a result.
func (o *Outcome) IsRunning() bool { return time.Now().Before(o.RunsUntil) }

// Response is a stored response.
type Response struct {
	Status  int                 `json:"status"`
	Header  map[string][]string `json:"header,omitempty"`
	Body    []byte              `json:"body,omitempty"`
	Trailer map[string][]string `json:"trailer,omitempty"`
	// IsTooLarge says that only the status is stored.
	IsTooLarge bool `json:"tooLarge,omitempty"`
}

// record is the data of a [state.RequestOutcome].
type record struct {
	Accounts []string `json:"accounts"` // package state reads this member
	Owner    string   `json:"owner"`    // identifies the claim
	Sealed   string   `json:"sealed"`   // the Outcome
}

// Claim claims the key of a request. If an earlier request has done so, it returns that one's outcome instead. After an
// error, the request must not be forwarded.
func (s *Store) Claim(ctx context.Context, req Request) (*Claim, *Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()

	db := s.Log.DB()
	if db == nil {
		return nil, nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	key := resource.Key{Kind: state.RequestOutcome, Namespace: req.Namespace, Name: req.ID}

	// Most keys are new, and the condition of the write proves that. Only the others need a barrier.
	_, isKnown, err := db.Get(key)
	if err != nil {
		return nil, nil, err
	}

	for range maxClaimRounds {
		if isKnown {
			earlier, err := s.latestOutcome(ctx, key)
			if err != nil || earlier != nil {
				return nil, earlier, err
			}
		}

		if err := s.checkRoom(db, req.Accounts); err != nil {
			return nil, nil, err
		}
		claim := &Claim{store: s, key: key, request: req, owner: rand.Text()}
		err := claim.begin(ctx)
		if err == nil {
			return claim, nil, nil
		}
		if resource.CodeOf(err) != resource.PreconditionFailed {
			return nil, nil, err
		}
		isKnown = true
	}
	return nil, nil, errors.New("other requests keep claiming and releasing the key")
}

// checkRoom returns [ErrFull] unless the storage and each account have room for another key.
func (s *Store) checkRoom(db *state.DB, accounts []string) error {
	return db.View(func(r *state.Reader) error {
		room := s.MaxSize - r.AccountSize(totalAccount)
		for _, account := range accounts {
			room -= r.AccountSize(account)
		}
		if room <= 0 {
			return ErrFull
		}
		return nil
	})
}

// latestRecord reads a record as the leader has it. The version is 0 if there is none.
func (s *Store) latestRecord(ctx context.Context, key resource.Key) (rec record, version uint64, err error) {
	if err := s.Log.Barrier(ctx); err != nil {
		return record{}, 0, err
	}
	stored, found, err := s.Log.DB().Get(key)
	if err != nil || !found {
		return record{}, 0, err
	}

	if err := json.Unmarshal(stored.Data, &rec); err != nil {
		return record{}, 0, fmt.Errorf("stored %s: %w", key, err)
	}
	return rec, stored.Version, nil
}

// latestOutcome returns the outcome of a key, or nil if the key is free.
func (s *Store) latestOutcome(ctx context.Context, key resource.Key) (*Outcome, error) {
	rec, version, err := s.latestRecord(ctx, key)
	if err != nil || version == 0 {
		return nil, err
	}

	outcome := new(Outcome)
	plain, err := s.Keys.Open(key, sealedField, rec.Sealed)
	if keyring.IsMissingKEK(err) { // another node may be able to read it
		return nil, err
	}
	if err == nil {
		return outcome, json.Unmarshal([]byte(plain), outcome)
	}
	return outcome, nil // its data key is gone, so the result is unknown
}
