package rollouts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// trial holds the flags with which apply tests changes instead of applying them: in a rehearsal, which replays live
// requests against them, or in a canary, which serves them to a share of the traffic. Either is called a candidate.
type trial struct {
	rehearsalDuration, stageDuration, deadline         time.Duration
	canaryShares, maxErrors, maxUndecided, minRequests string
	wait                                               bool

	acceptedImpact, canaryBy string
	acceptedUntested         []string

	wantsToken bool   // --canary-token
	token      string // made for that flag, or ""
}

// addFlags adds the flags of rehearsals and canaries to cmd, and has them checked before it runs.
func (t *trial) addFlags(s *commands, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(
		(*duration.Flag)(&t.rehearsalDuration),
		"rehearse",
		"apply nothing; report which live requests would get a different response over this `duration`",
	)
	flags.StringVar(
		&t.maxUndecided, "max-undecided", "",
		"`percentage` of the affected requests that a conclusive rehearsal may leave undecided (default 0%)",
	)
	session.AcceptWords(
		cmd, &t.acceptedImpact, "with --rehearse, upstream or response accepts differences up to that impact",
		candidate.ImpactUpstream, candidate.ImpactResponse,
	)
	flags.StringVar(
		&t.canaryShares, "canary", "",
		"apply the changes to this `share` of traffic, such as 5%, or with --step to 5%,25%,90% in turn",
	)
	flags.Var(
		(*duration.Flag)(&t.stageDuration), "step",
		"`duration` of each stage of the canary, which is promoted after the last one",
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
		"max-4xx", "",
		"percentage `points` by which the canary's rates of 4xx and redirects may exceed the baseline (default 5%)",
	)
	flags.String(
		"max-latency", "",
		"`duration` by which the canary's median and p95 latency may exceed the baseline (default 200ms)",
	)
	flags.StringVar(
		&t.canaryBy, "canary-by", "",
		"`unit` of a canary's share: request, or address to keep each client on one version (default address)",
	)
	_ = cmd.RegisterFlagCompletionFunc("canary-by", cobra.FixedCompletions(
		[]string{candidate.ByRequest, candidate.ByAddress}, cobra.ShellCompDirectiveNoFileComp,
	))
	flags.BoolVar(
		&t.wantsToken, "canary-token", false,
		"print a token with which any request gets the canary; allows --canary 0%",
	)
	flags.StringSliceVar(
		&t.acceptedUntested, "accept-untested", nil,
		"changed `resources` that a conclusive rehearsal need not exercise, such as module/refund",
	)
	s.addShowBodiesFlag(cmd)
	flags.BoolVar(&t.wait, "wait", false, "wait until the canary is promoted or aborted")
	flags.Var(
		(*duration.Flag)(&t.deadline), "deadline",
		"with --wait, abort the canary after this `duration`, or on SIGINT or SIGTERM",
	)

	cmd.PreRunE = func(*cobra.Command, []string) error { return t.checkFlags(s, cmd) }
}

// dependentFlags lists the flags that are an error without another one.
var dependentFlags = [...]struct{ flag, needs string }{
	{"step", "canary"},
	{"wait", "canary"},
	{"deadline", "wait"},
	{"max-4xx", "canary"},
	{"max-latency", "canary"},
	{"canary-by", "canary"},
	{"canary-token", "canary"},
	{"accept-untested", "rehearse"},
	{"show-bodies", "rehearse"},
	{"min-requests", "step"},
	{"max-undecided", "rehearse"},
}

// checkFlags rejects flags that conflict, lack a value, or lack a flag that they depend on.
func (t *trial) checkFlags(s *commands, cmd *cobra.Command) error {
	flags := cmd.Flags()
	isUnset := func(name string) bool { return !flags.Changed(name) }
	modes := slices.DeleteFunc([]string{"rehearse", "canary", "dry-run"}, isUnset)
	if len(modes) > 1 {
		return fmt.Errorf("--%s: choose one of them", strings.Join(modes, " and --"))
	}

	if t.acceptedImpact != "" && !flags.Changed("rehearse") {
		return fmt.Errorf("--accept %s needs --rehearse; nothing was applied", t.acceptedImpact)
	}
	stages := 1 + strings.Count(t.canaryShares, ",")
	if flags.Changed("deadline") && t.deadline <= t.stageDuration*time.Duration(stages) {
		return errors.New("--deadline must be longer than all steps together; nothing was applied")
	}

	// An empty variable in a pipeline must not turn a test into a plain apply.
	emptyRehearse := flags.Changed("rehearse") && t.rehearsalDuration == 0
	emptyCanary := flags.Changed("canary") && t.canaryShares == ""
	if emptyRehearse || emptyCanary {
		return fmt.Errorf("--%s needs a value such as 60s or 5%%; nothing was applied", modes[0])
	}

	for _, dependency := range dependentFlags {
		if flags.Changed(dependency.flag) && !flags.Changed(dependency.needs) {
			return fmt.Errorf("--%s needs --%s; nothing was applied", dependency.flag, dependency.needs)
		}
	}

	if flags.Changed("max-errors") && !flags.Changed("canary") {
		s.Warn(lint.IneffectiveFlag.New("--max-errors has no effect without --canary"))
	}
	return nil
}

