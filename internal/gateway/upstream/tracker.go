package upstream

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

const (
	// firstSkip is how long a failing upstream is skipped. Each failed probe doubles that, up to maxSkip.
	firstSkip = time.Second
	maxSkip   = 30 * time.Second
	// maxFails is how many requests in a row may fail on a working connection before the upstream is skipped.
	maxFails = 3
)

// condition is a set of reasons to avoid an upstream.
type condition uint32

const (
	failing condition = 1 << iota // its last attempt has failed
	skipped                       // it is tried only if no other is left
	// it fails its passive checks, but requests may have caused that; it is the very last resort
	demoted
	ejected // it certainly fails its passive checks
	down    // it fails its active checks
	unready // it has failed an active check and passed none; like demoted, it is the last resort

	out       = ejected | down // it gets no requests
	condemned = out | demoted  // it fails its health checks
)

// trackerKey identifies an upstream across changes of its service.
type trackerKey struct {
	namespace, service string
	canary             string // the ID of a canary, or ""
	url                string // without the query, which may hold a key
	address            string
}

// tracker is the health of one address of one URL of one service, on this node.
type tracker struct {
	key    trackerKey
	logger func() *zap.Logger
	report func(*tracker) // is called when the upstream becomes unhealthy or recovers

	state    atomic.Uint32 // a condition; it changes under mu
	inFlight atomic.Int64
	served   atomic.Uint64 // complete responses
	failures atomic.Uint64 // in total
	recent   atomic.Int64  // the length of counted
	canary   atomic.Pointer[tracker]
	meter    traffic.Meter

	checker *checker // nil without active checks; Pools.mu guards it
	version [32]byte // of the settings that the checks have run with; likewise

	mu          sync.Mutex
	streak      int           // failures since the last success
	reason      string        // of the last of them
	unreachable bool          // that was a connection error
	since       time.Time     // attempts that began earlier do not change skipped
	interval    time.Duration // between probes; 0 after a success
	until       time.Time     // when a probe is due
	probing     bool
	lostAt      time.Time // when a reused connection was first lost since the response lostAfter
	lostAfter   uint64

	counted   []countedFailure // within fail_duration, oldest first
	certain   int              // those of them that are
	maxFails  int
	expiry    *time.Timer // of counted[0]
	lastCheck string      // the result of the last active check, or ""
	outSince  time.Time
}

// countedFailure is a failure that passive checks remember.
type countedFailure struct {
	expires time.Time
	certain bool // false if the request may have caused it
}

// backOff doubles the time until the next probe. The caller holds mu.
func (h *tracker) backOff(now time.Time) {
	h.interval = min(max(2*h.interval, firstSkip), maxSkip)
	h.until = now.Add(h.interval)
}

func (h *tracker) condition() condition { return condition(h.state.Load()) }

// set adds or removes a condition, and logs a change in the result of the health checks. The caller holds mu.
func (h *tracker) set(c condition, on bool) {
	before := h.condition()
	after := before &^ c
	if on {
		after |= c
	}
	h.state.Store(uint32(after))
	if (before^after)&(skipped|condemned) != 0 {
		h.report(h)
	}
	switch {
	case before&condemned == 0 && after&condemned != 0:
		h.outSince = time.Now()
		h.log().Warn(
			"upstream fails its health checks",
			zap.String("last_active_check", h.lastCheck),
			zap.Int("recent_failures", len(h.counted)),
		)
	case before&condemned != 0 && after&condemned == 0:
		h.log().Info("upstream passes its health checks again")
	}
}

// forCanary returns the tracker for the requests of a canary that shares the service with the baseline.
func (h *tracker) forCanary(id string) *tracker {
	for {
		before := h.canary.Load()
		if before != nil && before.key.canary == id {
			return before
		}
		own := &tracker{key: h.key, logger: h.logger, report: h.report}
		own.key.canary = id
		if h.canary.CompareAndSwap(before, own) {
			return own
		}
	}
}

// probe reports whether a probe of a skipped upstream is due. With claim, the caller's next attempt becomes that probe,
// and the caller must call endProbe.
func (h *tracker) probe(now time.Time, claim bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.probing || now.Before(h.until) {
		return false
	}
	h.probing = claim
	return true
}

// endProbe delays the next probe if this one has failed.
func (h *tracker) endProbe(failed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.probing = false; failed && h.condition()&skipped != 0 {
		h.backOff(time.Now())
	}
}

