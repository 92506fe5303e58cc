package upstream

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

const (
	// firstSkip is how long a failing upstream is skipped. Each failed probe doubles that, up to maxSkip.
	firstSkip = time.Second
	maxSkip   = 30 * time.Second
	// maxFails is how many attempts in a row may fail on a working connection before the upstream is skipped.
	maxFails = 3
)

// verdict is what an attempt has shown about its upstream.
type verdict uint8

const (
	inconclusive verdict = iota
	succeeded
	faulty      // it timed out, closed the connection, or responded with a status of retryOn
	unreachable // there was no connection
)

// healthKey identifies an upstream across changes of its service.
type healthKey struct {
	namespace, service string
	url                string // without the query, which may hold a key
	address            string
}

// passiveHealth is the passive health of one address of one URL, on this node.
type passiveHealth struct {
	key    healthKey
	logger func() *zap.Logger

	inFlight atomic.Int64
	failures atomic.Uint64 // in total
	fails    atomic.Int32  // in a row
	skipped  atomic.Bool

	mu       sync.Mutex
	since    time.Time // of the last change of skipped
	reason   string    // of the last failure
	last     verdict
	interval time.Duration
	until    time.Time // when a probe is due
	probing  bool

	lastCheck    string    // the result of the last active check, or ""
	failingSince time.Time // when it was logged as failing the service's health checks, or zero
}

// due reports whether a skipped upstream is waiting for a probe.
func (u *passiveHealth) due(now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return !u.probing && !now.Before(u.until)
}

// claim makes the caller's next attempt the probe, if one is due. The caller must then call record.
func (u *passiveHealth) claim(now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.probing || now.Before(u.until) {
		return false
	}
	u.probing = true
	return true
}

// noteCheck keeps the result of an active check. If an unreachable upstream accepted its connection, a probe becomes due.
func (u *passiveHealth) noteCheck(result string, connected bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastCheck = result
	if connected && u.skipped.Load() && u.last == unreachable {
		u.until = u.since.Add(firstSkip)
	}
}

// record notes the end of an attempt. Attempts that began before the last change of state do not change it back.
func (u *passiveHealth) record(v verdict, cause error, began time.Time, probe bool) {
	if v >= faulty {
		u.failures.Add(1)
	} else if !probe && (v == inconclusive || u.fails.Load() == 0) {
		return // fast path
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if probe {
		u.probing = false
	}
	switch {
	case v == inconclusive || began.Before(u.since):
	case v != succeeded:
		u.fail(v, cause, probe)
	case !u.skipped.Load():
		u.fails.Store(0)
	case began.Sub(u.since) >= firstSkip: // which also bounds the log of a flapping upstream
		u.log().Info("upstream is healthy again", zap.Duration("after", time.Since(u.since)))
		u.fails.Store(0)
		u.skipped.Store(false)
		u.since = time.Now()
	}
}

// fail counts a failure. The caller holds mu.
func (u *passiveHealth) fail(v verdict, cause error, probe bool) {
	fails, now := u.fails.Add(1), time.Now()
	u.reason, u.last = cause.Error(), v
	switch {
	case u.skipped.Load() && probe:
		u.interval = min(2*u.interval, maxSkip)
		u.until = now.Add(u.interval)
	case !u.skipped.Load() && (v == unreachable || fails >= maxFails):
		u.since, u.interval, u.until = now, firstSkip, now.Add(firstSkip)
		u.skipped.Store(true)
		u.log().Warn("upstream is unhealthy", zap.Error(cause))
	}
}

// noteVerdict logs when the verdict of the service's health checks has changed.
func (u *passiveHealth) noteVerdict(healthy bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case healthy == u.failingSince.IsZero():
	case healthy:
		u.log().Info("upstream passes its health checks again")
		u.failingSince = time.Time{}
	default:
		u.log().Warn("upstream fails its health checks", zap.String("last_active_check", u.lastCheck))
		u.failingSince = time.Now()
	}
}

func (u *passiveHealth) log() *zap.Logger {
	return u.logger().With(zap.String("namespace", u.key.namespace), zap.String("service", u.key.service),
		zap.String("url", u.key.url), zap.String("address", u.key.address))
}

// describe fills in the state of the upstream. checks is the view of the service's health checks, or nil.
func (u *passiveHealth) describe(h, checks *TargetHealth) {
	u.mu.Lock()
	defer u.mu.Unlock()
	h.Label, h.Requests, h.Fails, h.Failures = u.key.url, int(u.inFlight.Load()), int(u.fails.Load()), u.failures.Load()
	if checks != nil {
		h.Fails = max(h.Fails, checks.Fails)
	}
	switch {
	case u.skipped.Load():
		h.Healthy, h.Error, h.Since = false, u.reason, u.since
	case checks != nil && !checks.Healthy:
		h.Healthy, h.Error, h.Since = false, "fails its health checks", u.failingSince
		if u.lastCheck != "" {
			h.Error += "; last active check: " + u.lastCheck
		}
		if checks.Fails > 0 {
			h.Error += "; recent passive failures: " + strconv.Itoa(checks.Fails)
		}
	}
}
