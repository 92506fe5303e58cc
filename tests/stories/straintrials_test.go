//go:build linux

package stories

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// invariant is what must hold for every example. tests/README.md defines each.
type invariant string

const (
	crowded   invariant = "crowd"
	separate  invariant = "separate"
	bounded   invariant = "bounded"
	optional  invariant = "optional"
	recovery  invariant = "recovery"
	failover  invariant = "failover"
	bystander invariant = "bystander"
	noticed   invariant = "noticed"
	released  invariant = "released"
)

const (
	crowdSize = 64

	// An example's own limits are a few seconds, and a wait without one lasts at least a hook's timeout of 30 s.
	// These times lie on either side of that timeout, so that a busy machine does not change a verdict.
	beforeHookTimeout = 25 * time.Second
	afterHookTimeout  = 40 * time.Second

	// learningTime outlasts the minute after which even sticky sessions leave an address that hangs.
	learningTime = 80 * time.Second

	// briefly is how long the test waits for what need not happen.
	briefly = 2 * time.Second
	poll    = 100 * time.Millisecond
)

// dependency is an address that a request makes the gateway call.
type dependency struct {
	name               string // of its relay
	namespace, service string // empty unless it belongs to a service
	isUpstream         bool   // the client gets its response, and so may wait for it as long as it likes
	hasAlternative     bool   // its service has another address
}

// scenario holds the trials of one request.
type scenario struct {
	t      *testing.T
	dir    string
	target target

	// A run with one client after the other finds these.
	healthy      map[int]int // the statuses without a fault
	dependencies []dependency
	runsScripts  bool
	hasRoute     bool
	reusable     *stage // nil if the request changes what the next one finds, as with a cache or a quota

	violations map[invariant][]string
}

func (sc *scenario) violates(violated invariant, format string, args ...any) {
	sc.violations[violated] = append(sc.violations[violated], fmt.Sprintf(format, args...))
}

func (sc *scenario) run() {
	sc.tryCrowd(sc.runInSequence())
	sc.t.Logf("statuses: %v; scripts: %t; dependencies: %+v", sc.healthy, sc.runsScripts, sc.dependencies)

	for _, d := range sc.dependencies {
		sc.tryHang(d, hangsBeforeHeader)
		sc.tryHang(d, hangsInBody)

		isOptional := sc.tryRestart(d) && !d.isUpstream
		if isOptional {
			sc.tryOptional(d)
		}
		sc.tryFailover(d)
	}
}

// stage returns a gateway that is about to get the request. The caller must call done afterwards.
func (sc *scenario) stage() (_ *stage, done func()) {
	if sc.reusable == nil {
		s := prepareStage(sc.t, sc.dir, "", sc.target)
		return s, s.close
	}

	for _, r := range sc.reusable.relays {
		r.forgetCalls()
	}
	return sc.reusable, func() {}
}

// successes counts the replies that could have occurred without a fault.
func (sc *scenario) successes(c *crowd) (n int) {
	for _, r := range c.allReplies() {
		if sc.healthy[r.status] > 0 {
			n++
		}
	}
	return n
}

// tally is what some clients and the relays have seen.
type tally struct {
	replies []reply
	calls   map[string][]relayedCall // by relay
}

// tallyOf waits for the calls that follow their responses, as those of a mirror or a job do.
func tallyOf(s *stage, replies []reply) tally {
	t := tally{replies: replies, calls: map[string][]relayedCall{}}
	within(afterHookTimeout, briefly/4+s.jobDelay, func() (isSettled bool) {
		isSettled = len(t.calls) == len(s.relays)
		for name, r := range s.relays {
			calls := r.allCalls()
			isSettled = isSettled && len(calls) == len(t.calls[name])
			t.calls[name] = calls
		}
		return isSettled
	})
	return t
}