// isRequested reports whether the flags ask for a rehearsal or a canary.
func (t *trial) isRequested() bool { return t.rehearsalDuration != 0 || t.canaryShares != "" }

// query returns the options for the server.
func (t *trial) query(cmd *cobra.Command) url.Values {
	query := url.Values{}
	paramByFlag := map[string]string{
		"rehearse":      "rehearse",
		"max-undecided": "maxUndecided",
		"canary":        "canary",
		"step":          "step",
		"min-requests":  "minRequests",
		"max-errors":    "maxErrors",
		"max-4xx":       "max4xx",
		"max-latency":   "maxLatency",
		"canary-by":     "canaryBy",
	}
	for flag, param := range paramByFlag {
		if f := cmd.Flags().Lookup(flag); f.Changed {
			query.Set(param, f.Value.String())
		}
	}
	if t.canaryShares == "" {
		query.Del("maxErrors") // the command has already warned about it
	}
	if t.token != "" {
		query.Set("tokenHash", candidate.HashToken(t.token))
	}
	query["acceptUntested"] = t.acceptedUntested
	return query
}

// run starts a rehearsal or a canary of a plan. It waits for the end of a rehearsal, and with --wait for that of a
// canary.
func (t *trial) run(s *commands, cmd *cobra.Command, client *adminclient.Client, p *plan.Plan) error {
	ctx := cmd.Context()
	// Signals are caught before the candidate exists, so that a canceled job cannot leave it behind.
	if t.canaryShares == "" || t.wait {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
	}

	if t.wantsToken {
		t.token = rand.Text()
	}

	// This uses cmd.Context() and not ctx, so a signal does not interrupt the request that starts the candidate.
	report, err := startCandidate(cmd.Context(), p, client, t.query(cmd))
	if err != nil {
		return err
	}

	w := &waiter{commands: s, cmd: cmd, client: client, report: report}
	if t.canaryShares == "" {
		return w.awaitRehearsal(ctx, t.acceptedImpact)
	}

	share := candidate.DescribeShare(report.Share, report.By)
	notes := s.NotesWriter(cmd)
	_, err = fmt.Fprintf(notes, "%s are served by these changes; see %s candidate status\n", share, s.ProgramName)
	if err != nil {
		return err
	}
	if t.token != "" {
		fmt.Fprintf(notes, "to get the canary, send the cookie %s=%s\n", candidate.TokenCookie, t.token)
	}

	if !t.wait {
		return nil
	}

	err = w.awaitCanary(ctx, t.deadline)
	if w.report.HasCause(candidate.CauseRejections) || w.report.HasCause(candidate.CauseRedirects) {
		fmt.Fprintln(notes, "if these responses are intended, pass --max-4xx 100%")
	}
	return err
}

// startCandidate starts a rehearsal or a canary of the plan.
func startCandidate(
	ctx context.Context, p *plan.Plan, client *adminclient.Client, query url.Values,
) (*candidate.Report, error) {
	if len(p.Transactions) > 1 {
		return nil, errors.New("too many changes for one candidate: make fewer at a time")
	}
	if err := p.CheckOmittedUnchanged(ctx, client); err != nil {
		return nil, err
	}

	// The plan's only transaction is a list of indexes of operations.
	ops := divide.ItemsAt(p.ConditionalOps(), slices.Sorted(slices.Values(p.Transactions[0])))
	report, err := client.StartCandidate(ctx, ops, query)
	if code := resource.CodeOf(err); err == nil || code == resource.BadRequest || code == resource.Conflict {
		return report, err // such an error is about the candidate, and not about a resource
	}
	return nil, p.ExplainApplyError(err)
}
