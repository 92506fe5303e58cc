//go:build linux

package stories

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// outage is one fault of a dependency. It checks the invariants that all faults have in common.
type outage struct {
	*scenario
	stage      *stage
	dependency dependency
	relay      *relay
	what       string // as in "while localhost:8081 restarts"
	fault      fault
	clients    *crowd

	began         time.Time
	logBefore     int
	metricsBefore metricValues
	footprint     fixture.Footprint
	bystanders    *crowd
}

func (sc *scenario) beginOutage(s *stage, d dependency, what string) *outage {
	return &outage{
		scenario:      sc,
		stage:         s,
		dependency:    d,
		relay:         s.relays[d.name],
		what:          "while " + d.name + " " + what,
		clients:       newCrowd(sc.t.Context(), s.request),
		began:         time.Now(),
		logBefore:     len(s.Log()),
		metricsBefore: s.metrics(),
		footprint:     footprintOf(s),
		bystanders: newCrowd(sc.t.Context(), &recordedRequest{
			site: s.bystander, method: http.MethodGet, host: s.bystander, uri: "/", header: http.Header{},
		}),
	}
}

// await is [within], while a bystander sends a request every second.
func (o *outage) await(limit time.Duration, holds func() bool) bool {
	var lastSent time.Time
	return within(limit, poll, func() bool {
		if time.Since(lastSent) >= time.Second {
			o.bystanders.add(1)
			lastSent = time.Now()
		}
		return holds()
	})
}

// hang has the dependency hang, and sends a crowd. It returns once a call hangs.
func (o *outage) hang(f fault) {
	o.fault = f
	o.relay.set(f)
	o.clients.add(crowdSize)

	hangs := func() bool { return o.relay.hangingCalls() > 0 }
	o.await(beforeHookTimeout, func() bool { return hangs() || o.clients.isDone() })
	o.await(briefly+o.stage.jobDelay, hangs) // a call in the background can follow the responses
}

// end checks an outage whose dependency works again.
func (o *outage) end() {
	o.checkLimits()
	o.checkRecovery()

	o.clients.leave()
	o.checkBystanders()
	o.checkNoticed()
	o.checkReleased()
}

func (o *outage) checkLimits() {
	metrics := o.stage.metrics()
	if busy := metrics.grownSince(o.metricsBefore, lackOfVMs); busy != nil {
		o.violates(bounded, "%s, scripts ran out of VMs: %s", o.what, busy)
	}
	// A hook's timeout is what ends its calls to other services.
	if timeouts := metrics.grownSince(o.metricsBefore, hookTimeouts); timeouts != nil && o.dependency.isUpstream {
		o.violates(bounded, "%s, scripts timed out: %s", o.what, timeouts)
	}

	for status, count := range statuses(o.clients.allReplies()) {
		if status/100 == 4 && o.healthy[status] == 0 {
			o.violates(bounded, "%s, %d clients were blamed with %d", o.what, count, status)
		}
	}
}

func (o *outage) checkRecovery() {
	fresh := newCrowd(o.t.Context(), o.stage.request)
	defer fresh.leave()

	recovers := within(beforeHookTimeout, briefly/4, func() bool {
		if o.successes(fresh) > 0 {
			return true
		}
		fresh.add(1)
		return false
	})
	if !recovers {
		o.violates(recovery, "after the time %s, new clients got %v, and %d of them nothing",
			o.what, statuses(fresh.allReplies()), fresh.waiting())
	}
}

func (o *outage) checkBystanders() {
	defer o.bystanders.leave()
	within(beforeHookTimeout, poll, o.bystanders.isDone)

	got := statuses(o.bystanders.allReplies())
	if len(got) != 1 || got[http.StatusOK] == 0 || !o.bystanders.isDone() {
		o.violates(bystander, "%s, another route gave %v, and %d clients nothing", o.what, got, o.bystanders.waiting())
	}
}

// checkNoticed checks that the operator can find the dependency that has made clients fail.
func (o *outage) checkNoticed() {
	// Another upstream may have served the clients, and a body that nobody needs may hang. But a dependency that does
	// not respond has failed, even if the clients do without it.
	allSucceeded := o.successes(o.clients) == o.clients.sent
	if allSucceeded && (o.dependency.isUpstream || o.fault == hangsInBody) {
		return
	}

	names := func(text string) bool {
		service := o.dependency.service
		namesService := service != "" && strings.Contains(text, "service "+service)
		// A cache's fetch outlives its client, so it has not failed yet. The cache names the route instead.
		namesRoute := o.dependency.isUpstream && strings.Contains(text, "cache "+o.target.name+":")
		return strings.Contains(text, o.relay.address) || namesService || namesRoute
	}
	// Sites have no statistics, and a module that catches an error must report it itself.
	isCaught := o.runsScripts && o.stage.metrics().grownSince(o.metricsBefore, hookFailures) == nil
	logSuffices := !o.hasRoute || (isCaught && !o.dependency.isUpstream)

	var reports string
	isNamed := within(beforeHookTimeout, briefly/4, func() bool {
		reports = o.reports()
		if log := o.stage.Log()[o.logBefore:]; logSuffices {
			return names(reports+log) || (o.dependency.service != "" && strings.Contains(log, o.dependency.service))
		}
		return names(reports)
	})
	if !isNamed {
		o.violates(noticed, "%s, nothing names it or %s: %.600s", o.what, o.relay.address, reports)
	}
}

// reports returns the failures and events since the outage began, and the tasks that are failing.
func (o *outage) reports() string {
	var lines []string
	for _, e := range fixture.QueryStats[traffic.Failures](o.stage.Gateway, "/failures?limit=200").Events {
		if e.Time.Add(e.Took).After(o.began) {
			lines = append(lines, fmt.Sprintln(e.Status, e.FailedUpstream, e.Upstream, e.Reason))
		}
	}

	events := fixture.QueryStats[traffic.Events](o.stage.Gateway, "/events")
	for _, e := range events.Events {
		if e.Time.After(o.began) {
			lines = append(lines, fmt.Sprintln(e.Summary()))
		}
	}
	for _, e := range events.Failing {
		lines = append(lines, fmt.Sprintln(e.Summary()))
	}

	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "")
}

// checkReleased checks that the clients that have left keep nothing in the gateway, although their calls still hang.
func (o *outage) checkReleased() {
	const tolerance = crowdSize / 2 // for what the first request starts

	var after fixture.Footprint
	isReleased := within(afterHookTimeout, briefly/4, func() bool {
		after = footprintOf(o.stage)
		return after.Goroutines < o.footprint.Goroutines+tolerance && after.Files < o.footprint.Files+tolerance
	})
	if !isReleased {
		o.violates(released, "after the time %s, the gateway holds %+v, want about %+v", o.what, after, o.footprint)
	}
}

func footprintOf(s *stage) fixture.Footprint {
	for _, r := range s.relays {
		r.closeIdleConnections()
	}
	return s.Footprint()
}
