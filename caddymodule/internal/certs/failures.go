package certs

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Issuer errors are saved in Caddy's storage. This keeps other nodes, and this node after a restart, from retrying an
// order too early.

// failureTimeout limits each read or write of a stored failure record. These run in event handlers, and Caddy's
// certificate issuance waits for the handlers to return.
const failureTimeout = 5 * time.Second

// failure is the stored record of a failed issuance. It applies to one name or to a group of names; see
// [domaintls.BackoffScopes].
type failure struct {
	Failed   time.Time `json:"failed"`
	Next     time.Time `json:"next"`
	Failures int       `json:"failures"`
	Problem  string    `json:"problem"`
	Type     string    `json:"type"`
	Issuers  string    `json:"issuers,omitempty"`
	Version  uint64    `json:"version"` // see domaintls.Failure.Version
}

// failuresPrefix is the storage prefix of failure records.
const failuresPrefix = "dgate_failures"

func failureKey(name string) string {
	return failuresPrefix + "/" + certmagic.StorageKeys.Safe(name) + ".json"
}

// failureOf returns the stored form of a record.
func failureOf(r domaintls.Record) failure {
	return failure{
		Failed:   r.FailedAt,
		Next:     r.RetryAt,
		Failures: r.Failures,
		Problem:  r.Problem,
		Type:     r.ProblemType,
		Issuers:  r.Issuers,
		Version:  r.Version,
	}
}

func storeFailure(ctx context.Context, storage certmagic.Storage, name string, r domaintls.Record) error {
	data, err := json.Marshal(failureOf(r))
	if err != nil {
		return err
	}
	return storage.Store(ctx, failureKey(name), data)
}

// loadFailures reads the failure records that apply to name from storage, and adds them to k.issuances.
func (k *Keeper) loadFailures(ctx context.Context, storage certmagic.Storage, name string) {
	if storage == nil {
		return
	}
	for _, scope := range domaintls.BackoffScopes(name) {
		if record, ok := loadFailure(ctx, storage, failureKey(scope)); ok {
			k.issuances.MergeFailure(scope, record)
		}
	}
}

// loadFailure reads a failure record. ok is false if it is missing or unreadable.
func loadFailure(ctx context.Context, storage certmagic.Storage, key string) (r domaintls.Record, ok bool) {
	data, err := storage.Load(ctx, key)
	if err != nil {
		return r, false
	}

	var f failure
	if err := json.Unmarshal(data, &f); err != nil || time.Until(f.Failed) > time.Hour {
		return r, false // corrupt, or dated in the future
	}
	cause := domaintls.Failure{Problem: f.Problem, ProblemType: f.Type, Issuers: f.Issuers, Version: f.Version}
	return domaintls.Record{FailedAt: f.Failed, RetryAt: f.Next, Failures: f.Failures, Failure: cause}, true
}

// pruneFailures deletes old records of failed issuance from k.issuances and from storage; see
// [domaintls.Record.IsOldFailure].
func (k *Keeper) pruneFailures(ctx context.Context, storage certmagic.Storage, now time.Time) {
	k.issuances.ForgetOldFailures(now)
	if storage == nil {
		return
	}

	const recursive = false
	keys, err := storage.List(ctx, failuresPrefix, recursive)
	if err != nil {
		return // no failures are stored, or storage is unavailable
	}
	for _, key := range keys {
		if record, ok := loadFailure(ctx, storage, key); ctx.Err() == nil && ok && record.IsOldFailure(now) {
			_ = storage.Delete(ctx, key) // retried on the next sweep
		}
	}
}

// onObtained records that a certificate was issued for name.
func (k *Keeper) onObtained(storage certmagic.Storage, name string) {
	record, _ := k.issuances.Get(name)
	k.reportResult(name, nil)
	k.issuances.RecordSuccess(name)
	if record.ProblemType == "" || storage == nil { // only ACME problems, which have a type, are stored
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), failureTimeout)
	defer cancel()
	_ = storage.Delete(ctx, failureKey(name)) // a leftover record is harmless once there is a certificate
}

// reportResult records the result of an issuance as an event in the namespace of the name's domain. Caddy itself logs
// the result. The event log also treats a failure as over once no domain covers the name, or once this node sees a
// certificate that another node has obtained.
func (k *Keeper) reportResult(name string, err error) {
	domain, notCoveredErr := k.Allow(name)
	if notCoveredErr != nil {
		return
	}

	before, _ := k.issuances.Get(name)
	stillFailing := func() bool {
		_, notCoveredErr := k.Allow(name)
		current, _ := k.issuances.Get(name)
		return notCoveredErr == nil && current.Leaf.Equal(before.Leaf)
	}
	k.node.Events.RecordResult(
		event.Subject{Namespace: domain.Namespace, Task: "certificate", Name: name}, err, stillFailing,
	)
}

// storeRetryDelay is the retry delay when issuance fails because the store has no leader or no disk space. The hostname
// and the CA are not at fault in that case, so the usual, longer backoff does not apply.
const storeRetryDelay = 10 * time.Second