// runInSequence sends the request from one client after the other, and learns what it does without a fault.
func (sc *scenario) runInSequence() tally {
	s := prepareStage(sc.t, sc.dir, "", sc.target)
	before := s.metrics()

	var replies []reply
	for range crowdSize {
		replies = append(replies, s.request.replay(sc.t.Context()))
	}
	seen := tallyOf(s, replies)

	after := s.metrics()
	sc.healthy = statuses(replies)
	sc.runsScripts = after.grownSince(before, hookCalls) != nil
	sc.hasRoute = after.grownSince(before, routeRequests) != nil
	if sc.healthy[0] > 0 {
		sc.t.Fatalf("got the statuses %v without a fault, want a response to every request", sc.healthy)
	}

	isUniform := len(sc.healthy) == 1
	for _, name := range slices.Sorted(maps.Keys(seen.calls)) {
		calls := seen.calls[name]
		if len(calls) == 0 {
			continue
		}

		isUniform = isUniform && len(calls)%crowdSize == 0

		d := dependency{name: name, namespace: calls[0].namespace, service: calls[0].service}
		isRelayed := slices.ContainsFunc(replies, func(r reply) bool { return r.relay == name })
		d.isUpstream = calls[0].isForRoute || isRelayed
		d.hasAlternative = slices.ContainsFunc(upstreamsOf(s, d), func(up adminext.UpstreamHealth) bool {
			return up.Address != s.relays[name].address
		})
		sc.dependencies = append(sc.dependencies, d)
	}

	if isUniform {
		sc.reusable = s
	} else {
		s.close()
	}
	return seen
}

// tryCrowd compares a crowd with the same number of clients in sequence.
func (sc *scenario) tryCrowd(inSequence tally) {
	s, done := sc.stage()
	defer done()

	clients := newCrowd(sc.t.Context(), s.request)
	defer clients.leave()
	clients.add(crowdSize)
	within(harness.Patience, poll, clients.isDone)
	atOnce := tallyOf(s, clients.allReplies())

	if got := statuses(atOnce.replies); !maps.Equal(got, sc.healthy) {
		sc.violates(crowded, "a crowd got the statuses %v, want %v as in sequence", got, sc.healthy)
	}

	isShared := func(r reply) bool { return r.isShared }
	mayShare := slices.ContainsFunc(inSequence.replies, isShared)
	if slices.ContainsFunc(atOnce.replies, func(r reply) bool { return r.markers > 1 || (r.isShared && !mayShare) }) {
		sc.violates(separate, "a client of the crowd got the data of another")
	}

	upstreamCalls, wantUpstreamCalls := 0, 0
	for _, d := range sc.dependencies {
		got, want := atOnce.calls[d.name], inSequence.calls[d.name]
		if slices.ContainsFunc(got, func(c relayedCall) bool { return len(c.markers) > 1 }) {
			sc.violates(separate, "%s got a request with the data of two clients", d.name)
		}

		// Calls may be sampled or balanced at random, but one that serves all clients must not be repeated.
		if len(want) == 1 && len(got) > crowdSize/2 {
			sc.violates(crowded, "%s got %d calls from a crowd, want one as in sequence", d.name, len(got))
		}
		if d.isUpstream {
			wantUpstreamCalls += len(want)
		}
	}

	// A balancer may have chosen other upstreams this time.
	for name, calls := range atOnce.calls {
		isOther := slices.ContainsFunc(sc.dependencies, func(d dependency) bool {
			isOfSameService := len(calls) > 0 && d.service != "" && calls[0].service == d.service
			return (d.name == name || isOfSameService) && !d.isUpstream
		})
		if !isOther {
			upstreamCalls += len(calls)
		}
	}
	if upstreamCalls != wantUpstreamCalls {
		sc.violates(crowded, "the upstreams got %d calls from a crowd, want %d", upstreamCalls, wantUpstreamCalls)
	}
}

