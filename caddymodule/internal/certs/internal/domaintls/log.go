package domaintls

import (
	"crypto/x509"
	"maps"
	"sync"
	"time"
)

// Failure describes a failed issuance.
type Failure struct {
	// Problem is the issuer's error message.
	Problem string
	// ProblemType is the type of an ACME problem, such as [RateLimited], or "".
	ProblemType string
	// Issuers identifies the issuers that were tried, or is "" if unknown.
	Issuers string
	// Version is a store revision. A domain that was changed after that revision may retry without waiting for the
	// backoff.
	Version uint64
}

// Record is the issuance state of a name on this node.
type Record struct {
	// Leaf is the certificate last served or obtained, or nil if unknown.
	Leaf *x509.Certificate
	// Obtaining is when the current issuance began, or zero if none is in progress.
	Obtaining time.Time
	// FailedAt is when issuance last failed, or zero if it has succeeded since.
	FailedAt time.Time
	// Failure describes why issuance last failed.
	Failure
	// Failures counts consecutive failures.
	Failures int
	// RetryAt is the earliest time for a retry, or zero if there is no backoff.
	RetryAt time.Time
}

// Log tracks the issuance state of each name. It also tracks failures that apply to a group of names; see
// [BackoffScopes]. It is safe for concurrent use.
type Log struct {
	mu      sync.RWMutex
	records map[string]Record
}

// NewLog returns an empty log.
func NewLog() *Log { return &Log{records: map[string]Record{}} }

// Get returns the record of a name.
func (l *Log) Get(name string) (Record, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	r, ok := l.records[name]
	return r, ok
}

// All returns the records of all names.
func (l *Log) All() map[string]Record {
	l.mu.RLock()
	defer l.mu.RUnlock()
	all := maps.Clone(l.records)
	maps.DeleteFunc(all, func(name string, _ Record) bool { return isGroupScope(name) })
	return all
}

// maxNames bounds how many names have a record.
const maxNames = 1 << 17

// update calls the given function to modify the record for name, creating the record if necessary. If the log is
// full, it first evicts another name's record.
func (l *Log) update(name string, change func(*Record)) {
	l.mu.Lock()
	defer l.mu.Unlock()

	r, ok := l.records[name]
	if !ok && len(l.records) >= maxNames {
		l.evict()
	}
	change(&r)
	l.records[name] = r
}

// evict samples a few records and drops one, preferring one without a backoff. The caller must hold l.mu.
func (l *Log) evict() {
	const sampleSize = 16
	sampled := 0
	victim := ""
	for name, r := range l.records {
		sampled++
		if sampled == 1 || r.RetryAt.IsZero() {
			victim = name
		}
		if r.RetryAt.IsZero() || sampled == sampleSize {
			break
		}
	}
	delete(l.records, victim)
}

// RecordAttempt records the start of issuance.
func (l *Log) RecordAttempt(name string, now time.Time) {
	l.update(name, func(r *Record) { r.Obtaining = now })
}

// EndAttempt marks issuance for name as no longer in progress, without recording a failure for name. It is used when
// the failure is recorded for a group of names instead; see [BackoffScopes].
func (l *Log) EndAttempt(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	r := l.records[name]
	r.Obtaining = time.Time{}
	if r == (Record{}) {
		delete(l.records, name)
	} else {
		l.records[name] = r
	}
}

// RecordSuccess records a successful issuance.
func (l *Log) RecordSuccess(name string) {
	l.update(name, func(r *Record) { *r = Record{Leaf: r.Leaf} })
}

// RecordCertificate records leaf as the current certificate for name, after it was served in a handshake or found in
// storage. If leaf is the first known certificate or begins or expires later than the previous one, issuance has
// succeeded, possibly on another node, so any recorded failure is cleared.
func (l *Log) RecordCertificate(name string, leaf *x509.Certificate) {
	l.mu.RLock()
	known := l.records[name].Leaf
	l.mu.RUnlock()
	if leaf == nil || known == leaf {
		return
	}

	l.update(name, func(r *Record) {
		if r.Leaf == nil || leaf.NotAfter.After(r.Leaf.NotAfter) || leaf.NotBefore.After(r.Leaf.NotBefore) {
			*r = Record{Obtaining: r.Obtaining}
		}
		r.Leaf = leaf
	})
}

