package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/duration"
	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// trial is how apply is to try changes instead of making them.
type trial struct {
	rehearse, step                               time.Duration
	canary, maxErrors, maxUndecided, minRequests string
	wait                                         bool

	accept, by string
	untested   []string
}

func (t *trial) register(s *session, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(
		(*duration.Flag)(&t.rehearse),
		"rehearse",
		"apply nothing; report which live requests would get a different response over this `duration`",
	)
	flags.StringVar(
		&t.maxUndecided, "max-undecided", "",
		"`percentage` of the affected requests that a conclusive rehearsal may leave undecided (default 0%)",
	)
	flags.StringVar(&t.accept, "accept", "", "ignore differences of this `impact` in a rehearsal's exit code: upstream")
	flags.StringVar(
		&t.canary, "canary", "",
		"apply the changes to this `share` of traffic, such as 5%, or with --step to 5%,25%,100% in turn",
	)
	flags.Var(
		(*duration.Flag)(&t.step), "step", "`duration` of each canary step; the canary is promoted after the last one",
	)
	flags.StringVar(
		&t.minRequests, "min-requests", "",
		"`number` of affected requests that a canary with --step must serve before it is promoted (default 20)",
	)
	flags.StringVar(
		&t.maxErrors, "max-errors", "",
		"percentage `points` by which the canary's error rate may exceed the baseline (default 1%)",
	)
	flags.String(
		"max-4xx",
		"",
		"percentage `points` by which the canary's rate of 4xx responses may exceed the baseline (default: not judged)",
	)
	flags.String(
		"max-latency", "",
		"`duration` by which the canary's median and p95 latency may exceed the baseline (default: not judged)",
	)
	flags.StringVar(
		&t.by, "canary-by", "",
		"`unit` of a canary's share: request, or address to keep each client on one version (default address)",
	)
	_ = cmd.RegisterFlagCompletionFunc("canary-by", cobra.FixedCompletions(
		[]string{candidate.ByRequest, candidate.ByAddress}, cobra.ShellCompDirectiveNoFileComp,
	))
	flags.StringSliceVar(
		&t.untested, "accept-untested", nil,
		"changed `resources` that a conclusive rehearsal need not exercise, such as module/refund",
	)
	s.showBodiesFlag(cmd)
	flags.BoolVar(&t.wait, "wait", false, "wait until the canary is promoted or aborted")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		ways := slices.DeleteFunc([]string{
			"rehearse", "canary", "dry-run",
		}, func(name string) bool { return !flags.Changed(name) })
		if len(ways) > 1 {
			return fmt.Errorf("--%s: choose one of them", strings.Join(ways, " and --"))
		}
		if flags.Changed("accept") && (t.accept != candidate.ImpactUpstream || !flags.Changed("rehearse")) {
			return errors.New("--accept takes the value upstream, and needs --rehearse; nothing was applied")
		}
		// An empty variable in a pipeline must not turn a test into a plain apply.
		emptyRehearse := flags.Changed("rehearse") && t.rehearse == 0
		emptyCanary := flags.Changed("canary") && t.canary == ""
		if emptyRehearse || emptyCanary {
			return fmt.Errorf("--%s needs a value such as 60s or 5%%; nothing was applied", ways[0])
		}
		for _, pair := range [...][2]string{
			{"step", "canary"},
			{"wait", "canary"},
			{"max-4xx", "canary"},
			{"max-latency", "canary"},
			{"canary-by", "canary"},
			{"accept-untested", "rehearse"},
			{"show-bodies", "rehearse"},
			{"min-requests", "step"},
			{"max-undecided", "rehearse"},
		} {
			if flags.Changed(pair[0]) && !flags.Changed(pair[1]) {
				return fmt.Errorf("--%s needs --%s; nothing was applied", pair[0], pair[1])
			}
		}
		if flags.Changed("max-errors") && !flags.Changed("canary") {
			s.warn(lint.IneffectiveFlag.New("--max-errors has no effect without --canary"))
		}
		return nil
	}
}

// wanted tells whether there is to be a trial.
func (t *trial) wanted() bool { return t.rehearse != 0 || t.canary != "" }