func (sc *scenario) tryHang(d dependency, f fault) {
	s, done := sc.stage()
	defer done()
	o := sc.beginOutage(s, d, string(f))
	o.hang(f)

	isOver := func() bool { return o.clients.isDone() && o.relay.hangingCalls() == 0 }
	if d.isUpstream && !sc.runsScripts { // nothing else could limit the wait
		o.await(briefly, isOver)
	} else if !o.await(afterHookTimeout, isOver) && !d.isUpstream {
		sc.violates(bounded, "%s, %d clients and %d calls were still waiting after %s",
			o.what, o.clients.waiting(), o.relay.hangingCalls(), afterHookTimeout)
	}

	o.relay.set(passes)
	o.end()
}

// tryRestart has a dependency drop its requests and refuse connections. It reports whether all clients succeeded.
func (sc *scenario) tryRestart(d dependency) (succeeded bool) {
	s, done := sc.stage()
	defer done()
	o := sc.beginOutage(s, d, "restarts")
	o.hang(hangsBeforeHeader)

	o.relay.stop()
	o.clients.add(crowdSize)
	if !o.await(afterHookTimeout, o.clients.isDone) {
		sc.violates(
			bounded,
			"%s, %d clients were still waiting after %s",
			o.what,
			o.clients.waiting(),
			afterHookTimeout,
		)
	}
	succeeded = sc.successes(o.clients) == 2*crowdSize

	o.relay.set(passes)
	o.relay.start()
	o.end()
	return succeeded
}

// tryOptional checks that requests which succeed without a dependency also succeed while it hangs.
func (sc *scenario) tryOptional(d dependency) {
	const requests = 120 // at ten a second, they exhaust the VMs if each holds one for more than six seconds
	s := prepareStage(sc.t, sc.dir, "limits {\nvms 64\n}", sc.target)
	defer s.close()
	s.relays[d.name].set(hangsBeforeHeader)

	clients := newCrowd(sc.t.Context(), s.request)
	defer clients.leave()
	tick := time.Tick(time.Second / 10)
	for range requests {
		clients.add(1)
		<-tick
	}

	within(beforeHookTimeout, poll, clients.isDone)
	if sc.successes(clients) < requests {
		sc.violates(optional, "clients succeed while %s refuses, but while it hangs, they got %v, and %d nothing",
			d.name, statuses(clients.allReplies()), clients.waiting())
	}
}

// tryFailover has one address of a service hang. A service that scripts call gets a second address if it has only one.
func (sc *scenario) tryFailover(d dependency) {
	if d.service == "" || (d.isUpstream && !d.hasAlternative) {
		return
	}

	s := prepareStage(sc.t, sc.dir, "", sc.target)
	defer s.close()
	hanging := s.relays[d.name]
	if !d.hasAlternative {
		twin := newRelay(sc.t, d.name, hanging.backend)
		twin.start()
		url := upstreamsOf(s, d)[0].URL
		s.CLI("service", "set", d.service, "-n", d.namespace,
			"urls="+url+","+strings.Replace(url, hanging.address, twin.address, 1))
	}
	hanging.set(hangsBeforeHeader)

	// The gateway learns from clients that give up.
	within(learningTime, poll, func() bool {
		const size = crowdSize / 4
		early := newCrowd(sc.t.Context(), s.request)
		defer early.leave()
		early.add(size)
		return within(briefly, poll, func() bool { return sc.successes(early) == size })
	})

	later := newCrowd(sc.t.Context(), s.request)
	defer later.leave()
	later.add(crowdSize)
	if !within(beforeHookTimeout, poll, func() bool { return sc.successes(later) >= crowdSize*9/10 }) {
		sc.violates(failover, "while one address of service %s hangs, clients got %v, and %d nothing",
			d.service, statuses(later.allReplies()), later.waiting())
	}
}

// upstreamsOf returns the upstreams of a dependency's service, or nil if it has none.
func upstreamsOf(s *stage, d dependency) []adminext.UpstreamHealth {
	if d.service == "" {
		return nil
	}

	var health adminext.ServiceHealth
	s.readAPI("service/"+d.namespace+"/"+d.service+"/health", &health)
	return health.Upstreams
}