// retryDelays is the backoff after each consecutive failure. Let's Encrypt allows a burst of five failures per name,
// then one every twelve minutes. A single attempt can count as two failures there, one per challenge type.
var retryDelays = [...]time.Duration{
	2 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour,
}

// RecordFailure records a failed issuance and returns the updated record. scope is one name or a group of names; see
// [BackoffScopes]. The next attempt is delayed according to retryDelays, or until the retry time in the issuer's
// message if that is later.
func (l *Log) RecordFailure(scope string, now time.Time, f Failure) (record Record) {
	l.update(scope, func(r *Record) {
		r.Obtaining = time.Time{}
		r.FailedAt = now
		r.Failure = f
		r.RetryAt = now.Add(retryDelays[min(r.Failures, len(retryDelays)-1)])
		if at := ParseRetryAfter(f.Problem); at.After(r.RetryAt) {
			r.RetryAt = at
		}
		r.Failures++
		record = *r
	})
	return record
}

// MergeFailure adds a failure record from storage if it is newer than the last known failure for name. The record may
// come from another node, or from before a restart.
func (l *Log) MergeFailure(name string, other Record) {
	l.update(name, func(r *Record) {
		if other.FailedAt.After(r.FailedAt) {
			other.Leaf = r.Leaf
			other.Obtaining = r.Obtaining
			*r = other
		}
	})
}

// RecordLocalRefusal records that an order was rejected locally, without contacting an issuer, and is blocked until the
// given time.
func (l *Log) RecordLocalRefusal(name string, now time.Time, problem string, until time.Time, version uint64) {
	l.update(name, func(r *Record) {
		r.Obtaining = time.Time{}
		r.FailedAt = now
		r.Failure = Failure{Problem: problem, Version: version}
		r.RetryAt = until
	})
}

// EndLocalBackoffs forgets the failures that no ACME server reported, such as network errors and local limits, which
// ends their backoff. Call it after a reload, because the new configuration may have fixed their cause.
func (l *Log) EndLocalBackoffs() {
	l.mu.Lock()
	defer l.mu.Unlock()

	for name, r := range l.records {
		if r.ProblemType == "" && !r.RetryAt.IsZero() {
			l.records[name] = Record{Leaf: r.Leaf, Obtaining: r.Obtaining}
		}
	}
}

// InBackoff reports whether issuance for name is in backoff, and returns the failure that caused the backoff. It checks
// all [BackoffScopes] of the name. version is the current store revision of the name's domain, and issuers identifies
// its current issuers. A failure is ignored if either has changed since it was recorded.
func (l *Log) InBackoff(name string, now time.Time, version uint64, issuers string) (Record, bool) {
	for _, scope := range BackoffScopes(name) {
		r, _ := l.Get(scope)
		domainChanged := version > r.Version
		issuersChanged := r.Issuers != "" && issuers != "" && r.Issuers != issuers
		if now.Before(r.RetryAt) && !domainChanged && !issuersChanged {
			return r, true
		}
	}
	return Record{}, false
}

// failureRetention is how long a failure record is kept after its backoff ends, unless another attempt replaces it.
const failureRetention = 24 * time.Hour

// IsOldFailure reports whether a failure is old enough to be forgotten.
func (r Record) IsOldFailure(now time.Time) bool {
	return !r.FailedAt.IsZero() && now.Sub(r.RetryAt) > failureRetention
}

// ForgetOldFailures drops the failures for which [Record.IsOldFailure] is true.
func (l *Log) ForgetOldFailures(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for name, r := range l.records {
		switch {
		case !r.IsOldFailure(now):
		case r.Leaf == nil && r.Obtaining.IsZero():
			delete(l.records, name)
		default:
			l.records[name] = Record{Leaf: r.Leaf, Obtaining: r.Obtaining}
		}
	}
}
