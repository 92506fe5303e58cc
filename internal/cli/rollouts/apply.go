package rollouts

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

const filesHelp = `

Files are YAML or JSON with one list of resources per kind, in the format of
export and of the Caddyfile's resources option. For a directory, its .yaml, .yml
and .json resource files are read; - reads standard input. Resources without a
namespace go into the one given by -n, or into default. An entry of namespaces
without a name describes that namespace.

The line "edition: 2027" selects the current defaults for its file. Unlisted
namespaces that the file uses are created or given the safe defaults.

If a file declares a project, as in "project: shop", --prune deletes the members
of that project that the files no longer list, and nothing else.

Without a project, --prune deletes the unlisted resources that came from any file.
It is limited to the kinds that have a list in the files, even an empty one, and to
the namespaces that the files or -n name. Namespaces and tokens are never deleted.`

// applyCommand returns the command that shows the plan for resource files and applies it, or starts a rehearsal or
// canary of it instead.
func (s *commands) applyCommand() *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:     "apply -f <file>…",
		Short:   "Apply resource files to the server",
		GroupID: session.GroupFiles,
		Long: `Apply resource files to the server.

Shows a plan (+ create, ~ change, - delete), asks for confirmation if run in a
terminal, and applies all changes atomically. If one of the resources is modified
in the meantime, nothing is applied. Changes to more than 10,000 resources, or of
more than 23 MiB, are applied in several batches.

--rehearse and --canary test the changes on live traffic first; see candidate.

Exits with 0 if everything was applied or there was nothing to do, and 1 on
failure. A rehearsal exits with 0 for the verdict unchanged, 2 for changed, and 4
for inconclusive. With --accept upstream, differences that are only in upstream
requests or settings do not count. --wait exits with 0 if the canary is promoted,
2 if it is aborted, and 4 if it ends as inconclusive, as at the --deadline.` + filesHelp,
		Example: "  " + s.ProgramName + " apply -f gateway.yaml\n  " + s.ProgramName +
			" apply -f ./dgate --prune --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.replace {
				flags.input.BeforePlan = s.abortCandidatesOfProject
			}
			if !flags.dryRun {
				flags.input.Consistency = plan.PreferLeader
			}
			return flags.input.RunWithPlan(s.Session, cmd, args, func(client *adminclient.Client, p *plan.Plan) error {
				return s.applyPlan(cmd, client, p, &flags)
			})
		},
	}

	flags.input.AddFlags(s.Session, cmd)
	cmd.Flags().BoolVarP(&flags.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "show the plan without applying it")
	cmd.Flags().
		BoolVar(&flags.replace, "replace", false, "first abort a running rehearsal or canary of the same project")
	cmd.MarkFlagsMutuallyExclusive("replace", "dry-run")
	flags.trial.addFlags(s, cmd)
	return cmd
}

// applyFlags are the flags of apply.
type applyFlags struct {
	input                plan.Input
	trial                trial // the flags for a rehearsal or canary
	yes, dryRun, replace bool
}

// applyPlan shows a plan. Unless this is a dry run, it then applies the plan, or starts a rehearsal or canary of it.
func (s *commands) applyPlan(cmd *cobra.Command, client *adminclient.Client, p *plan.Plan, flags *applyFlags) error {
	if p.Effects.TokenIsReadOnly && !flags.dryRun { // the token may only plan
		return plan.ErrReadOnly
	}
	if err := cmp.Or(plan.Show(s.Session, cmd, p), s.FailIfStrictWarnings()); err != nil {
		return err
	}

	switch {
	case flags.dryRun:
		return nil
	case !p.HasChanges():
		return s.finishUnchanged(cmd.Context(), client, p, flags)
	case flags.trial.isRequested():
		return flags.trial.run(s, cmd, client, p)
	}

	if err := s.Confirm(flags.yes); err != nil {
		return err
	}
	indexes, err := p.Apply(cmd.Context(), client, s.Warn)
	printErr := plan.PrintApplied(s.Session, cmd, indexes) // also after an error
	return cmp.Or(err, printErr)
}

// finishUnchanged ends an apply whose files match the stored resources. It checks for a running canary that differs
// from them, and tells the server if the files have caught up with a manual change.
func (s *commands) finishUnchanged(
	ctx context.Context, client *adminclient.Client, p *plan.Plan, flags *applyFlags,
) error {
	failIfFound := flags.trial.isRequested()
	if err := s.checkRunningCanaries(ctx, client, p, flags.input.Prune, failIfFound); err != nil {
		return err
	}
	if flags.trial.rehearsalDuration != 0 { // a rehearsal must not store anything
		return nil
	}
	return p.RecordAgreementWithManualChanges(ctx, client)
}

// diffCommand returns the command that shows the plan for resource files, and says by its exit code whether they
// differ.
func (s *commands) diffCommand() *cobra.Command {
	var input plan.Input
	cmd := &cobra.Command{
		Use:     "diff -f <file>…",
		Short:   "Show what apply would change",
		GroupID: session.GroupFiles,
		Long: `Show what apply would change: + create, ~ change, - delete. Modules are shown as
a line diff. Secret values are never shown. A token with the read role suffices,
but then secret values are not compared and changed modules are not compiled.

Exits with 0 if there are no differences, 2 if there are, and 1 on failure.` + filesHelp,
		Example: "  " + s.ProgramName + " diff -f gateway.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			return input.RunWithPlan(s.Session, cmd, args, func(_ *adminclient.Client, p *plan.Plan) error {
				if err := cmp.Or(plan.Show(s.Session, cmd, p), s.FailIfStrictWarnings()); err != nil {
					return err
				}

				if p.HasChanges() {
					return session.Exit(exitDifferences, "")
				}
				return nil
			})
		},
	}
	input.AddFlags(s.Session, cmd)
	return cmd
}
