package rollouts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const deployHelp = `Check a project's resource files, test them on live traffic, and apply them.

Shows the plan, checks it for new warnings, rehearses it, and serves it to 5%,
25% and 90% of the requests. A change that affects no traffic needs no canary.
The files must declare a project; members that they no longer list are deleted.
An earlier deployment of the project is replaced, and that of another is awaited.

It stops for a new warning, a response that differs in the rehearsal, or a
resource that is in use but that no request has tested. It then prints a value
for --accept for each reason. The canary judges only statuses and latency.

--verify runs your own test before any client gets the change. Its requests get
the change if they have the cookie dgate_canary=$DGATE_CANARY_TOKEN.

Exits with 0 if the files are live or pass --dry-run, 2 if a check, the rehearsal,
your test or the canary has stopped them, and 1 on failure.`

// deployment is one run of the command deploy.
type deployment struct {
	*commands
	cmd *cobra.Command

	dryRun, skipTrafficTests, stopIfQuiet, awaitUpstreams  bool
	rehearsalDuration, stageDuration, deadline, maxLatency time.Duration
	canaryBy                                               string
	acceptedValues                                         []string // of --accept

	verifyCommand string
	verifyTimeout time.Duration

	client      *adminclient.Client
	plan        *plan.Plan
	stopReasons []stopReason // including the accepted ones
	// rehearsal is the final report of the rehearsal, or nil.
	rehearsal *candidate.Report
	// effects are those of all differences in the rehearsal.
	effects []candidate.Effect
	// unjudged is from the final counts of a promoted canary.
	unjudged map[string]candidate.Unjudged
	// revisions is set after the rehearsal.
	revisions revisions
	// overtaken is set if someone else has ended this deployment, or has begun another.
	overtaken bool
	// outcomeUnknown is set while the changes may be in effect, so that an error makes no claim about what is live.
	outcomeUnknown bool
}

// deployCommand returns the command that checks a project's files, rehearses them, runs a canary, and applies them.
func (s *commands) deployCommand() *cobra.Command {
	d := &deployment{
		commands:          s,
		rehearsalDuration: 5 * time.Minute,
		stageDuration:     5 * time.Minute,
		deadline:          2 * time.Hour,
		maxLatency:        candidate.DefaultMaxLatency,
		verifyTimeout:     10 * time.Minute,
	}
	input := plan.Input{Prune: true, StopsAtWarnings: true, CheckFiles: d.checkFiles}

	d.cmd = &cobra.Command{
		Use:     "deploy -f <file>…",
		Short:   "Check, test and apply a project",
		GroupID: session.GroupFiles,
		Long:    deployHelp,
		Example: "  " + s.ProgramName + " deploy -e production\n  " +
			s.ProgramName + " deploy -f gateway -n shop --dry-run",
		PreRunE: func(*cobra.Command, []string) error { return d.checkFlags() },
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Flags.Unattended = true // the server learns that no person reads the plan
			if !d.dryRun {
				input.BeforePlan = s.abortCandidatesOfProject
				input.Consistency = plan.RequireLeader
			}
			err := input.RunWithPlan(s.Session, cmd, args, d.run)
			return d.appendWhatIsLive(err)
		},
	}

	input.AddSourceFlags(s.Session, d.cmd)
	s.addShowBodiesFlag(d.cmd)
	d.addFlags()
	return d.cmd
}

// addFlags defines the flags that set the fields of d. The durations that d has now are their defaults.
func (d *deployment) addFlags() {
	flags := d.cmd.Flags()
	flags.BoolVar(&d.dryRun, "dry-run", false, "only plan and check; a token with the read role suffices")
	flags.BoolVar(&d.skipTrafficTests, "now", false, "check and apply, without a rehearsal or canary")
	flags.BoolVar(
		&d.stopIfQuiet, "stop-if-quiet", false,
		"stop as soon as the canary's traffic seems too thin to pass before the deadline",
	)
	flags.BoolVar(
		&d.awaitUpstreams, "await-upstreams", false,
		"promote a change that an upstream may notice only after a request with it has succeeded there",
	)
	flags.StringArrayVar(
		&d.acceptedValues, "accept", nil,
		"`values` that a stopped deployment has printed, separated by white space; may be repeated",
	)
	flags.Var((*duration.Flag)(&d.rehearsalDuration), "rehearse", "`duration` of the rehearsal")
	flags.Var((*duration.Flag)(&d.stageDuration), "step", "`duration` of each of the canary's three stages")
	flags.Var(
		(*duration.Flag)(&d.deadline), "deadline", "longest `duration` of the canary, and of waiting for another one",
	)
	flags.Var(
		(*duration.Flag)(&d.maxLatency), "max-latency",
		"`duration` by which the canary's median and p95 latency may exceed the baseline",
	)
	flags.StringVar(
		&d.canaryBy, "canary-by", candidate.ByRequest,
		"`unit` of the canary's share: request, or address to keep each client on one version",
	)
	flags.StringVar(
		&d.verifyCommand, "verify", "",
		"shell `command` that tests the change with $DGATE_CANARY_TOKEN before any client gets it",
	)
	flags.Var((*duration.Flag)(&d.verifyTimeout), "verify-timeout", "longest `duration` of the command of --verify")
}

