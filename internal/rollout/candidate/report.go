package candidate

import (
	"fmt"
	"strings"
	"time"
)

// The states of a candidate.
const (
	// Running is being tested.
	Running = "running"
	// Over has reached its end.
	Over = "over"
	// Aborted has ended early, for the reason in [Report.Reason].
	Aborted = "aborted"
	// Broken no longer applies to the stored resources.
	Broken = "broken"
	// Promoted is the state of a canary whose changes were made. It is known only from the history.
	Promoted = "promoted"
)

// The events of a canary in the history, besides [Aborted] and [Promoted].
const (
	// Started is its first event.
	Started = "started"
	// Adjusted is a new share.
	Adjusted = "adjusted"
)

// The verdicts of a rehearsal.
const (
	// Unchanged means that the changes were exercised, and that the traffic would get the same responses.
	Unchanged = "unchanged"
	// Changed means that a request would be handled differently.
	Changed = "changed"
	// Inconclusive means that no difference was found, but that there may be one.
	Inconclusive = "inconclusive"
)

// Report describes how a candidate is doing on all nodes.
type Report struct {
	ID string `json:"id"`
	// Namespace is empty for a candidate of all namespaces.
	Namespace string `json:"namespace,omitempty"`
	// Mode is one of [Rehearsal] and [Canary], State one of [Running], [Over], [Aborted], [Broken] and [Promoted].
	Mode  string `json:"mode"`
	State string `json:"state"`
	// Reason is why it has ended, or is broken.
	Reason string `json:"reason,omitempty"`
	// Causes classify the Reason of a canary, or else its Waiting. Most reasons have none.
	Causes []Cause `json:"causes,omitempty"`

	Author    string     `json:"author,omitempty"`
	Began     time.Time  `json:"began"`
	Ends      *time.Time `json:"ends,omitempty"`
	Share     float64    `json:"share,omitempty"`
	MaxErrors float64    `json:"maxErrors,omitempty"`
	Max4xx    *float64   `json:"max4xx,omitempty"`

	// By, MaxLatency, Unattended, Project and TokenHash are those of the [Record].
	By         string        `json:"by,omitempty"`
	MaxLatency time.Duration `json:"maxLatency,omitempty"`
	Unattended bool          `json:"unattended,omitempty"`
	Project    string        `json:"project,omitempty"`
	TokenHash  string        `json:"tokenHash,omitempty"`

	// Doubts say what a rehearsal has not tested, whatever its verdict, or which limit a running canary exceeds.
	Doubts []string `json:"doubts,omitzero"`
	// EmptySteps are the shares of the finished steps in which the canary served no affected request.
	EmptySteps []float64 `json:"emptySteps,omitempty"`
	// Warning describes a rate of a running canary that is above its limit, but not yet significantly.
	Warning  string   `json:"warning,omitempty"`
	Timeline Timeline `json:"timeline,omitzero"`

	// Schedule is that of a canary that advances by itself. Waiting says why it does not, although it is due.
	Schedule *Schedule `json:"schedule,omitempty"`
	Waiting  string    `json:"waiting,omitempty"`
	// Awaiting are those of [Record.Awaited] that the canary has not yet tried.
	Awaiting []string `json:"awaiting,omitempty"`
	// Index is the transaction that has promoted a canary.
	Index   uint64   `json:"index,omitempty"`
	Changes []Change `json:"changes"`

	// Verdict is that of a rehearsal, so far. Reasons explain [Inconclusive], which an aborted canary can be too.
	Verdict string   `json:"verdict,omitempty"`
	Reasons []string `json:"reasons,omitempty"`
	// Impact is the worst one of the findings. With [ImpactUpstream], Reasons say why responses may change all the
	// same.
	Impact string `json:"impact,omitempty"`
	// Pending is set while a node has stopped a canary, but the abort is not stored, and so not final.
	Pending bool `json:"pending,omitempty"`
	// Untested are the changes that no decided request of a rehearsal has exercised.
	Untested []Change `json:"untested,omitempty"`
	// Uncompared are those of Untested that an undecided request may have used.
	Uncompared []Change `json:"uncompared,omitempty"`

	// Nodes are those that have reported their counts. Missing are those that have not, or not until the end.
	Nodes   []string `json:"nodes"`
	Missing []string `json:"missing"`
	Counts
}