// query returns the options for the server.
func (t *trial) query(cmd *cobra.Command) url.Values {
	query := url.Values{}
	for flag, name := range map[string]string{
		"rehearse": "rehearse", "max-undecided": "maxUndecided", "canary": "canary", "step": "step",
		"min-requests": "minRequests", "max-errors": "maxErrors",
		"max-4xx": "max4xx", "max-latency": "maxLatency", "canary-by": "canaryBy",
	} {
		if f := cmd.Flags().Lookup(flag); f.Changed {
			query.Set(name, f.Value.String())
		}
	}
	if t.canary == "" {
		query.Del("maxErrors") // the command has already warned about it
	}
	query["acceptUntested"] = t.untested
	return query
}

// unsupported returns a flag of a canary that an older server has ignored, or "".
func (t *trial) unsupported(cmd *cobra.Command, r *candidate.Report) string {
	switch {
	case cmd.Flags().Changed("max-4xx") && r.Max4xx == nil:
		return "--max-4xx"
	case cmd.Flags().Changed("max-latency") && r.MaxLatency == 0:
		return "--max-latency"
	case t.by == candidate.ByRequest && r.By != t.by:
		return "--canary-by"
	}
	return ""
}

// run tries the changes of a plan.
func (t *trial) run(s *session, cmd *cobra.Command, client *adminclient.Client, p *plan) error {
	if len(p.parts) > 1 {
		return errors.New("too many changes for one candidate: make fewer at a time")
	}
	if err := p.checkOmitted(cmd.Context(), client); err != nil {
		return err
	}
	ops := divide.Pick(p.guarded(), slices.Sorted(slices.Values(p.parts[0])))
	report, err := client.Try(cmd.Context(), ops, t.query(cmd))
	if code := resource.CodeOf(err); code == resource.BadRequest || code == resource.Conflict {
		return err // it is about the candidate, and not about a resource
	}
	if err != nil {
		return p.refused(err)
	}
	w := &waiter{session: s, cmd: cmd, client: client, report: report}
	if t.canary == "" {
		return w.rehearsal(t.accept)
	}
	if flag := t.unsupported(cmd, report); flag != "" {
		if _, err := client.Abort(cmd.Context(), report.ID); err != nil {
			return fmt.Errorf("this server does not support %s, and the canary could not be aborted: %w", flag, err)
		}
		return fmt.Errorf(
			"this server does not support %s, so the canary was aborted: upgrade the server or omit the flag", flag,
		)
	}
	if _, err := fmt.Fprintf(
		s.notes(cmd), "%s are served by these changes; see %s candidate status\n",
		candidate.Portion(report.Share, report.By), s.program.Name,
	); err != nil {
		return err
	}
	if t.step != 0 && report.Schedule == nil {
		return errors.New(
			"this server does not support --step: the canary stays at its share until it is promoted or aborted",
		)
	}
	if t.wait {
		return w.canary()
	}
	return nil
}

const (
	// reportPause is how often a waiting command asks for the report.
	reportPause = time.Second
	// finalGrace is how long the last nodes have to tell what they have seen.
	finalGrace = 10 * time.Second
	// maxOutage is how long a waiting command tolerates a server that does not respond, as during a restart.
	maxOutage = time.Minute
)

// waiter follows a candidate until it ends.
type waiter struct {
	*session
	cmd    *cobra.Command
	client *adminclient.Client
	report *candidate.Report // the latest
}

// until polls the report until done is true of it. It returns the error of ctx if that ends first.
func (w *waiter) until(ctx context.Context, done func(*candidate.Report) bool) error {
	defer w.showProgress("")
	for heard := time.Now(); !done(w.report); {
		w.showProgress(progress(w.report))
		select {
		case <-time.After(reportPause):
		case <-ctx.Done():
			return ctx.Err()
		}
		latest, err := w.client.Candidate(ctx, w.report.ID)
		switch code := resource.CodeOf(err); {
		case ctx.Err() != nil:
			return ctx.Err()
		case code == resource.NotFound, err == nil && latest.ID != w.report.ID:
			return fmt.Errorf(
				"the %s was promoted, aborted or replaced by someone else; see %s history",
				w.report.Mode,
				w.program.Name,
			)
		case err == nil:
			w.report, heard = latest, time.Now()
		case code == resource.Unauthorized || time.Since(heard) > maxOutage:
			return err
		}
	}
	return nil
}