// lostAgain records the loss of a reused connection. It reports whether one was lost before this attempt began, with no
// complete response since. That is no longer a race with the upstream's idle timeout.
func (h *tracker) lostAgain(began time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if served := h.served.Load(); h.lostAt.IsZero() || served != h.lostAfter {
		h.lostAt, h.lostAfter = time.Now(), served
		return false
	}
	return began.After(h.lostAt)
}

// responded records an acceptable response header. That ends the skipping, because the body may be an endless stream.
// The streak ends only with a complete response.
func (h *tracker) responded(began time.Time) {
	if h.condition()&skipped == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	// which also bounds the log of a flapping upstream
	if h.condition()&skipped != 0 && began.Sub(h.since) >= firstSkip {
		h.log().Info("upstream is healthy again", zap.Duration("after", time.Since(h.since)))
		h.since = began
		h.set(skipped, false)
	}
}

// succeeded records a complete response.
func (h *tracker) succeeded() {
	h.served.Add(1)
	if h.condition()&(failing|skipped) != failing {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.condition()&skipped == 0 {
		h.streak, h.interval = 0, 0
		h.set(failing, false)
	}
}

// failed records a failure that counts toward skipping the upstream.
func (h *tracker) failed(began time.Time, cause error, unreachable bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if began.Before(h.since) {
		return
	}
	h.streak, h.reason, h.unreachable = h.streak+1, cause.Error(), unreachable
	h.set(failing, true)
	if h.condition()&skipped == 0 && (unreachable || h.streak >= maxFails) {
		h.since = time.Now()
		h.backOff(h.since)
		h.set(skipped, true)
		h.log().Warn("upstream is unhealthy", zap.Error(cause))
	}
}

// count adds a failure to the passive checks.
func (h *tracker) count(checks *passiveCheck, certain bool) {
	if !checks.counts() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.maxFails = max(checks.MaxFails, 1); certain {
		h.certain++
	}
	h.remember(append(h.counted, countedFailure{time.Now().Add(time.Duration(checks.FailDuration)), certain}))
}

// remember replaces the failures of the passive checks. The caller holds mu.
func (h *tracker) remember(counted []countedFailure) {
	h.counted = counted
	h.recent.Store(int64(len(counted)))
	h.set(demoted, len(counted) > 0 && len(counted) >= h.maxFails)
	h.set(ejected, h.certain > 0 && h.certain >= h.maxFails)
	if h.expiry != nil {
		h.expiry.Stop()
	}
	if len(counted) > 0 {
		h.expiry = time.AfterFunc(time.Until(counted[0].expires), h.expire)
	}
}

func (h *tracker) expire() {
	h.mu.Lock()
	defer h.mu.Unlock()
	left := h.counted
	for now := time.Now(); len(left) > 0 && !now.Before(left[0].expires); {
		if left[0].certain {
			h.certain--
		}
		left = left[1:]
	}
	h.remember(left)
}

// forgetChecks drops the results of active and passive checks.
func (h *tracker) forgetChecks() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastCheck, h.certain = "", 0
	h.remember(nil)
	h.set(down|unready, false)
}

func (h *tracker) log() *zap.Logger {
	log := h.logger().With(zap.String("namespace", h.key.namespace), zap.String("service", h.key.service),
		zap.String("url", h.key.url), zap.String("address", h.key.address))
	if h.key.canary != "" {
		return log.With(zap.String("canary", h.key.canary))
	}
	return log
}

// describe fills in the state of the upstream.
func (h *tracker) describe(to *TargetHealth) {
	to.Label, to.Requests, to.Failures = h.key.url, int(h.inFlight.Load()), h.failures.Load()
	if canary := h.canary.Load(); canary != nil {
		to.Requests += int(canary.inFlight.Load())
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.condition()
	to.Fails, to.Counted, to.Ejected = max(h.streak, len(h.counted)), len(h.counted), c&condemned != 0
	if c&(skipped|condemned) != 0 {
		to.Healthy = false
		to.Error, to.Since = h.problem()
	}
}

// problem says why and since when the upstream is unhealthy. It returns "" for a healthy one. The caller holds mu.
func (h *tracker) problem() (text string, since time.Time) {
	switch c := h.condition(); {
	case c&skipped != 0:
		return h.reason, h.since
	case c&condemned == 0:
		return "", since
	}
	text = "fails its health checks"
	if h.lastCheck != "" {
		text += "; last active check: " + h.lastCheck
	}
	if len(h.counted) > 0 {
		text += "; recent passive failures: " + strconv.Itoa(len(h.counted))
	}
	return text, h.outSince
}
