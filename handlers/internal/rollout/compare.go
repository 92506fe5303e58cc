package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// comparison replays a finished request against the live table and the candidate's.
type comparison struct {
	replayer
	recording  *recording
	live, next MatchResult
	table      *gateway.Table // the live one
	status     int            // the status that the client got
	limited    bool           // whether a rate limit has rejected it
	state      *rehearsalState
}

// rehearsalState is shared by the requests of one rehearsal.
type rehearsalState struct {
	policies   *chain.Set         // the chains of both tables
	live, next *ratelimit.Limiter // the rate limit counters of each table
}

func newRehearsalState(live *chain.Set) *rehearsalState {
	return &rehearsalState{policies: live.ForRehearsal(), live: ratelimit.New(), next: ratelimit.New()}
}

// compare replays the request against both tables and adds the result to the tally.
func (c *comparison) compare() {
	liveRun := rehearsal.NewRun(c.state.live, c.recording.start)
	live := c.replayLive(liveRun)
	next := c.run(c.recording, c.next, rehearsal.NewRun(c.state.next, c.recording.start), live)
	if live.undecided != "" && next.undecided == "" && next.upstream == "" && next.status != c.status {
		live, liveRun = &outcome{Names: live.Names, status: c.status}, nil // the candidate rejects a request that was served
	}
	d, undecided := difference(live, next, nil), cmp.Or(next.undecided, live.undecided)
	switch {
	case undecided != "":
	case !differs(d):
		undecided = c.whyUndecided(live, next)
	case liveRun != nil:
		d, undecided = confirm(live, c.replayLive(liveRun.Again()), next)
	}
	tally := c.candidate.Tally
	if undecided != "" {
		tally.Undecided(undecided)
		return
	}
	tally.Exercised(c.exercised(live, next))
	if !differs(d) {
		tally.Same()
		return
	}
	detail := next.reason
	if next.hookErr != nil {
		detail = next.hookErr.Error()
	}
	tally.Differs(d, c.recording.example(detail))
}

// confirm returns the difference that remains without the parts in which two replays of the live table differ, as they
// do for a counter in a module's variable. If none remains, it says why the request is undecided.
func confirm(live, again, next *outcome) (d candidate.Difference, undecided string) {
	if again.status != live.status || again.upstream != live.upstream {
		return d, "identical requests get different responses"
	}
	varying := live.compared(true).differing(again.compared(true))
	if d = difference(live, next, varying); !differs(d) {
		undecided = "route " + live.Route + ": identical requests differ in " + strings.Join(varying, ", ")
	}
	return d, undecided
}

// replayLive replays the request against the live table. If no upstream response was recorded, as after a cache hit,
// it uses the status that the client got.
func (c *comparison) replayLive(run *rehearsal.Run) *outcome {
	v := c.run(c.recording, c.live, run, nil)
	if v.stopped {
		v.status = c.status
	}
	return v
}

// exercised returns the positions of the changes that the request has used, or no longer uses.
func (c *comparison) exercised(live, next *outcome) []int {
	view := cmp.Or(next.view, c.candidate.Overlay.View(change.Baseline))
	view.Use(c.candidate.Domains(c.table, c.recording.request.Host)...)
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
		d.Status, d.NewStatus = live.status, next.status
	}
	if hookErr, ok := errors.AsType[*js.Error](next.hookErr); ok && live.hookErr == nil {
		d.Error = cmp.Or(errorPosition(hookErr), "a module")
	}
	switch {
	case next.upstream != "" && next.upstream != live.upstream:
		d.Upstream, d.NewUpstream, d.Status = live.upstream, next.upstream, live.status
		if live.upstream != "" {
			d.Status = 0
		}
	case d.Status != d.NewStatus:
		d.Policy = next.policy
	case next.upstream != live.upstream:
		d.Upstream, d.Policy = live.upstream, next.policy
	default:
		complete := live.stopped == next.stopped
		names := live.compared(complete).differing(next.compared(complete))
		d.Parts = strings.Join(slices.DeleteFunc(names, func(name string) bool { return slices.Contains(varying, name) }), ", ")
	}
	return d
}

func differs(d candidate.Difference) bool {
	return d.Route != d.NewRoute || d.Status != d.NewStatus || d.Upstream != d.NewUpstream || d.Parts != "" || d.Error != ""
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