// checkFlags validates the flags up front, because the server would reject some values only after the rehearsal. It
// also splits the values of --accept at white space.
func (d *deployment) checkFlags() error {
	switch {
	case d.rehearsalDuration < time.Second || d.stageDuration < time.Second:
		return errors.New("--rehearse and --step must be at least 1s; to skip the traffic, use --now")
	case d.deadline <= 3*d.stageDuration:
		return errors.New("--deadline must be longer than the three steps together")
	case d.maxLatency < time.Millisecond:
		return errors.New("--max-latency must be at least 1ms")
	case d.canaryBy != candidate.ByRequest && d.canaryBy != candidate.ByAddress:
		return fmt.Errorf("--canary-by must be request or address, not %q", d.canaryBy)
	}

	d.acceptedValues = strings.Fields(strings.Join(d.acceptedValues, " "))
	for _, value := range d.acceptedValues {
		if !acceptValuePattern.MatchString(value) {
			return fmt.Errorf("--accept takes what deploy prints, such as untested:module/refund, not %q", value)
		}
	}
	return d.checkVerifyFlags()
}

// checkFiles requires files that declare a project, and that stay within the namespace of -n.
func (d *deployment) checkFiles(files manifest.Files) error {
	if files.Project == "" {
		return errors.New(`deploy needs files that declare a project: add a line such as "project: shop"`)
	}
	if found := plan.ProjectElsewhereWarnings(files, d.Flags.Namespace); found != nil {
		return errors.New(found[0].Message)
	}
	return plan.CheckAllInNamespace(files, d.Flags.Namespace)
}

// run shows and checks the plan. Then it rolls the changes out, applies them at once, or only reports, as the flags
// ask.
func (d *deployment) run(client *adminclient.Client, p *plan.Plan) error {
	if p.Effects.TokenIsReadOnly && !d.dryRun {
		return plan.ErrReadOnly
	}
	if err := plan.Show(d.Session, d.cmd, p); err != nil {
		return err
	}

	// From here on, the server refuses the change if it gains a warning that the plan did not have.
	d.client = client.WithStrictness(rejectNewFindings(p))
	d.plan = p
	d.addReasonsForNewWarnings()
	if !d.skipTrafficTests {
		d.noteNewCookieSecrets(d.cmd.Context())
	}
	if !d.dryRun && !d.skipTrafficTests && p.HasChanges() {
		return d.rollOut()
	}

	if err := d.stopUnlessAccepted(); err != nil {
		return err
	}
	if d.verifyCommand != "" && p.HasChanges() {
		d.notef("the command of --verify does not run with --now or --dry-run")
	}

	switch {
	case d.dryRun:
		d.notef("The checks have passed; this was a dry run, so what is live has not changed.")
		return nil
	case p.HasChanges():
		return d.applyNow("without a test on traffic")
	}

	// There is nothing to apply. But if the files now include a change that was made manually, the server should record
	// that.
	if err := p.RecordAgreementWithManualChanges(d.cmd.Context(), d.client); err != nil {
		return err
	}
	d.notef("These files of project %s are live already.", p.Files.Project)
	return nil
}

// applyNow applies the plan at once. qualifier ends the sentence that reports success.
func (d *deployment) applyNow(qualifier string) error {
	indexes, err := d.plan.Apply(d.cmd.Context(), d.client, func(...lint.Finding) {}) // the plan has shown the warnings
	if err != nil {
		d.outcomeUnknown = len(indexes) > 0 || !certainlyHadNoEffect(err)
		return err
	}

	if err := plan.PrintApplied(d.Session, d.cmd, indexes); err != nil {
		d.outcomeUnknown = true
		return err
	}
	d.noteLive(qualifier)
	return nil
}

// certainlyHadNoEffect reports whether err shows that the server has refused a request. After other errors, such as a
// lost response, the request may have been applied.
func certainlyHadNoEffect(err error) bool {
	return slices.Contains([]resource.Code{
		resource.BadRequest, resource.ValidationFailed, resource.Conflict, resource.PreconditionFailed,
		resource.Unauthorized,
	}, resource.CodeOf(err))
}

// notef prints one line of progress for the user.
func (d *deployment) notef(format string, args ...any) {
	fmt.Fprintln(d.NotesWriter(d.cmd), display.SafeLine(fmt.Sprintf(format, args...)))
}

// noteLive prints the last lines of a successful deployment.
func (d *deployment) noteLive(qualifier string) {
	d.noteGaps()
	d.notef("These files of project %s are live, %s.", d.plan.Files.Project, qualifier)
}

// appendWhatIsLive appends to an error a sentence that says which configuration is live. It keeps the exit code.
func (d *deployment) appendWhatIsLive(err error) error {
	if err == nil {
		return nil
	}
	return session.Exit(session.ExitCode(err), strings.TrimSpace(err.Error()+"\n"+d.outcomeOfFailure()))
}

func (d *deployment) outcomeOfFailure() string {
	switch {
	case d.outcomeUnknown:
		return fmt.Sprintf("These files may or may not be live; %s history shows what happened.", d.ProgramName)
	case d.overtaken || d.planIsOutdated():
		return fmt.Sprintf(
			"Someone else has ended or overtaken this deployment; %s history shows what is live.",
			d.ProgramName,
		)
	default:
		return "Nothing was deployed, so the previous configuration is still live."
	}
}

// planIsOutdated reports whether someone else has changed the resources of the plan.
func (d *deployment) planIsOutdated() bool {
	if d.plan == nil || d.dryRun {
		return false
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(d.cmd.Context()), finalGrace)
	defer cancel()
	return d.plan.IsOutdated(ctx, d.client.WithStrongConsistency()) // a node that lags has other versions too
}
