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
	// initialSkip is how long a failing upstream is skipped. Each failed probe doubles that, up to maxSkip.
	initialSkip = time.Second
	maxSkip     = 30 * time.Second

	// maxFailureStreak is how many requests in a row may fail on a working connection before the upstream is skipped.
	maxFailureStreak = 3
)

// condition is a set of reasons to avoid an upstream. [tracker] explains what sets and clears each.
type condition uint32

const (
	failing     condition = 1 << iota // a streak of failures has begun; alone, this does not affect selection
	skipped                           // it is tried only as a probe, or if no better upstream is left
	demoted                           // it fails its passive checks, but requests may have caused that
	ejected                           // it certainly fails its passive checks
	reconnected                       // it would be ejected for connection errors, but has passed an active check since
	down                              // it fails its active checks
	unready                           // it has passed no active check, and has failed one or is new in its list
	silent                            // it has not responded for a while; see [silence]
	hung                              // it is silent, and has not even sent a header for long
	deserted                          // it is hung, and requests go elsewhere

	outOfService = ejected | down                  // it gets no requests
	failsPassive = demoted | ejected | reconnected // it fails its passive checks
	failsChecks  = failsPassive | down             // it fails its active or passive checks
)

// trackerKey identifies an upstream across changes of its service.
type trackerKey struct {
	namespace, service string
	canary             string // the ID of a canary, or ""
	url                string // without the query, which may hold a key
	address            string
}

// tracker is the health of one address of one URL of one service, on this node. Nodes do not share health. A canary (a
// change that serves a share of the requests) has trackers of its own, so that its failures do not affect other
// requests.
//
// Requests should avoid a broken upstream, but a client must not be able to take a service out with requests that make
// its upstreams fail. So doubtful evidence only moves an upstream to the back of the line, and it takes certain
// evidence and a configured check to exclude it. Four mechanisms run side by side, each with its own conditions.
//
// # Skipping
//
// This needs no configuration. Exchanges drive it with the evidence of each [attemptResult]. An upstream becomes
// skipped after one unreachable attempt, or after three failures (troubled or suspect) without a healthy attempt
// between them. After 1s, one client request at a time may try it again; that attempt is called the probe. Each failed
// probe doubles the wait, up to 30s. The header of a healthy response ends the skipping, if its attempt began at least
// 1s after the skipping did. Only the end of that response resets the streak and the wait. If no request has taken the
// probe of an unreachable upstream for 30s, a passed active check ends the skipping too.
//
// # Silence
//
// This needs no configuration either. It covers attempts that neither fail nor end. See [silence].
//
// # Passive checks
//
// With fail_duration, exchanges also have failures remembered for that long: results that are unreachable, suspect or
// markedUnhealthy. While there are max_fails of them (1 by default), the upstream is demoted. While max_fails of them
// are certain, it is ejected. A failure is certain if there was no connection, or if its status is in unhealthy_status
// and the request had not yet failed at another upstream. Successes erase nothing: a timer lets the failures expire.
//
// A restart under load ejects an upstream for much longer than it takes, so a rolling one would eject them all. So an
// upstream that only connection errors eject is reconnected instead, from a passed active check until its next
// connection error or failed check. Its failures stay, because it may be crashing over and over.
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
//  2. other skipped ones, and silent ones while another can take over;
//  3. those at which it has already failed, if it may try them again;
//  4. demoted and unready ones;
//  5. reconnected ones.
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

	state              atomic.Uint32 // a condition; it changes under mu
	inFlight           atomic.Int64
	completedResponses atomic.Uint64 // in total
	failures           atomic.Uint64 // in total
	recentFailures     atomic.Int64  // the length of passiveFailures
	canary             atomic.Pointer[tracker]
	meter              traffic.Meter

	checker  *checker // nil without active checks; Pools.mu guards it
	proxyKey [32]byte // of the settings that the checks have run with; Pools.mu guards it

	mu          sync.Mutex
	streak      int    // failures since the last success
	lastError   string // the error of the last failure
	unreachable bool   // whether the last failure was a failure to connect

	skipChangedAt time.Time     // when skipping last began or ended; earlier attempts do not affect it
	probeInterval time.Duration // between probes; 0 after a success
	nextProbeAt   time.Time
	probing       bool

	silence silence

	// A reused connection was first lost at lostAt, when completedResponses had the value servedAtLoss. Once
	// completedResponses has grown, lostAt is outdated.
	lostAt       time.Time
	servedAtLoss uint64

	passiveFailures  []passiveFailure      // within fail_duration, oldest first
	failuresByCause  [numFailureCauses]int // counts passiveFailures
	maxFails         int
	expiry           *time.Timer // fires when passiveFailures[0] expires
	lastCheck        string      // the result of the last active check, or ""
	passedSinceError bool        // that check has passed, and no connection error has followed
	failsChecksSince time.Time
}

