package rollouts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const (
	// pollInterval is how often a waiting command asks for the report.
	pollInterval = time.Second
	// finalGrace is how long to wait for the final counts of the last nodes.
	finalGrace = 10 * time.Second
	// maxOutage is how long a waiting command tolerates a server that does not respond, as during a restart.
	maxOutage = time.Minute
)

// waiter follows a candidate until it ends. A candidate is a change under test: a rehearsal replays live requests
// against it, and a canary serves it to a growing share of the requests.
type waiter struct {
	*commands
	cmd    *cobra.Command
	client *adminclient.Client
	report *candidate.Report // the latest

	onReport       func(*candidate.Report)       // gets each report of a running canary; may be nil
	servedRequests uint64                        // how many requests the canary has served; set once it has ended
	unjudged       map[string]candidate.Unjudged // from the canary's counts; set once it has ended
	hidesProgress  bool                          // set while another program writes to the terminal
	endedByOthers  bool                          // someone else has ended the candidate, and it is unknown how
}

// errTooQuiet is the cause with which a caller cancels the wait for a canary that gets too few requests.
var errTooQuiet = errors.New("the changes get too few requests to pass before the deadline")

// pollUntil fetches the report until done returns true for it. It returns the error of ctx if that ends first. It
// tolerates other errors for maxOutage, but not a rejected token or a candidate that is gone.
func (w *waiter) pollUntil(ctx context.Context, done func(*candidate.Report) bool) error {
	defer w.showProgress("") // "" clears the line
	lastResponse := time.Now()
	for !done(w.report) {
		w.showProgress(progressText(w.report))
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}

		latest, err := w.fetchReport(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case w.isGone(latest, err):
			w.endedByOthers = true
			return fmt.Errorf(
				"the %s was promoted, aborted or replaced by someone else; see %s history",
				w.report.Mode,
				w.ProgramName,
			)
		case err == nil:
			w.report = latest
			lastResponse = time.Now()
		case resource.CodeOf(err) == resource.Unauthorized || time.Since(lastResponse) > maxOutage:
			return err
		}
	}
	return nil
}

// fetchReport reads the candidate's report. A node that lags shows the time before this command started or adjusted
// the candidate, which looks like the work of someone else. So the leader has to confirm such a result.
func (w *waiter) fetchReport(ctx context.Context) (*candidate.Report, error) {
	latest, err := w.client.Candidate(ctx, w.report.ID)
	isStored := err == nil && !latest.Began.IsZero() // otherwise the history has recorded its end, which is final
	hasOtherToken := isStored && latest.TokenHash != w.report.TokenHash
	if w.isGone(latest, err) || hasOtherToken {
		return w.client.WithStrongConsistency().Candidate(ctx, w.report.ID)
	}
	return latest, err
}

// isGone reports whether the result of a read says that the candidate does not exist.
func (w *waiter) isGone(latest *candidate.Report, err error) bool {
	return resource.CodeOf(err) == resource.NotFound || (err == nil && latest.ID != w.report.ID)
}

// showProgress replaces the last line of a terminal.
func (w *waiter) showProgress(text string) {
	if session.IsTerminal(w.Stderr) && !w.hidesProgress {
		fmt.Fprint(w.Stderr, "\r\x1b[K", text)
	}
}

func progressText(r *candidate.Report) string {
	if r.Mode == candidate.Rehearsal && r.Ends != nil {
		return fmt.Sprintf(
			"%s left: %d requests, %d would change", max(0, time.Until(*r.Ends)).Round(time.Second), r.Requests,
			r.Changed,
		)
	}
	if r.Share == 0 {
		return strings.TrimSpace(tokenLine(r))
	}
	return fmt.Sprintf(
		"%s: %d requests, %d failed", candidate.DescribeShare(r.Share, r.By), r.Canary.Requests, r.Canary.Failures,
	)
}

