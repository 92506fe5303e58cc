package upstream

import (
	"slices"
	"time"
)

const (
	// recentResponse is how long a response shows whether its upstream fails or succeeds.
	recentResponse = 30 * time.Second

	// An upstream has a backlog if [silentAttempts] have begun since its last response, the first of them backlogAfter
	// ago. It may be as slow as the silent one, which therefore gets its share of a burst again.
	backlogAfter = 2 * time.Second
)

// takeover says when other upstreams were last known to be able to serve a request. The request avoids an upstream if
// that time lies within its [silence]. With the zero value, it avoids none.
type takeover struct {
	// fromSilent is the last success of the upstreams that the request might as well have gone to.
	fromSilent time.Time
	// fromHung is the last success of any. Unless a session is at stake, it is enough that one does not fail, because
	// a standby has had no request yet.
	fromHung time.Time
}

// findTakeover looks for upstreams that can take over. A slow upstream is better than one that fails at once.
func (x *Exchange) findTakeover(now time.Time) (k takeover) {
	if !slices.ContainsFunc(x.targets, func(t *Target) bool { return x.silentTrackerOf(t) != nil }) {
		return takeover{}
	}
	policy := x.Service.settings.selectionKind()
	if x.PreferredAddresses != nil {
		policy = ordered
	}

	for _, t := range x.targets {
		tr := x.trackerOf(t)
		if tr == nil {
			continue
		}

		flags := tr.condition() | t.health.condition() // for a canary, also those outside it
		s := tr.currentSilence()
		onlyFails := now.Sub(s.lastError) < recentResponse && now.Sub(s.lastSuccess) >= recentResponse
		if flags&(hung|skipped|failsChecks|unready) != 0 || onlyFails {
			continue
		}

		if policy != sessions {
			k.fromHung = now
		} else if s.lastSuccess.After(k.fromHung) {
			k.fromHung = s.lastSuccess
		}

		isEqual := policy == spreading && x.priority(t) == 0
		hasBacklog := s.attempts >= silentAttempts && now.Sub(s.firstAttempt) >= backlogAfter
		if isEqual && !hasBacklog && flags&silent == 0 && s.lastSuccess.After(k.fromSilent) {
			k.fromSilent = s.lastSuccess
		}
	}
	return k
}

// avoids reports whether the request avoids t for its silence. If a probe of t is due, it does not. With claim, it
// then becomes that probe.
func (x *Exchange) avoids(t *Target, k takeover, now time.Time, claim bool) bool {
	tr := x.silentTrackerOf(t)
	if tr == nil {
		return false
	}

	othersWorked := k.fromSilent
	if tr.condition()&hung != 0 {
		othersWorked = k.fromHung
	}
	if !othersWorked.After(tr.currentSilence().firstAttempt) {
		return false
	}
	if tr.checkSilenceProbeDue(now, claim) {
		return false
	}

	tr.recordDesertion()
	return true
}

// silentTrackerOf returns the tracker that has found t silent, or nil. A canary heeds the one outside it too.
func (x *Exchange) silentTrackerOf(t *Target) *tracker {
	for _, tr := range [...]*tracker{t.health, x.trackerOf(t)} {
		if tr != nil && tr.condition()&silent != 0 {
			return tr
		}
	}
	return nil
}

// currentSilence returns a copy.
func (tr *tracker) currentSilence() silence {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.silence
}
