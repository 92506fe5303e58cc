package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// comparison replays a finished request against the live table and the candidate's.
type comparison struct {
	replayer
	recording  *recording
	live, next MatchResult
	table      *gateway.Table // the live one
	status     int            // the status that the client got
	reaches    func() []int   // see [Request.reaches]
	affected   bool           // false if only a cached value may have kept the request from using a change

	expired func(key any) bool // set by replayCold
}

// rehearsalState is shared by the requests of one rehearsal.
type rehearsalState struct {
	policies *chain.Set         // the chains of both tables
	limiter  *ratelimit.Limiter // for the limits that the live request has not met
	secrets  sync.Map           // see [rehearsal.Start]
}

func newRehearsalState(live *chain.Set) *rehearsalState {
	return &rehearsalState{policies: live.ForRehearsal(), limiter: ratelimit.New()}
}

// verdict is the result of one pair of replays.
type verdict struct {
	candidate.Difference
	live, next *outcome
	undecided  string
}

// compare replays the request against both tables and adds the result to the tally.
func (c *comparison) compare() {
	v := c.replayBoth()
	tally := c.candidate.Tally
	if v.undecided != "" && !c.affected { // both versions did the same with the cached values
		v.Difference, v.undecided = candidate.Difference{}, ""
	}
	exercised := c.exercised(v.live, v.next)
	if v.undecided == "" {
		for _, cold := range c.replayCold(v.next.hits) {
			v = worse(v, cold)
			if cold.undecided == "" {
				exercised = append(exercised, c.exercised(cold.live, cold.next)...)
			} else {
				tally.Reached(c.exercised(cold.live, cold.next))
			}
		}
	}
	if v.undecided != "" {
		tally.Reached(append(exercised, c.reaches()...))
		tally.Undecided(v.undecided)
		return
	}
	tally.Exercised(exercised)
	if !differs(v.Difference) {
		tally.Same()
		return
	}
	example := c.recording.example(v.next.reason)
	if v.next.hookErr != nil {
		example.Detail = v.next.hookErr.Error()
	}
	if strings.Contains(v.Parts, responseBody) {
		example.Body = diffBodies(v.live.body, v.next.body, &c.state.secrets)
	}
	if !c.candidate.Record.Unattended {
		v.ClientParts = ""
	}
	tally.Differs(v.Difference, example)
}

func (c *comparison) replayBoth() (v verdict) {
	v.live = c.replayLive()
	v.next = c.replayNext(v.live)
	v.Difference, v.undecided = c.judge(v.live, v.next)
	return v
}

func (c *comparison) newRun() *rehearsal.Run {
	run := rehearsal.NewRun(c.state.limiter, c.recording.start)
	run.Expired = c.expired
	return run
}

// judge returns the difference between two replays, or else why the request is undecided.
func (c *comparison) judge(live, next *outcome) (d candidate.Difference, undecided string) {
	respondsItself := next.undecided == "" && next.upstream == ""
	if live.undecided != "" && respondsItself && next.status != c.status {
		// the candidate rejects a request that was served
		return difference(&outcome{Names: live.Names, status: c.status}, next, nil), ""
	}
	undecided = cmp.Or(next.undecided, live.undecided)
	if undecided != "" {
		return d, undecided
	}
	d = difference(live, next, nil)
	if !differs(d) {
		return d, c.whyUndecided(live, next)
	}
	toClient, toUpstream, stable := c.varying(live, next)
	if !stable {
		return d, "identical requests get different responses"
	}
	varying := slices.Compact(slices.Sorted(slices.Values(slices.Concat(toClient, toUpstream))))
	varies := "identical requests differ in " + strings.Join(varying, ", ")
	d = difference(live, next, varying)
	switch {
	case !differs(d):
		return d, "route " + live.Route + ": " + varies
	case d.Impact == candidate.ImpactResponse:
	case len(toClient) > 0:
		d.Unknown = varies
	default:
		d.Unknown = c.whyUndecided(live, next)
	}
	return d, ""
}

// varying replays the request again, and returns the parts that differ without a change, as they do for a counter in a
// module's variable. stable is false if even the status or the upstream does.
func (c *comparison) varying(live, next *outcome) (toClient, toUpstream []string, stable bool) {
	var pairs [][2]*outcome
	bothRouted := c.live.Err == nil && c.next.Err == nil
	if bothRouted && c.live.Match.RunsScripts() && c.live.Match.SameCode(c.next.Match) {
		pairs = append(pairs, [2]*outcome{next, c.replayNext(live)}) // the candidate's variables may vary too
	}
	for _, pair := range append(pairs, [2]*outcome{live, c.replayLive()}) {
		a := pair[0]
		b := pair[1]
		if a.status != b.status || a.upstream != b.upstream {
			return nil, nil, false
		}
		toClient = append(toClient, clientParts(a, b)...)
		toUpstream = append(toUpstream, upstreamParts(a, b)...)
	}
	return toClient, toUpstream, true
}

