package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// historyCommand lists what people have changed.
func (s *commands) historyCommand() *cobra.Command {
	var author string
	var before uint64
	limit := 20
	cmd := &cobra.Command{
		Use:     "history [<kind> [<name>]]",
		Short:   "Show the change history (audit log)",
		GroupID: session.GroupHistory,
		Long: `Show who changed what, newest first: + created, ~ changed, - deleted.
Each line is a transaction; pass its index to revert to undo it.`,
		Example: "  " + s.Name + " history\n  " + s.Name + " history route users\n  " +
			s.Name + " history show 1240",
		Args: session.ArgCount(
			0,
			2,
			"input error: history takes a kind and a name, as in history route users",
		),
		ValidArgsFunction: s.completeKindAndName,
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{
				"limit":     {strconv.Itoa(limit)},
				"author":    {author},
				"namespace": {strings.TrimPrefix(s.Flags.Namespace, session.AllNamespaces)},
			}
			if before > 0 {
				query.Set("before", strconv.FormatUint(before, 10))
			}
			if err := filterHistory(query, args); err != nil {
				return err
			}
			show := session.Decoded(func(all []resource.Transaction) error { return s.printHistory(all, limit) })
			if s.ForPrograms(cmd) {
				show = s.PrintData
			}
			return s.Call(cmd, adminclient.Get(query, "history"), show)
		},
	}
	cmd.Flags().StringVar(&author, "author", "", "only changes made by this `name`")
	cmd.Flags().IntVar(&limit, "limit", limit, "the `number` of transactions to show, up to 1000")
	cmd.Flags().Uint64Var(&before, "before", 0, "only transactions before this `index`")
	_ = cmd.RegisterFlagCompletionFunc("before", s.completeIndexes)
	cmd.AddCommand(s.showHistoryCommand(), session.HelpCommand(cmd))
	return cmd
}

// kindOf finds a kind by a word of the command line.
func kindOf(word string) (*resource.Kind, error) {
	kind, ok := resource.ByName(word)
	if !ok {
		return nil, fmt.Errorf(
			"input error: unknown resource kind %s%s", word, resource.Hint(word, "the kinds are", resource.KindNames()),
		)
	}
	return kind, nil
}

// filterHistory adds the kind and the name in args, if any, to a query.
func filterHistory(query url.Values, args []string) error {
	if len(args) > 0 {
		kind, err := kindOf(args[0])
		if err != nil {
			return err
		}
		query.Set("kind", kind.Name)
	}
	if len(args) > 1 {
		query.Set("name", args[1])
	}
	return nil
}

func (s *commands) printHistory(all []resource.Transaction, limit int) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(s.Stdout, "no changes")
		return err
	}
	named := slices.ContainsFunc(all, func(t resource.Transaction) bool { return t.Author != "" })
	table := display.Tabbed(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, strings.Join(historyRow(named, "INDEX", "TIME", "AUTHOR", "SOURCE", "CHANGES"), "\t"))
		for _, t := range all {
			if s.Terminal { // scripts rely on the subject
				t.Author = cmp.Or(t.Person, t.Author)
			}
			row := historyRow(
				named,
				strconv.FormatUint(t.Index, 10),
				t.Time.Local().Format("2006-01-02 15:04:05"),
				display.Shorten(
					display.Line(cmp.Or(t.Author, "-")),
				),
				display.Line(cmp.Or(t.Source, "api")),
				changesOf(t),
			)
			fmt.Fprintln(w, strings.Join(row, "\t"))
		}
	})
	if _, err := s.Stdout.Write(display.TrimLines(table)); err != nil || len(all) < limit {
		return err
	}
	_, err := fmt.Fprintf(s.Stderr, "for older ones: --before %d\n", all[len(all)-1].Index)
	return err
}

// historyRow leaves out the author where nobody has to say who he is.
func historyRow(named bool, index, time, author, source, changes string) []string {
	if !named {
		return []string{index, time, source, changes}
	}
	return []string{index, time, author, source, changes}
}

// changesOf is what a transaction did, on a line that is not too long.
func changesOf(t resource.Transaction) string {
	const maxSummary = 70
	if len(t.Changes) == 0 {
		return "restored a backup"
	}
	var text string
	switch {
	case t.Changes[0].Kind == resource.CanaryKind && t.Canary != nil:
		return display.Line(t.Canary.String())
	case t.Canary != nil:
		text = "canary promoted: "
	}
	if t.Reverts != 0 {
		text = fmt.Sprintf("reverted %d: ", t.Reverts)
	}
	for i, c := range t.Changes {
		one := plan.Signs[c.Action] + " " + strings.Replace(
			plan.NameOf(c.Kind, c.Key),
			" "+resource.DefaultNamespace+"/",
			" ",
			1,
		)
		if i > 0 && len(text)+len(one) > maxSummary {
			return fmt.Sprintf("%s and %d more", text, len(t.Changes)-i+t.More)
		}
		if i > 0 {
			text += ", "
		}
		text += display.Shorten(one)
	}
	return text
}

func (s *commands) showHistoryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "show <index>", Short: "Show a transaction with the fields that it changed",
		Example: "  " + s.Name + " history show 1240",
		Args:    takesIndex("history show"), ValidArgsFunction: s.completeIndexes,
		RunE: func(cmd *cobra.Command, args []string) error {
			show := session.Decoded(s.printTransaction)
			if s.ForPrograms(cmd) {
				show = s.PrintData
			}
			return s.Call(cmd, adminclient.Get(nil, "history", args[0]), show)
		},
	}
	s.ShowValuesFlag(cmd)
	return cmd
}

// takesIndex is for commands about one transaction.
func takesIndex(command string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 1 {
			if _, err := strconv.ParseUint(args[0], 10, 64); err == nil {
				return nil
			}
		}
		return fmt.Errorf("input error: %s takes the index of a transaction, a number that history shows", command)
	}
}

func (s *commands) printTransaction(t resource.Transaction) error {
	by := ""
	if t.Author != "" {
		by = " by " + display.Line(t.Author)
	}
	if s.Terminal && t.Person != "" {
		by += " (" + display.Line(t.Person) + ")"
	}
	fmt.Fprintf(
		s.Stdout, "transaction %d%s, %s (%s)\n", t.Index, by, t.Time.Local().Format("2006-01-02 15:04:05"),
		display.Line(cmp.Or(t.Source, "api")),
	)
	switch {
	case t.Reverts != 0:
		fmt.Fprintf(s.Stdout, "reverted %d\n", t.Reverts)
	case t.Canary != nil:
		fmt.Fprintln(s.Stdout, display.Line(t.Canary.String()))
		t.Changes = slices.DeleteFunc(t.Changes, func(c resource.Revision) bool {
			return c.Kind == resource.CanaryKind
		})
	case len(t.Changes) == 0:
		fmt.Fprintln(s.Stdout, "restored a backup")
	}
	for _, c := range t.Changes {
		plan.ShowChange(s.Session, c.Action, c.Kind, c.Key, c.Fields)
		shown := slices.ContainsFunc(c.Fields, func(d resource.Difference) bool { return d.Field == "project" })
		if c.Project != "" && !shown {
			fmt.Fprintf(s.Stdout, "    project: %s\n", display.Line(c.Project))
		}
		if c.Unknown {
			fmt.Fprintln(s.Stdout, "    the values are no longer in the history")
		}
	}
	return nil
}
