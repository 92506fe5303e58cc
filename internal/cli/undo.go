package cli

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// undoFlags are the flags of revert and rollback.
type undoFlags struct{ yes, dryRun bool }

func (u *undoFlags) addTo(s *commands, cmd *cobra.Command) {
	s.AddStrictFlags(cmd)
	s.AddShowValuesFlag(cmd)
	cmd.Flags().BoolVarP(&u.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&u.dryRun, "dry-run", false, "show the changes without applying them")
}

// previewAndApply calls undo as a dry run and shows the changes. Once the user has confirmed them, it calls undo again
// to make them.
func (u *undoFlags) previewAndApply(
	s *commands,
	cmd *cobra.Command,
	undo func(dryRun bool) (*adminclient.Effects, error),
) error {
	const dryRun = true
	effects, err := undo(dryRun)
	if err != nil {
		return err
	}
	s.Warn(effects.Warnings...)

	showErr := s.showUndoPreview(cmd, effects)
	if err := cmp.Or(showErr, s.FailIfStrictWarnings()); err != nil {
		return err
	}
	if u.dryRun || !plan.HasChanges(effects) {
		return nil
	}
	if err := s.Confirm(u.yes); err != nil {
		return err
	}

	if effects, err = undo(!dryRun); err != nil {
		return err
	}
	s.Warn(effects.Warnings...)
	if !plan.HasChanges(effects) { // someone else has undone it in the meantime
		return nil
	}
	_, err = fmt.Fprintf(s.NotesWriter(cmd), "done, at index %d\n", effects.Index)
	return err
}

// showUndoPreview prints the effects that an undo would have.
func (s *commands) showUndoPreview(cmd *cobra.Command, effects *adminclient.Effects) error {
	if s.WantsMachineOutput(cmd) {
		return plan.Print(s.Session, effects.JSON)
	}

	for _, e := range effects.PerOperation {
		plan.ShowChange(s.Session, e.Action, e.Kind, e.Key, e.Fields)
	}
	// The undo would delete these values, which modules keep in dgate/storage.
	for _, values := range effects.StorageDrops {
		fmt.Fprintln(s.Stderr, "drops from dgate/storage:", display.SafeLine(values))
	}
	return nil
}

// revertCommand returns the command that undoes all changes of one transaction.
func (s *commands) revertCommand() *cobra.Command {
	var flags undoFlags
	var credentials string
	cmd := &cobra.Command{
		Use:     "revert <index>",
		Short:   "Undo a transaction",
		GroupID: session.GroupHistory,
		Long: `Undo all changes of a transaction in the history.

Fails if one of its resources has changed since, or if a newer resource depends
on one that would be deleted. A new collection stays if it has gained documents.
If the transaction changed or deleted secrets, keys or tokens, or added a
suspension or a revocation list, --credentials must say what to do with them. The
plan lists the values that are dropped from dgate/storage. Asks for confirmation
if run in a terminal.`,
		Example:           "  " + s.ProgramName + " revert 1240 --dry-run",
		Args:              requireIndexArg("revert"),
		ValidArgsFunction: s.completeIndexes,
		RunE: func(cmd *cobra.Command, args []string) error {
			index, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return err
			}
			return s.WithClient(cmd, func(client *adminclient.Client) error {
				return flags.previewAndApply(s, cmd, func(dryRun bool) (*adminclient.Effects, error) {
					return client.Revert(cmd.Context(), index, credentials, dryRun)
				})
			})
		},
	}

	cmd.Flags().StringVar(&credentials, "credentials", "", "`restore|keep` changed and revoked credentials")
	values := cobra.FixedCompletions([]string{"restore", "keep"}, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc("credentials", values) // the flag exists
	flags.addTo(s, cmd)
	return cmd
}

// rollbackCommand returns the command that restores an earlier version of one resource.
func (s *commands) rollbackCommand() *cobra.Command {
	var flags undoFlags
	var version uint64 // 0 means the most recent different version
	cmd := &cobra.Command{
		Use:     "rollback <kind> <name>",
		Short:   "Restore an earlier version of a resource",
		GroupID: session.GroupHistory,
		Long: `Restore an earlier version of one resource, even a deleted one: the most recent
different version, or the one given by --to. Without --to, a second rollback
undoes the first. Asks for confirmation if run in a terminal.`,
		Example: "  " + s.ProgramName + " rollback route users\n  " + s.ProgramName +
			" rollback module auth --to 1240\n  " + s.ProgramName + " rollback document ada collection=people",
		Args: session.ArgCount(
			2, math.MaxInt, "input error: rollback takes a kind and a name, as in rollback route users",
		),
		ValidArgsFunction: s.completeKindAndName,
		RunE: func(cmd *cobra.Command, args []string) error {
			in, err := s.readKindAndKey(args)
			if err != nil {
				return err
			}
			if in.kind.Scope == resource.Global {
				if err := s.RefuseNamespace(cmd, "the rollback of a "+in.kind.Name); err != nil {
					return err
				}
			}

			return s.WithClient(cmd, func(client *adminclient.Client) error {
				return flags.previewAndApply(s, cmd, func(dryRun bool) (*adminclient.Effects, error) {
					return client.Rollback(cmd.Context(), in.key(), version, dryRun)
				})
			})
		},
	}

	cmd.Flags().Uint64Var(&version, "to", 0, "`version` to restore: an index shown by history")
	_ = cmd.RegisterFlagCompletionFunc("to", s.completeIndexes) // the flag exists
	flags.addTo(s, cmd)
	return session.Confined(cmd)
}

// readKindAndKey parses arguments that name one resource: its kind, followed by its key fields.
func (s *commands) readKindAndKey(args []string) (*input, error) {
	kind, err := parseKind(args[0])
	if err != nil {
		return nil, err
	}
	allowed, required := keyFieldNames(kind)
	in, err := s.readInput(kind, args[1:], allowed)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(in.checkRequired(required), in.checkOneNamespace()); err != nil {
		return nil, err
	}
	return in, nil
}