// backOff doubles the time until the next probe. The caller holds mu.
func (tr *tracker) backOff(now time.Time) {
	tr.probeInterval = min(max(2*tr.probeInterval, initialSkip), maxSkip)
	tr.nextProbeAt = now.Add(tr.probeInterval)
}

func (tr *tracker) condition() condition { return condition(tr.state.Load()) }

// setCondition adds or removes a condition. The caller holds mu.
func (tr *tracker) setCondition(c condition, on bool) {
	if on {
		tr.replaceConditions(c, c)
	} else {
		tr.replaceConditions(c, 0)
	}
}

// replaceConditions removes and adds conditions in one step. It reports and logs a resulting change of health. The
// caller holds mu.
func (tr *tracker) replaceConditions(remove, add condition) {
	before := tr.condition()
	after := before&^remove | add
	tr.state.Store(uint32(after))

	if changed := before ^ after; changed&(skipped|deserted|failsChecks) != 0 {
		tr.report(tr)
	}

	usedToFailChecks := before&failsChecks != 0
	nowFailsChecks := after&failsChecks != 0
	switch {
	case !usedToFailChecks && nowFailsChecks:
		tr.failsChecksSince = time.Now()
		tr.log().Warn(
			"upstream fails its health checks",
			zap.String("last_active_check", tr.lastCheck),
			zap.Int("recent_failures", len(tr.passiveFailures)),
		)
	case usedToFailChecks && !nowFailsChecks:
		tr.log().Info("upstream passes its health checks again")
	}
}

// forCanary returns the tracker for the requests of a canary that shares the service with the baseline.
func (tr *tracker) forCanary(id string) *tracker {
	for {
		existing := tr.canary.Load()
		if existing != nil && existing.key.canary == id {
			return existing
		}

		created := &tracker{key: tr.key, logger: tr.logger, report: tr.report}
		created.key.canary = id
		if tr.canary.CompareAndSwap(existing, created) {
			return created
		}
	}
}

// checkProbeDue reports whether a probe of a skipped upstream is due. If so, and claim is true, the caller's next
// attempt becomes that probe, and the caller must call endProbe.
func (tr *tracker) checkProbeDue(now time.Time, claim bool) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.probing || now.Before(tr.nextProbeAt) {
		return false
	}
	tr.probing = claim
	return true
}

// endProbe delays the next probe if this one has failed.
func (tr *tracker) endProbe(failed bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.probing = false
	if failed && tr.condition()&skipped != 0 {
		tr.backOff(time.Now())
	}
}

// recordLostConn records the loss of a reused connection. It reports whether another was lost before this attempt
// began, with no complete response since. Such a repeated loss is no longer just a race with the upstream's idle
// timeout.
func (tr *tracker) recordLostConn(began time.Time) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if served := tr.completedResponses.Load(); tr.lostAt.IsZero() || served != tr.servedAtLoss {
		tr.lostAt = time.Now()
		tr.servedAtLoss = served
		return false
	}
	return began.After(tr.lostAt)
}

// recordResponseHeader records an acceptable response header. That already ends the skipping, because the body may be
// an endless stream. The streak of failures ends only with a complete response.
func (tr *tracker) recordResponseHeader(began time.Time) {
	if tr.condition()&skipped == 0 {
		return
	}

	tr.mu.Lock()
	defer tr.mu.Unlock()
	// Skipping lasts at least initialSkip, which also limits how often a flapping upstream is logged.
	if tr.condition()&skipped != 0 && began.Sub(tr.skipChangedAt) >= initialSkip {
		tr.endSkipping(began)
	}
}