// showProgress replaces the last line of a terminal.
func (w *waiter) showProgress(text string) {
	if isTerminal(w.stderr) {
		fmt.Fprint(w.stderr, "\r\x1b[K", text)
	}
}

func progress(r *candidate.Report) string {
	if r.Mode == candidate.Rehearsal && r.Ends != nil {
		return fmt.Sprintf(
			"%s left: %d requests, %d would change", max(0, time.Until(*r.Ends)).Round(time.Second), r.Requests,
			r.Changed,
		)
	}
	return fmt.Sprintf(
		"%s: %d requests, %d failed", candidate.Portion(r.Share, r.By), r.Canary.Requests, r.Canary.Failures,
	)
}

// rehearsal waits for the end of a rehearsal, and prints what it has found. An interrupt ends it.
func (w *waiter) rehearsal(accept string) error {
	ctx, stop := signal.NotifyContext(w.cmd.Context(), os.Interrupt)
	defer stop()
	var over time.Time // by this clock, which may differ from the server's
	err := w.until(ctx, func(r *candidate.Report) bool {
		if r.State == candidate.Over && over.IsZero() {
			over = time.Now()
		}
		awaitsNodes := r.State == candidate.Over && len(r.Missing) > 0 && time.Since(over) <= finalGrace
		return r.State != candidate.Running && !awaitsNodes
	})
	if ctx.Err() != nil {
		latest, err := w.client.Abort(context.WithoutCancel(ctx), w.report.ID)
		if err != nil {
			return fmt.Errorf("end the rehearsal: %w", err)
		}
		return errors.Join(w.printReport(w.cmd, latest), exitError{exitFailure, "the rehearsal was ended early"})
	}
	if err != nil {
		return err
	}
	if err := w.printReport(w.cmd, w.report); err != nil {
		return err
	}
	switch r := w.report; {
	case r.State != candidate.Over:
		return errors.New("the rehearsal was ended: " + r.Reason)
	case accept != "" && r.Impact == accept:
		if len(r.Reasons) > 0 {
			return exitError{code: exitInconclusive}
		}
	case r.Changed > 0:
		return exitError{code: exitDifferences}
	case r.Verdict != candidate.Unchanged: // also that of a server which has no verdicts
		return exitError{code: exitInconclusive}
	}
	return nil
}

// canary waits until a canary is promoted or aborted. An interrupt leaves it running.
func (w *waiter) canary() error {
	ctx, stop := signal.NotifyContext(w.cmd.Context(), os.Interrupt)
	defer stop()
	last, waiting := w.report, false // the last report of the running canary
	var ended time.Time
	err := w.until(ctx, func(r *candidate.Report) bool {
		if r.State != candidate.Running {
			if ended.IsZero() {
				ended = time.Now()
			}
			return !r.Pending && (len(r.Missing) == 0 || time.Since(ended) > finalGrace)
		}
		if r.Share != last.Share {
			w.showProgress("")
			fmt.Fprint(w.stderr, emptyStepLines(r, last.Share))
			fmt.Fprintf(w.notes(w.cmd), "%s are served by these changes\n", candidate.Portion(r.Share, r.By))
		} else if r.Waiting != "" && !waiting {
			w.showProgress("")
			fmt.Fprintln(w.notes(w.cmd), oneLine(r.Waiting))
		}
		last, waiting = r, r.Waiting != ""
		return false
	})
	switch {
	case w.report.State != candidate.Running && !w.report.Pending: // at most the final counts are missing
	case ctx.Err() != nil:
		return fmt.Errorf(
			"stopped waiting; the canary keeps running until %s candidate promote or abort, or the end of its steps",
			w.program.Name,
		)
	case err != nil:
		return err
	}
	if w.report.State == candidate.Promoted { // the history has no counts
		fmt.Fprint(w.notes(w.cmd), w.rejectedLine(last.Rejected, last.Max4xx), latencyLine(last))
	}
	if err := w.printReport(w.cmd, w.report); err != nil || w.report.State == candidate.Promoted {
		return err
	}
	return exitError{code: exitAborted}
}
