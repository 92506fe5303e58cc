package upstream

import (
	"net/http"
	"time"

	"go.uber.org/zap"
)

const (
	// An upstream is silent once silentAttempts attempts have begun since its last response, the first of them
	// silentAfter ago.
	silentAttempts = 3
	silentAfter    = 10 * time.Second

	// hungAfter is how long an upstream may send no response header before it is hung. It outlasts usual long polls,
	// such as the 25s of Socket.IO.
	hungAfter = time.Minute
	// maxAttemptGap is the longest time without any attempt that counts toward hungAfter. An upstream that nobody asks
	// cannot show that it works.
	maxAttemptGap = 30 * time.Second

	hungProblem = "has sent no response header for a minute"
)

// silence is the part of a [tracker] that notices an upstream that takes requests and does not respond. The tracker's
// mu guards it.
//
// Such an upstream looks like a healthy one that serves long polls or slow reports. So no attempt is ended for silence,
// and new requests avoid the upstream only while another can take over; see [takeover]. There are three conditions:
//
//   - silent: three attempts have begun since the last response, the first of them 10s ago. Here, a response is a body
//     that has ended without stalling, or the first data of a stream. Requests that any upstream may serve go
//     elsewhere. If that is a mistake, it only shifts some load.
//   - hung: it has got requests for a minute, and has sent no header, nor data of an ordinary body. Healthy long polls
//     do not cause this, because they begin right after a response. Now requests that are tied to the upstream move
//     too, which may end their sessions.
//   - deserted: it is hung, and a request has gone elsewhere for that. Only now does it count as unhealthy.
//
// A request that is still sent to the upstream every 10s, or every 30s once it is hung, finds out whether it has
// recovered. Unlike the probe of a skipped upstream, it does not wait for the previous one, which may never end.
type silence struct {
	attempts     int         // begun since the last response
	firstAttempt time.Time   // of those
	lastAttempt  time.Time   // of all
	silentTimer  *time.Timer // runs reviewSilence; nil unless it is pending

	// These are valid while the upstream is silent.
	noHeaderSince time.Time
	lateAttempt   time.Time   // when the attempt began that hungTimer watches
	hungTimer     *time.Timer // nil unless it is pending
	nextProbeAt   time.Time

	lastSuccess time.Time // the last response with a status below 400
	lastError   time.Time // the last other one
}

// recordAttempt records that an attempt is being sent. body may be nil.
func (tr *tracker) recordAttempt(now time.Time, body *upload) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	s := &tr.silence
	if tr.condition()&skipped != 0 { // it is avoided and probed already
		return
	}

	s.attempts++
	if s.attempts == 1 {
		s.firstAttempt = now
	}
	// A busy upstream gets here all the time, so responses leave the timer running, and it finds out for itself.
	if s.attempts == silentAttempts && s.silentTimer == nil {
		s.silentTimer = time.AfterFunc(silentAfter-now.Sub(s.firstAttempt), tr.reviewSilence)
	}

	if tr.condition()&(silent|hung) == silent {
		tr.watchIfLate(now, body)
	}
	s.lastAttempt = now
}

// excuseAttempt is for an attempt that has ended without keeping its client waiting. It does not make the upstream
// hung.
func (tr *tracker) excuseAttempt(began time.Time) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if began.Equal(tr.silence.lateAttempt) {
		tr.silence.stopWatching()
	}
}

// reviewSilence makes the upstream silent if that is due, and otherwise runs again when it may be.
func (tr *tracker) reviewSilence() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	s := &tr.silence

	if s.attempts < silentAttempts {
		s.silentTimer = nil
		return
	}
	now := time.Now()
	if left := silentAfter - now.Sub(s.firstAttempt); left > 0 {
		s.silentTimer.Reset(left)
		return
	}

	s.silentTimer = nil
	s.noHeaderSince = now.Add(-silentAfter)
	s.nextProbeAt = now.Add(silentAfter)
	tr.setCondition(silent, true)
}

// watchIfLate takes an attempt at a silent upstream. If it comes late enough, the upstream is hung unless it sends a
// header within silentAfter. The caller holds mu.
func (tr *tracker) watchIfLate(now time.Time, body *upload) {
	s := &tr.silence
	if now.Sub(s.lastAttempt) > maxAttemptGap {
		s.noHeaderSince = now
	}
	if s.hungTimer != nil || now.Sub(s.noHeaderSince) < hungAfter-silentAfter {
		return
	}

	var timer *time.Timer
	timer = time.AfterFunc(silentAfter, func() {
		upload := body.progress()
		isUploading := upload.isWaitingForClient || time.Since(upload.lastActive) < silentAfter/2
		waitsForClient := isUploading || upload.err != nil

		tr.mu.Lock()
		defer tr.mu.Unlock()
		if s.hungTimer != timer { // it was stopped too late
			return
		}
		s.hungTimer = nil
		tr.setCondition(hung, !waitsForClient)
	})
	s.hungTimer = timer
	s.lateAttempt = now
}

// stopWatching undoes [tracker.watchIfLate].
func (s *silence) stopWatching() {
	if s.hungTimer != nil {
		s.hungTimer.Stop()
		s.hungTimer = nil
	}
}

// recordSignOfLife records a response header of any status, or data of an ordinary body. The upstream is then not hung,
// but it may still be silent, because its bodies may stall.
func (tr *tracker) recordSignOfLife() {
	if tr.condition()&silent == 0 {
		return
	}

	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.endHanging()
}

// endHanging clears the condition hung, and starts the time toward it again. The caller holds mu.
func (tr *tracker) endHanging() {
	s := &tr.silence
	if tr.condition()&deserted != 0 {
		tr.log().Info("upstream is healthy again", zap.Duration("after", time.Since(s.noHeaderSince)))
	}
	tr.setCondition(hung|deserted, false)

	s.noHeaderSince = time.Now()
	s.stopWatching()
}

// recordResponse records a response that has not stalled, which ends the silence. It began to arrive at arrivedAt.
func (tr *tracker) recordResponse(status int, arrivedAt time.Time) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	s := &tr.silence

	s.attempts = 0
	if status < http.StatusBadRequest {
		s.lastSuccess = arrivedAt
	} else {
		s.lastError = arrivedAt
	}

	if tr.condition()&silent != 0 {
		tr.endHanging()
		tr.setCondition(silent, false)
	}
}

// recordDesertion records that a request avoids the upstream.
func (tr *tracker) recordDesertion() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.condition()&(hung|deserted) == hung {
		tr.setCondition(deserted, true)
		tr.log().Warn("upstream is unhealthy", zap.String("error", hungProblem))
	}
}

// forgetSilence is for an upstream that has become skipped. The caller holds mu.
func (tr *tracker) forgetSilence() {
	tr.silence.attempts = 0
	tr.silence.stopWatching()
	tr.setCondition(silent|hung|deserted, false)
}

// checkSilenceProbeDue reports whether a request may go to a silent upstream all the same. If so, and claim is true,
// the next one has to wait.
func (tr *tracker) checkSilenceProbeDue(now time.Time, claim bool) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if now.Before(tr.silence.nextProbeAt) {
		return false
	}

	if claim {
		interval := silentAfter
		if tr.condition()&hung != 0 {
			interval = maxSkip
		}
		tr.silence.nextProbeAt = now.Add(interval)
	}
	return true
}