// endSkipping ends the skipping as of a time. Attempts that began earlier no longer affect it. The caller holds mu.
func (tr *tracker) endSkipping(asOf time.Time) {
	tr.log().Info("upstream is healthy again", zap.Duration("after", time.Since(tr.skipChangedAt)))
	tr.skipChangedAt = asOf
	tr.setCondition(skipped, false)
}

// recordSuccess records a complete response, which ends the streak of failures unless the upstream is skipped.
func (tr *tracker) recordSuccess() {
	tr.completedResponses.Add(1)
	if tr.condition()&(failing|skipped) != failing {
		return
	}

	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.condition()&skipped == 0 {
		tr.streak = 0
		tr.probeInterval = 0
		tr.setCondition(failing, false)
	}
}

// recordFailure records the failure of an attempt that started at began. It begins to skip the upstream if there was no
// connection, or if too many attempts in a row have failed.
func (tr *tracker) recordFailure(began time.Time, cause error, unreachable bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if began.Before(tr.skipChangedAt) { // the attempt predates the last change, so it is old news
		return
	}

	tr.streak++
	tr.lastError = cause.Error()
	tr.unreachable = unreachable
	tr.setCondition(failing, true)
	if tr.condition()&skipped == 0 && (unreachable || tr.streak >= maxFailureStreak) {
		tr.skipChangedAt = time.Now()
		tr.backOff(tr.skipChangedAt)
		tr.setCondition(skipped, true)
		tr.forgetSilence()
		tr.log().Warn("upstream is unhealthy", zap.Error(cause))
	}
}

// forgetCheckResults drops the results of active and passive checks.
func (tr *tracker) forgetCheckResults() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.lastCheck = ""
	tr.passedSinceError = false
	clear(tr.failuresByCause[:])
	tr.setPassiveFailures(nil)
	tr.setCondition(down|unready, false)
}

func (tr *tracker) log() *zap.Logger {
	log := tr.logger().With(zap.String("namespace", tr.key.namespace), zap.String("service", tr.key.service),
		zap.String("url", tr.key.url), zap.String("address", tr.key.address))
	if tr.key.canary != "" {
		return log.With(zap.String("canary", tr.key.canary))
	}
	return log
}

// requestsInFlight returns the number of requests in flight, including those of a canary.
func (tr *tracker) requestsInFlight() int {
	n := tr.inFlight.Load()
	if canary := tr.canary.Load(); canary != nil {
		n += canary.inFlight.Load()
	}
	return int(n)
}

// describe fills in the state of the upstream.
func (tr *tracker) describe(to *TargetHealth) {
	to.Label = tr.key.url
	to.Requests = tr.requestsInFlight()
	to.Failures = tr.failures.Load()

	tr.mu.Lock()
	defer tr.mu.Unlock()
	c := tr.condition()
	to.Fails = max(tr.streak, len(tr.passiveFailures))
	to.Counted = len(tr.passiveFailures)
	to.Ejected = c&failsChecks != 0
	to.LastResort = c.isLastResort()
	if c&(skipped|deserted|failsChecks) != 0 {
		to.Healthy = false
		to.Error, to.Since = tr.problem()
	}
}

// problem says why and since when the upstream is unhealthy. It returns "" for a healthy one. The caller holds mu.
func (tr *tracker) problem() (text string, since time.Time) {
	c := tr.condition()
	if c.isLastResort() {
		return "has passed an active check since its connection errors, " +
			"and is used as a last resort until fail_duration has passed", tr.failsChecksSince
	}
	if c&skipped != 0 {
		return tr.lastError, tr.skipChangedAt
	}
	if c&deserted != 0 {
		return hungProblem, tr.silence.noHeaderSince
	}
	if c&failsChecks == 0 {
		return "", time.Time{}
	}

	text = "fails its health checks"
	if tr.lastCheck != "" {
		text += "; last active check: " + tr.lastCheck
	}
	if len(tr.passiveFailures) > 0 {
		text += "; recent passive failures: " + strconv.Itoa(len(tr.passiveFailures))
	}
	return text, tr.failsChecksSince
}
