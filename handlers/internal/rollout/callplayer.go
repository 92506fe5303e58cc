package rollout

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// playedCalls has the requests that a replay has made, by the recorded calls that gave them their responses.
type playedCalls map[*recordedCall]callRequest

// callPlayer responds to the calls of one replay from the record of the live request. It sends nothing.
//
// The live request had another clock and other random numbers than its replays, so its queries and bodies may differ
// from theirs. The replay of the live version runs the same code, so it may take any recorded call with the same
// target. The candidate must then ask for exactly what that replay has asked for.
type callPlayer struct {
	record *callRecord
	run    *rehearsal.Run
	// baseline is the outcome with the live table. It is nil while that is replayed.
	baseline *outcome
	// serviceChange says how the candidate alters the service of a call. It is only used with a baseline.
	serviceChange func(fetch.Call) serviceChange

	mu             sync.Mutex
	played         playedCalls
	changedService string // a called service whose settings the candidate may alter, or ""
}

// Play implements [fetch.Player].
func (p *callPlayer) Play(call fetch.Call) (respond func() (*http.Response, error), isReady bool) {
	r := call.Request
	isStream := r.Body != nil && r.Body != http.NoBody && r.GetBody == nil
	if isStream { // the module may still be writing it
		return func() (*http.Response, error) {
			respond, _ := p.prepare(call)
			return respond()
		}, false
	}
	return p.prepare(call) //nolint:bodyclose // the caller of respond gets the body
}

// prepare is [callPlayer.Play], but waits for the body of the request.
func (p *callPlayer) prepare(call fetch.Call) (respond func() (*http.Response, error), isReady bool) {
	r := call.Request
	asked := newCallRequest(call)
	if r.Body != nil && r.Body != http.NoBody {
		defer r.Body.Close()
		asked.body, _ = digestOf(r.Body) // a body that fails matches only one that fails at the same place
	}

	recorded := p.take(call, asked)
	if recorded == nil {
		p.run.MarkUndecided("a module sends a request to " + asked.target.destination + " that was not recorded")
		return func() (*http.Response, error) { return nil, fetch.ErrNotRecorded }, true
	}

	result := cmp.Or(recorded.result.Load(), new(callResult))
	wasAbandoned := result.response == nil && result.err == nil
	if wasAbandoned || (call.Timeout > 0 && result.took > call.Timeout) {
		return func() (*http.Response, error) { return nil, p.awaitAbort(r.Context(), asked, result.took) }, false
	}
	return func() (*http.Response, error) { return p.responseOf(result, r) }, true
}

// take returns the recorded call that responds to a request, or nil. Each responds once in a replay.
func (p *callPlayer) take(call fetch.Call, asked callRequest) *recordedCall {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.baseline != nil && call.Service != "" {
		switch p.serviceChange(call) {
		case otherUpstreams:
			return nil
		case otherSettings:
			p.changedService = call.Service
		case sameService:
		}
	}

	unused := slices.DeleteFunc(p.record.all(), func(c *recordedCall) bool {
		_, isUsed := p.played[c]
		return isUsed || c.request.target != asked.target
	})
	matches := slices.DeleteFunc(slices.Clone(unused), func(c *recordedCall) bool {
		return !p.expectedRequest(c).asksForSame(asked)
	})
	if len(matches) == 0 && p.baseline == nil {
		matches = unused
	}
	if len(matches) == 0 {
		return nil
	}

	// Calls may differ only in a header, such as Accept-Language. Among equal ones, the earliest wins.
	distance := func(c *recordedCall) int { return len(p.expectedRequest(c).header.differingNames(asked.header)) }
	closest := slices.MinFunc(matches, func(a, b *recordedCall) int { return distance(a) - distance(b) })
	p.played[closest] = asked
	return closest
}

// expectedRequest returns the request of a recorded call, as the live version makes it in a replay if that is known.
func (p *callPlayer) expectedRequest(c *recordedCall) callRequest {
	if p.baseline != nil {
		if replayed, ok := p.baseline.calls[c]; ok {
			return replayed
		}
	}
	return c.request
}

// awaitAbort stands in for a call whose response did not come in time. It waits until the module gives up, and returns
// the cause. liveWait is how long the live request has waited.
func (p *callPlayer) awaitAbort(ctx context.Context, asked callRequest, liveWait time.Duration) error {
	const tolerance = time.Second
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(min(liveWait+tolerance, maxSettle)):
		p.run.MarkUndecided("the live request got no response from " + asked.target.destination)
		return fetch.ErrNotRecorded
	}
}

// responseOf returns a copy of a recorded response as the response to r, or the recorded error.
func (p *callPlayer) responseOf(result *callResult, r *http.Request) (*http.Response, error) {
	if result.err != nil {
		return nil, result.err
	}

	res := *result.response
	res.Header = res.Header.Clone()
	res.Request = &http.Request{Method: r.Method, URL: cmp.Or(result.redirectedTo, r.URL)}
	res.Body = http.NoBody
	if result.hasBody {
		data, complete := result.body.Bytes(res.ContentLength)
		res.Body = arrivedBody{&replayBody{Reader: bytes.NewReader(data), fullyRecorded: complete, run: p.run}}
	}
	return &res, nil
}

// arrivedBody is a body that a module reads without a goroutine, and so in the same order in every replay.
type arrivedBody struct{ *replayBody }

// Arrived implements [httpmsg.ArrivalReporter].
func (arrivedBody) Arrived() bool { return true }

// addTo adds the calls of a replay that has ended to its outcome.
func (p *callPlayer) addTo(o *outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o.calls = maps.Clone(p.played)
	o.changedService = p.changedService
}

// differingNames names the differences between the calls of two replays. Their order does not count.
func (a playedCalls) differingNames(b playedCalls) (names []string) {
	for recorded, first := range a {
		second, inBoth := b[recorded]
		if !inBoth {
			names = append(names, "request to "+first.target.destination)
			continue
		}
		for _, header := range first.header.differingNames(second.header) {
			names = append(names, "request header "+header+" to "+first.target.destination)
		}
	}
	for recorded, second := range b {
		if _, inBoth := a[recorded]; !inBoth {
			names = append(names, "request to "+second.target.destination)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// serviceChange is how a candidate alters a service that a module calls.
type serviceChange int

const (
	sameService    serviceChange = iota
	otherSettings                // the recorded responses show what the module does, but not what the settings do
	otherUpstreams               // the recorded responses do not apply
)

// serviceChangeOf returns how the candidate alters the service of a call. live and cand are the matches of the request,
// and view records the changes that its replay uses.
func (rp *replayer) serviceChangeOf(call fetch.Call, live, cand gateway.Match, view *overlay.View) serviceChange {
	before, after := live.ServiceNamed(call.Service), cand.ServiceNamed(call.Service)
	if before == nil || after == nil || !slices.Equal(before.Resource.URLs, after.Resource.URLs) {
		return otherUpstreams
	}

	keys := after.ResourceKeys()
	view.RecordUse(keys...)
	if call.ToOwnService {
		keys = append(keys, cand.Route.Resource.Key(), resource.Key{Kind: "namespace", Name: cand.Names().Namespace})
	}
	if slices.ContainsFunc(keys, rp.candidate.Overlay.HasChangeOf) {
		return otherSettings
	}
	return sameService
}

var (
	_ fetch.Player            = (*callPlayer)(nil)
	_ httpmsg.ArrivalReporter = arrivedBody{}
)
