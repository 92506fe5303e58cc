package upstream

import "time"

// This file has the part of a [tracker] that passive checks use.

// passiveFailure is a failure that passive checks remember.
type passiveFailure struct {
	expires time.Time
	cause   failureCause
}

// failureCause says how far an upstream is to blame for a failure.
type failureCause uint8

const (
	doubtful        failureCause = iota // the request may have caused it
	connectionError                     // certain, until an active check passes
	unhealthyStatus                     // certain, because a check of another path cannot disprove it

	numFailureCauses
)

// isLastResort reports whether an upstream is in service only because it is reconnected.
func (c condition) isLastResort() bool { return c&reconnected != 0 && c&outOfService == 0 }

// addPassiveFailure adds a failure to the passive checks.
func (tr *tracker) addPassiveFailure(checks *passiveCheck, cause failureCause) {
	if !checks.countsFailures() {
		return
	}

	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.maxFails = max(checks.MaxFails, 1)
	tr.failuresByCause[cause]++
	if cause == connectionError {
		tr.passedSinceError = false
	}

	failure := passiveFailure{expires: time.Now().Add(time.Duration(checks.FailDuration)), cause: cause}
	tr.setPassiveFailures(append(tr.passiveFailures, failure))
}

// noteActiveCheck gives the passive checks the result of an active one. The caller holds mu.
func (tr *tracker) noteActiveCheck(passed bool) {
	tr.passedSinceError = passed
	tr.replaceConditions(failsPassive, tr.passiveCondition())

	// A canary that shares the service has no active checks of its own.
	if canary := tr.canary.Load(); canary != nil {
		canary.mu.Lock()
		defer canary.mu.Unlock()
		canary.noteActiveCheck(passed)
	}
}

// setPassiveFailures replaces the failures of the passive checks, updates the conditions that follow from them, and
// sets the timer for the oldest. The caller holds mu.
func (tr *tracker) setPassiveFailures(failures []passiveFailure) {
	tr.passiveFailures = failures
	tr.recentFailures.Store(int64(len(failures)))
	tr.replaceConditions(failsPassive, tr.passiveCondition())

	if tr.expiry != nil {
		tr.expiry.Stop()
	}
	if len(failures) > 0 {
		tr.expiry = time.AfterFunc(time.Until(failures[0].expires), tr.expire)
	}
}

// passiveCondition returns the conditions that follow from the remembered failures. The caller holds mu.
func (tr *tracker) passiveCondition() condition {
	statuses := tr.failuresByCause[unhealthyStatus]
	certain := statuses + tr.failuresByCause[connectionError]
	limit := max(tr.maxFails, 1)

	switch {
	case len(tr.passiveFailures) < limit:
		return 0
	case certain < limit:
		return demoted
	case statuses < limit && tr.passedSinceError:
		return demoted | reconnected
	}
	return demoted | ejected
}

// expire forgets the failures that are older than fail_duration.
func (tr *tracker) expire() {
	tr.mu.Lock()
	defer tr.mu.Unlock()

	now := time.Now()
	left := tr.passiveFailures
	for len(left) > 0 && !now.Before(left[0].expires) {
		tr.failuresByCause[left[0].cause]--
		left = left[1:]
	}
	tr.setPassiveFailures(left)
}