// recordIssuanceFailure records that the given issuers failed to issue or renew the certificate for name, and starts a
// backoff. If the CA has reported a rate limit, the backoff may cover a whole group of names.
func (c *Config) recordIssuanceFailure(name, issuers string, err error) {
	k := c.keeper
	domain, notCoveredErr := k.Allow(name)
	if notCoveredErr != nil {
		return // no DGate domain covers the name, so it belongs to Caddy's own configuration
	}

	problem, _ := problemOf(err)
	// reportResult must run after recordNewest, because it looks up the certificate that the name has now.
	defer k.reportResult(name, errors.New(problem))
	k.limiter.ReleaseFailedOrder(name) // a retry will count as a new order against DGate's own rate limits

	ctx, cancel := context.WithTimeout(context.Background(), failureTimeout)
	defer cancel()
	// Record the existing certificate, if any, so that it is not mistaken for a newly issued one later.
	stored := c.loadStored(ctx, name)
	c.recordNewest(name, stored.leaf)

	now := time.Now()
	domainVersion := k.domainVersion(domain)
	if resource.IsTemporary(err) { // the store has failed, not the CA
		k.issuances.RecordLocalRefusal(name, now, err.Error(), now.Add(storeRetryDelay), domainVersion)
		return
	}

	failure := domaintls.Failure{Issuers: issuers, Version: domainVersion}
	failure.Problem, failure.ProblemType = problemOf(err)
	scope, record := k.startBackoff(name, now, failure)

	if errors.Is(err, context.Canceled) {
		return // the client has left, or Caddy is stopping, which says nothing about the name
	}
	if err := c.shareFailure(ctx, name, scope, stored, record); err != nil {
		k.node.Logger().Warn(
			"failed to share a certificate issuance error with other nodes",
			zap.String("name", name),
			zap.Error(err),
		)
	}
}

// shareFailure stores a failure for the other nodes. scope and record are the results of [Keeper.startBackoff], and
// stored is the certificate that name has.
func (c *Config) shareFailure(
	ctx context.Context, name, scope string, stored storedCertificate, record domaintls.Record,
) error {
	storage := c.ctx.Storage()
	if storage == nil {
		return nil
	}

	var errs []error
	isRenewal := stored.leaf != nil || record.Leaf != nil || wasEverIssued(ctx, storage, name)
	if isRenewal {
		errs = append(errs, c.storeRenewalFailure(ctx, name, stored, record))
	}

	// Other nodes back off only after an ACME problem with a first order, or with a whole group of names.
	if record.ProblemType != "" && (!isRenewal || scope != name) {
		errs = append(errs, storeFailure(ctx, storage, scope, record))
	}
	return errors.Join(errs...)
}

// startBackoff records a failure in k.issuances, and returns its scope and the record of that scope. The scope is name
// itself, or the group of names to which the CA's rate limit applies.
func (k *Keeper) startBackoff(name string, now time.Time, failure domaintls.Failure) (string, domaintls.Record) {
	scope := domaintls.ScopeOf(name, failure.ProblemType, failure.Problem)
	if scope == name {
		return scope, k.issuances.RecordFailure(scope, now, failure)
	}

	// The CA's rate limit covers other domains too. Domains changed after failure.Version are exempt from the
	// backoff, so set it to the latest store revision: then no existing domain is exempt.
	failure.Version = k.node.Store.Status().Applied
	k.issuances.EndAttempt(name)
	record := k.issuances.RecordFailure(scope, now, failure)

	// A name that a domain lists exactly, and not only by wildcard, also gets its own copy of the group's failure.
	if k.Exact(name) {
		k.issuances.MergeFailure(name, record)
	}
	return scope, record
}

// recordNewest records the newer of two certificates for name in the keeper's issuances: the cached one and stored,
// which may be nil. If it is newer than the one recorded before, issuance has succeeded, possibly on another node, and
// any failure recorded for name is cleared.
func (c *Config) recordNewest(name string, stored *x509.Certificate) {
	cached := c.servedIssued(name, nil, time.Now())
	c.keeper.issuances.RecordCertificate(name, newest(cached, stored))
}

// onObtaining records the start of issuance for name. CertMagic holds the issuance lock during the call. Another node's
// attempt may have failed while this node waited for that lock, so it checks the backoff again, unless skipBackoff is
// set, and returns an error to abort issuance.
func (k *Keeper) onObtaining(storage certmagic.Storage, name string, skipBackoff bool) error {
	domain, err := k.Allow(name)
	if err != nil {
		return nil // no DGate domain covers the name, so it belongs to Caddy's own configuration
	}

	if !skipBackoff {
		ctx, cancel := context.WithTimeout(context.Background(), failureTimeout)
		defer cancel()
		k.loadFailures(ctx, storage, name)
		if record, inBackoff := k.backoffOf(name, domain, time.Now()); inBackoff {
			return fmt.Errorf("%w: %w", caddy.ErrEventAborted, &backoffError{record})
		}
	}

	k.issuances.RecordAttempt(name, time.Now())
	return nil
}

// errNoLeader is returned instead of ordering a certificate while the cluster has no Raft leader. Taking the
// issuance lock and saving the certificate are both writes to the store, and would fail.
var errNoLeader = errors.New("waiting for the cluster to have a leader: certificates are in its store")

// leaderTimeout is how long a handshake waits for a Raft leader. It is longer than a normal election.
const leaderTimeout = 2 * time.Second

// awaitLeader waits up to leaderTimeout for a Raft leader, and reports whether there is one. It returns true
// immediately if the storage does not depend on Raft.
func (k *Keeper) awaitLeader(ctx context.Context, storage certmagic.Storage) bool {
	if k.hasLeader(storage) {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	tick := time.NewTicker(leaderTimeout / 20)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			if k.hasLeader(storage) {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// hasLeader reports whether the cluster has a leader. It is always true if the storage does not depend on Raft.
func (k *Keeper) hasLeader(storage certmagic.Storage) bool {
	return storage != k.node.Storage || k.node.Store.Status().Leader != ""
}