// NewReport returns the report of a candidate without any counts.
func NewReport(rec *Record, now time.Time) *Report {
	r := &Report{
		ID:         rec.ID,
		Namespace:  rec.Namespace,
		Mode:       rec.Mode,
		State:      Running,
		Reason:     rec.Aborted,
		Author:     rec.Author,
		Began:      rec.Began,
		By:         rec.By,
		MaxLatency: rec.MaxLatency,
		Project:    rec.Project,
		Share:      rec.Share,
		MaxErrors:  rec.MaxErrors,
		Max4xx:     rec.Max4xx,
		Schedule:   rec.Schedule,
		Changes:    rec.Changes,
		Nodes:      []string{},
		Missing:    []string{},
		Counts:     Sum(), // the sum of no counts has empty lists and maps
		Unattended: rec.Unattended,
		TokenHash:  rec.TokenHash,
	}

	if !rec.Ends.IsZero() {
		r.Ends = &rec.Ends
	}
	switch {
	case rec.Outdated:
		r.State = Broken
	case rec.Aborted != "":
		r.State = Aborted
	case rec.HasEndedBy(now):
		r.State = Over
	}
	return r
}

// Conclude completes a report whose state, nodes and counts are set. For a rehearsal, it decides the verdict, and
// removes the counts that only nodes exchange.
func (r *Report) Conclude(rec *Record, now time.Time) {
	if r.Mode == Canary {
		r.concludeCanary(rec)
	} else {
		r.concludeRehearsal(rec)
	}
}

// concludeCanary marks a canary that a node has stopped as aborted, and lists what the canary has yet to try.
func (r *Report) concludeCanary(rec *Record) {
	if r.Stopped != "" && r.State == Running {
		r.State = Aborted
		r.Reason = r.Stopped
	}
	if IsInconclusive(r.Reason) {
		r.Verdict = Inconclusive
	}
	r.Awaiting = rec.stillAwaited(&r.Counts)
}

// concludeRehearsal sets the verdict of a rehearsal, with its impact and reasons.
func (r *Report) concludeRehearsal(rec *Record) {
	untestedReason := r.recordUntested(rec.AcceptUntested)
	// Only nodes need these counts.
	r.Exercised = nil
	r.Reached = nil
	r.InUse = nil
	r.Unanswered = ByGroup{}
	reasons := r.inconclusiveReasons(rec, untestedReason)
	r.Doubts = append([]string{}, reasons...) // the JSON of a rehearsal has the list even if it is empty

	if r.Counts.Changed > r.ChangedUpstream { // some difference reaches clients, not just the upstream
		r.Verdict = Changed
		r.Impact = ImpactResponse
		return
	}

	r.Reasons = reasons
	switch {
	case r.Counts.Changed > 0:
		r.Verdict = Changed
		r.Impact = ImpactUpstream
	case len(r.Reasons) > 0:
		r.Verdict = Inconclusive
	default:
		r.Verdict = Unchanged
	}
}

// inconclusiveReasons lists why a rehearsal without findings does not show that nothing would change. untestedReason is
// the reason that concerns changes which no request has exercised, or "".
func (r *Report) inconclusiveReasons(rec *Record, untestedReason string) (all []string) {
	undecided := r.Skipped + r.Unverified
	for _, n := range r.Undecided {
		undecided += n
	}

	switch r.State {
	case Running:
		all = append(all, "the rehearsal has not finished")
	case Aborted, Broken:
		all = append(all, "the rehearsal is out of date or was ended early")
	}
	affected := r.Touched // the requests that the changes may affect
	if float64(undecided) > rec.MaxUndecided*float64(affected) {
		all = append(all, fmt.Sprintf("%d of %d affected requests were not decided", undecided, affected))
	}
	if untestedReason != "" {
		all = append(all, untestedReason)
	}
	if len(r.Missing) > 0 {
		all = append(all, "the results of some nodes are missing")
	}
	if r.Restarted {
		all = append(all, "a node started after the rehearsal did, so results may be lost")
	}
	return all
}

// Summary describes the candidate in one line.
func (r *Report) Summary() string {
	text := r.Mode + " in " + DescribeScope(r.Namespace)
	if r.Author != "" {
		text += ", by " + r.Author
	}
	text += ": " + r.State

	switch {
	case r.Reason != "":
		return text + ": " + r.Reason
	case r.Mode == Canary && r.State == Running:
		text += fmt.Sprintf(
			" for %s; %d of %d requests failed", DescribeShare(r.Share, r.By), r.Canary.Failures, r.Canary.Requests,
		)
		return strings.TrimSuffix(text+"; "+r.Waiting, "; ")
	case r.State == Over:
		return text + ", " + r.Verdict
	}
	return text
}