func (c *comparison) replayNext(live *outcome) *outcome {
	return c.run(c.recording, c.next, c.newRun(), live)
}

// replayLive replays the request against the live table. If no upstream response was recorded, as after a cache hit,
// it uses the status that the client got.
func (c *comparison) replayLive() *outcome {
	v := c.run(c.recording, c.live, c.newRun(), nil)
	if v.stopped {
		v.status = c.status
	}
	return v
}

// exercised returns the positions of the changes that the request has used, or no longer uses.
func (c *comparison) exercised(live, next *outcome) []int {
	view := cmp.Or(next.view, c.candidate.Overlay.View(overlay.Baseline))
	view.Use(c.candidate.Domains(c.table, c.live.Match, c.recording.request.Host)...)
	view.Use(c.next.Match.Resources(next.ran, next.upstream != "")...)
	for _, key := range c.live.Match.Resources(live.ran, live.upstream != "") {
		if key.Kind == "route" || c.candidate.Overlay.Deletes(key) {
			view.Use(key)
		}
	}
	return view.Used()
}

// difference describes how the candidate would handle a request differently, apart from the varying parts.
func difference(live, next *outcome, varying []string) (d candidate.Difference) {
	d = candidate.Difference{Namespace: cmp.Or(live.Namespace, next.Namespace), Route: live.Route, NewRoute: next.Route}
	if !next.stopped {
		d.Status = live.status
		d.NewStatus = next.status
	}
	if hookErr, ok := errors.AsType[*js.Error](next.hookErr); ok && live.hookErr == nil {
		d.Error = cmp.Or(errorPosition(hookErr), "a module")
	}
	varies := func(name string) bool { return slices.Contains(varying, name) }
	d.Impact = candidate.ImpactResponse
	if next.upstream != "" && next.upstream != live.upstream {
		d.Upstream = live.upstream
		d.NewUpstream = next.upstream
	}
	switch {
	case d.Status != d.NewStatus:
		d.Policy = next.policy
	case next.upstream != "" && live.upstream == "":
		d.Status = live.status
	case next.upstream == "" && live.upstream != "":
		d.Upstream = live.upstream
		d.Policy = next.policy
	default:
		names := slices.DeleteFunc(clientParts(live, next), varies)
		d.ClientParts = strings.Join(names, ", ")
		if len(names) == 0 && d.Error == "" {
			d.Impact = candidate.ImpactUpstream
		}
		if next.upstream == live.upstream {
			names = append(names, slices.DeleteFunc(upstreamParts(live, next), varies)...)
		} else {
			d.Status, d.NewStatus = 0, 0 // another upstream decides
		}
		d.Parts = strings.Join(names, ", ")
	}
	return d
}

// clientParts names the differences that clients or stored data show. Responses and writes count only if both replays
// got equally far.
func clientParts(live, next *outcome) (names []string) {
	if live.stopped == next.stopped {
		names = append(live.response.differing(next.response), live.effects.differing(next.effects)...)
	}
	if next.buffered.Load() && !live.buffered.Load() {
		names = append(names, "response buffering")
	}
	return append(names, live.delivery.differing(next.delivery)...)
}

// upstreamParts names the differences in the upstream request and in settings. It exempts only what the gateway itself
// changes in a request when a route gets its first hook on responses; see [responseForm].
func upstreamParts(live, next *outcome) (names []string) {
	if live.head != nil && next.head != nil {
		adapted := live.head.Clone(live.head.Context())
		if next.needs.Readable && !live.needs.Readable {
			httpmsg.AcceptReadable(adapted.Header)
		}
		sent := headParts(next.head)
		unexplained := headParts(adapted).differing(sent)
		names = slices.DeleteFunc(headParts(live.head).differing(sent), func(name string) bool {
			return !slices.Contains(unexplained, name)
		})
	}
	return slices.Concat(names, live.sending.differing(next.sending), live.settings.differing(next.settings))
}

func differs(d candidate.Difference) bool {
	return d.Route != d.NewRoute || d.Status != d.NewStatus || d.Upstream != d.NewUpstream || d.Parts != "" ||
		d.Error != ""
}

func errorPosition(e *js.Error) string {
	if e.File == "" || e.Line == 0 {
		return cmp.Or(e.File, e.Module)
	}
	return fmt.Sprintf("%s:%d:%d", e.File, e.Line, e.Column)
}

// example describes the request without its query values, which may be secret.
func (rec *recording) example(detail string) candidate.Example {
	r := rec.request
	text := r.Host + r.URL.EscapedPath()
	if names := queryNames(r); len(names) > 0 {
		text += "?" + strings.Join(names, "&")
	}
	return candidate.Example{Method: r.Method, URL: text, Detail: detail}
}

func queryNames(r *http.Request) (names []string) {
	for name := range r.URL.Query() {
		names = append(names, name+"=…")
	}
	slices.Sort(names)
	return names
}