// awaitFinalReport waits for the final report of a rehearsal. If ctx ends first, it ends the rehearsal, prints the
// report so far, and returns an error.
func (w *waiter) awaitFinalReport(ctx context.Context) error {
	var endedAt time.Time // by this clock, which may differ from the server's
	err := w.pollUntil(ctx, func(r *candidate.Report) bool {
		if r.State == candidate.Over && endedAt.IsZero() {
			endedAt = time.Now()
		}
		// Missing lists the nodes whose final counts have not arrived.
		awaitsNodes := r.State == candidate.Over && len(r.Missing) > 0 && time.Since(endedAt) <= finalGrace
		return r.State != candidate.Running && !awaitsNodes
	})

	if ctx.Err() != nil {
		latest, err := w.client.AbortCandidate(context.WithoutCancel(ctx), w.report.ID)
		if err != nil {
			return fmt.Errorf("end the rehearsal: %w", err)
		}
		return errors.Join(
			w.printReport(w.cmd, latest),
			session.Exit(session.ExitFailure, "the rehearsal was ended early"),
		)
	}
	return err
}

// awaitRehearsal waits for the end of a rehearsal, and prints its report. It returns nil if the rehearsal has passed,
// and otherwise an error with the exit code for the verdict. accept is the value of --accept: the kind of difference
// that the user allows, or "".
func (w *waiter) awaitRehearsal(ctx context.Context, accept string) error {
	if err := w.awaitFinalReport(ctx); err != nil {
		return err
	}
	if err := w.printReport(w.cmd, w.report); err != nil {
		return err
	}
	return rehearsalExit(w.report, accept)
}

// rehearsalExit returns the result of [waiter.awaitRehearsal] for the final report of a rehearsal.
func rehearsalExit(r *candidate.Report, accept string) error {
	switch {
	case r.State != candidate.Over:
		return errors.New("the rehearsal was ended: " + r.Reason)
	case r.Impact == candidate.ImpactResponse && accept == r.Impact:
		// The responses differ, and the user accepts that. Doubts list what the rehearsal has not tested.
		if len(r.Doubts) > 0 {
			return session.Exit(exitInconclusive, "inconclusive: "+display.SafeLine(strings.Join(r.Doubts, "; ")))
		}
	case accept != "" && r.Impact == candidate.ImpactUpstream:
		// Only the requests to upstreams differ, which both --accept upstream and --accept response allow. Reasons, if
		// there are any, say why the responses may change as well.
		if len(r.Reasons) > 0 {
			return session.Exit(exitInconclusive, "")
		}
	case r.Changed > 0: // requests that would be handled differently
		return session.Exit(exitDifferences, "")
	case r.Verdict != candidate.Unchanged:
		return session.Exit(exitInconclusive, "")
	}
	return nil
}

// awaitCanary waits until a canary is promoted or aborted, and prints each new stage and the result. With a deadline
// above 0, it aborts the canary once that time has passed or ctx ends. Otherwise the end of ctx leaves it running.
func (w *waiter) awaitCanary(ctx context.Context, deadline time.Duration) error {
	if deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, deadline)
		defer cancel()
	}

	lastRunning, err := w.pollCanary(ctx)
	switch {
	case w.report.State != candidate.Running && !w.report.Pending: // it has ended, so err does not matter
	case ctx.Err() != nil && deadline > 0:
		if err := w.abortCanary(ctx); err != nil {
			return err
		}
	case ctx.Err() != nil:
		return fmt.Errorf(
			"stopped waiting; the canary keeps running until %s candidate promote or abort, or the end of its steps",
			w.ProgramName,
		)
	case err != nil:
		return err
	}
	return w.printCanaryResult(lastRunning)
}

// pollCanary follows a canary until its report is final, and returns the last report from while it ran, also with an
// error.
func (w *waiter) pollCanary(ctx context.Context) (lastRunning *candidate.Report, err error) {
	progress := &canaryProgress{waiter: w, lastRunning: w.report}
	err = w.pollUntil(ctx, progress.observe)
	return progress.lastRunning, err
}

// canaryProgress is what a waiter remembers from one report of a canary to the next.
type canaryProgress struct {
	waiter      *waiter
	lastRunning *candidate.Report // the last report of the running canary
	wasWaiting  bool              // whether that report was observed to say what the canary is waiting for
	endedAt     time.Time         // when the end was first observed
}

