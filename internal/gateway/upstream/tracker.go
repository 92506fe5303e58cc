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

// condition is a set of reasons to avoid an upstream. [tracker] explains what sets and clears each.
type condition uint32

const (
	failing condition = 1 << iota // a streak of failures has begun; alone, this does not affect selection
	skipped                       // it is tried only as a probe, or if no better upstream is left
	demoted                       // it fails its passive checks, but requests may have caused that
	ejected                       // it certainly fails its passive checks
	down                          // it fails its active checks
	unready                       // it has passed no active check, and has failed one or is new in its list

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

// tracker is the health of one address of one URL of one service, on this node. Nodes do not share health, and a
// canary has trackers of its own, so that its failures do not affect other requests.
//
// Requests should avoid a broken upstream, but a client must not be able to take a service out with requests that make
// its upstreams fail. So doubtful evidence only moves an upstream to the back of the line, and it takes certain
// evidence and a configured check to exclude it. Three mechanisms run side by side, each with its own conditions.
//
// # Skipping
//
// This needs no configuration. Exchanges drive it with the evidence of each [verdict]. An upstream becomes skipped
// after one unreachable attempt, or after three failures (troubled or suspect) without a healthy attempt between them.
// After 1s, one client request at a time may try it again; that attempt is called the probe. Each failed probe doubles
// the wait, up to 30s. The header of a healthy response ends the skipping, if its attempt began at least 1s after the
// skipping did. Only the end of that response resets the streak and the wait.
//
// # Passive checks
//
// With fail_duration, exchanges also have failures remembered for that long: verdicts that are unreachable, suspect or
// listed. While there are max_fails of them (1 by default), the upstream is demoted. While max_fails of them are
// certain, it is ejected. A failure is certain if there was no connection, or if its status is in unhealthy_status and
// the request had not yet failed at another upstream. Successes erase nothing: a timer lets the failures expire.
//
// # Active checks
//
// A [checker] sends requests of its own. The upstream is down after as many failed checks in a row as the option fails
// says, and recovers likewise by the option passes. If its very first check fails, it is unready until one passes.
// An address that joins a list of instances is unready from the start.
//
// # Selection
//
// Exchange.rank reads the conditions. A request prefers, in this order:
//
//  1. upstreams in good standing, and skipped ones whose probe is due;
//  2. other skipped ones;
//  3. those at which it has already failed, if it may try them again;
//  4. demoted and unready ones.
//
// It never goes to one that is ejected or down, or that has unhealthy_request_count requests in flight. If that leaves
// none to try, the client gets 503.
//
// # Example
//
// A busy service has the upstreams A and B, and no health checks.
//
//	0s  A refuses a connection, and is skipped. B serves that request and the following ones.
//	1s  A refuses the probe, which B then serves. The wait doubles to 2s.
//	2s  A has restarted, but gets no requests yet.
//	3s  A responds to the probe with 200, and takes turns with B again.
//
// With max_fails 2 and fail_duration 30s, the failure at 1s would also eject A. It would get no request, not even a
// probe, until the first failure expires at 30s.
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
	version [32]byte // of the settings that the checks have run with; Pools.mu guards it

	mu          sync.Mutex
	streak      int           // failures since the last success
	reason      string        // of the last of them
	unreachable bool          // whether the last failure was a failure to connect
	since       time.Time     // when skipping last began or ended; attempts that began earlier do not affect it
	interval    time.Duration // between probes; 0 after a success
	until       time.Time     // when a probe is due
	probing     bool
	lostAt      time.Time // when a reused connection was first lost with served at its value of lostAfter
	lostAfter   uint64    // if served has grown beyond this, lostAt is outdated

	counted   []countedFailure // within fail_duration, oldest first
	certain   int              // how many of counted are certain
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
	h.probing = false
	if failed && h.condition()&skipped != 0 {
		h.backOff(time.Now())
	}
}

// lostAgain records the loss of a reused connection. It reports whether one was lost before this attempt began, with no
// complete response since. That is no longer a race with the upstream's idle timeout.
func (h *tracker) lostAgain(began time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if served := h.served.Load(); h.lostAt.IsZero() || served != h.lostAfter {
		h.lostAt = time.Now()
		h.lostAfter = served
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
	// Skipping lasts at least firstSkip, which also limits how often a flapping upstream is logged.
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
		h.streak = 0
		h.interval = 0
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
	h.maxFails = max(checks.MaxFails, 1)
	if certain {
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
	h.lastCheck = ""
	h.certain = 0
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

// requests counts those in flight, including a canary's.
func (h *tracker) requests() int {
	n := h.inFlight.Load()
	if canary := h.canary.Load(); canary != nil {
		n += canary.inFlight.Load()
	}
	return int(n)
}

// describe fills in the state of the upstream.
func (h *tracker) describe(to *TargetHealth) {
	to.Label, to.Requests, to.Failures = h.key.url, h.requests(), h.failures.Load()
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.condition()
	to.Fails = max(h.streak, len(h.counted))
	to.Counted = len(h.counted)
	to.Ejected = c&condemned != 0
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