// observe prints what is new in a report, passes that of a running canary to onReport, and reports whether it is final.
func (p *canaryProgress) observe(r *candidate.Report) (final bool) {
	if r.State != candidate.Running {
		if p.endedAt.IsZero() {
			p.endedAt = time.Now()
		}
		// Keep polling while an abort is not stored yet, and for finalGrace while the counts of some nodes are
		// missing.
		isAbortPending := r.Pending
		awaitsCounts := len(r.Missing) > 0 && time.Since(p.endedAt) <= finalGrace
		return !isAbortPending && !awaitsCounts
	}

	w := p.waiter
	if r.Share != p.lastRunning.Share {
		w.showProgress("")
		fmt.Fprint(w.Stderr, emptyStageWarnings(r, p.lastRunning.Share))
		fmt.Fprintf(w.NotesWriter(w.cmd), "%s are served by these changes\n", candidate.DescribeShare(r.Share, r.By))
	} else if r.Waiting != "" && !p.wasWaiting {
		w.showProgress("")
		fmt.Fprintln(w.NotesWriter(w.cmd), display.SafeLine(r.Waiting))
	}
	p.lastRunning = r
	p.wasWaiting = r.Waiting != ""

	if w.onReport != nil {
		w.onReport(r)
	}
	return false
}

// abortCanary aborts the canary because ctx has ended, prints the report, and returns an error with the exit code. If
// the canary has just ended by itself, it only updates w.report and returns nil.
func (w *waiter) abortCanary(ctx context.Context) error {
	reason := "the command was interrupted"
	code := session.ExitFailure
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, context.DeadlineExceeded):
		reason = "inconclusive: the deadline has passed"
		code = exitInconclusive
	case errors.Is(cause, errTooQuiet):
		reason = "inconclusive: " + cause.Error()
		code = exitInconclusive
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxOutage)
	defer cancel()
	r, err := w.client.AbortCandidate(ctx, w.report.ID)
	if resource.CodeOf(err) == resource.NotFound { // it has ended by itself meanwhile
		ended, err := w.client.WithStrongConsistency().Candidate(ctx, w.report.ID)
		if err != nil {
			return err
		}
		w.report = ended
		return nil
	}
	if err != nil {
		return fmt.Errorf("the canary may still be running; stop it with %s candidate abort: %w", w.ProgramName, err)
	}

	w.report = r
	r.State = candidate.Aborted
	// Unless the server gives a reason, use the local one, followed by what the canary was waiting for.
	r.Reason = cmp.Or(r.Reason, strings.TrimSuffix(reason+"; "+r.Waiting, "; "))
	r.SetCauses()
	if err := w.printReport(w.cmd, r); err != nil {
		return err
	}
	return session.Exit(code, "")
}

// printCanaryResult prints how a canary has ended, and returns an error with the exit code unless it was promoted.
// lastRunning is the last report from while it ran.
func (w *waiter) printCanaryResult(lastRunning *candidate.Report) error {
	r := w.report
	// A report without a start time was rebuilt from the history, and lacks the comparison of the canary with the live
	// version. Print that from lastRunning.
	if r.Began.IsZero() {
		if len(r.Nodes) > 0 { // the server still has the nodes' final counts, which are more recent
			lastRunning.Counts = r.Counts
		}
		fmt.Fprint(w.Stderr, comparisonLines(lastRunning))
	}
	w.servedRequests = max(lastRunning.Canary.Requests, r.Canary.Requests)
	w.unjudged = lastRunning.Unjudged

	if r.State == candidate.Promoted {
		fmt.Fprint(
			w.NotesWriter(w.cmd),
			rejectedLine(lastRunning.Rejected, lastRunning.Max4xx),
			latencyLine(lastRunning),
		)
	}

	if err := w.printReport(w.cmd, r); err != nil || r.State == candidate.Promoted {
		return err
	}
	if r.HasCause(candidate.CauseInconclusive) { // aborted for lack of evidence, not for harm
		return session.Exit(exitInconclusive, "")
	}
	return session.Exit(exitAborted, "")
}
