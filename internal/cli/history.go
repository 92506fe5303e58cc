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

// historyCommand returns the command that lists transactions.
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
		Example: "  " + s.ProgramName + " history\n  " + s.ProgramName + " history route users\n  " +
			s.ProgramName + " history show 1240",
		Args: session.ArgCount(
			0, 2, "input error: history takes a kind and a name, as in history route users",
		),
		ValidArgsFunction: s.completeKindAndName,
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{
				"limit":  {strconv.Itoa(limit)},
				"author": {author},
				// Without a namespace, or for all namespaces, this is empty, which filters nothing.
				"namespace": {strings.TrimPrefix(s.Flags.Namespace, session.AllNamespaces)},
			}
			if before > 0 {
				query.Set("before", strconv.FormatUint(before, 10))
			}
			if err := addHistoryFilter(query, args); err != nil {
				return err
			}

			printResponse := session.DecodeJSONThen(func(transactions []resource.Transaction) error {
				return s.printHistory(transactions, limit)
			})
			// With -o json and the like, the response is printed as it is.
			if s.WantsMachineOutput(cmd) {
				printResponse = s.PrintData
			}
			return s.CallAndShow(cmd, adminclient.Get(query, "history"), printResponse)
		},
	}

	cmd.Flags().StringVar(&author, "author", "", "only changes made by this `name`")
	cmd.Flags().IntVar(&limit, "limit", limit, "the `number` of transactions to show, up to 1000")
	cmd.Flags().Uint64Var(&before, "before", 0, "only transactions before this `index`")
	_ = cmd.RegisterFlagCompletionFunc("before", s.completeIndexes)
	cmd.AddCommand(s.showHistoryCommand(), session.HelpCommand(cmd))
	return session.Confined(cmd)
}

// parseKind returns the kind that a command-line argument names.
func parseKind(word string) (*resource.Kind, error) {
	kind, ok := resource.KindByName(word)
	if !ok {
		return nil, fmt.Errorf(
			"input error: unknown resource kind %s%s",
			word,
			resource.SuggestionSuffix(word, "the kinds are", resource.KindNames()),
		)
	}
	return kind, nil
}

// addHistoryFilter adds the kind and the name in args, if any, to a query.
func addHistoryFilter(query url.Values, args []string) error {
	if len(args) > 0 {
		kind, err := parseKind(args[0])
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

// printHistory prints a table of transactions. If there are limit of them, it also says how to get older ones.
func (s *commands) printHistory(transactions []resource.Transaction, limit int) error {
	if len(transactions) == 0 {
		_, err := fmt.Fprintln(s.Stdout, "no changes")
		return err
	}

	table := s.historyTable(transactions)
	if _, err := s.Stdout.Write(display.TrimTrailingSpaces(table)); err != nil {
		return err
	}
	if len(transactions) < limit {
		return nil
	}
	_, err := fmt.Fprintf(s.Stderr, "for older ones: --before %d\n", transactions[len(transactions)-1].Index)
	return err
}

// historyTable formats transactions as aligned columns. It has a column for the author only if some transaction has
// one.
func (s *commands) historyTable(transactions []resource.Transaction) string {
	withAuthor := slices.ContainsFunc(transactions, func(t resource.Transaction) bool { return t.Author != "" })
	return display.AlignColumns(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, historyRow(withAuthor, "INDEX", "TIME", "AUTHOR", "SOURCE", "CHANGES"))
		for _, t := range transactions {
			// Person is the readable name of an author who used single sign-on. Programs that read the table rely on
			// Author, so Person replaces it only on a terminal.
			author := t.Author
			if s.StdoutIsTerminal && t.Person != "" {
				author = t.Person
			}
			row := historyRow(
				withAuthor,
				strconv.FormatUint(t.Index, 10),
				t.Time.Local().Format("2006-01-02 15:04:05"),
				display.ShortenCell(display.SafeLine(cmp.Or(author, "-"))),
				display.SafeLine(cmp.Or(t.Source, "api")),
				summarizeChanges(t),
			)
			fmt.Fprintln(w, row)
		}
	})
}

// historyRow joins the cells of a row with tabs, with or without the author's column.
func historyRow(withAuthor bool, index, time, author, source, changes string) string {
	if !withAuthor {
		return strings.Join([]string{index, time, source, changes}, "\t")
	}
	return strings.Join([]string{index, time, author, source, changes}, "\t")
}

// summarizeChanges describes a transaction in one short line, such as "+ route users, ~ service shop and 3 more".
func summarizeChanges(tx resource.Transaction) string {
	const maxSummary = 70
	if len(tx.Changes) == 0 {
		return "restored a backup"
	}

	// A canary is a change that is served to a share of the requests. If the first change is to the canary's own
	// record, the transaction is an event of the canary, which describes itself.
	if tx.Canary != nil && tx.Changes[0].Kind == resource.CanaryKind {
		return display.SafeLine(tx.Canary.String())
	}

	var summary string
	if tx.Reverts != 0 {
		summary = fmt.Sprintf("reverted %d: ", tx.Reverts)
	} else if tx.Canary != nil {
		summary = "canary promoted: "
	}

	for i, c := range tx.Changes {
		// The default namespace is left out of names.
		name := strings.Replace(plan.FormatName(c.Kind, c.Key), " "+resource.DefaultNamespace+"/", " ", 1)
		entry := plan.SignByAction[c.Action] + " " + name
		if i > 0 && len(summary)+len(entry) > maxSummary {
			// More counts the changes that the server left out of the list.
			return fmt.Sprintf("%s and %d more", summary, len(tx.Changes)-i+tx.More)
		}
		if i > 0 {
			summary += ", "
		}
		summary += display.ShortenCell(entry)
	}
	return summary
}

func (s *commands) showHistoryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "show <index>",
		Short:             "Show a transaction with the fields that it changed",
		Example:           "  " + s.ProgramName + " history show 1240",
		Args:              requireIndexArg("history show"),
		ValidArgsFunction: s.completeIndexes,
		RunE: func(cmd *cobra.Command, args []string) error {
			show := session.DecodeJSONThen(s.printTransaction)
			if s.WantsMachineOutput(cmd) {
				show = s.PrintData
			}
			return s.CallAndShow(cmd, adminclient.Get(nil, "history", args[0]), show)
		},
	}
	s.AddShowValuesFlag(cmd)
	return cmd
}

// requireIndexArg returns a check that a command has exactly one argument, the index of a transaction.
func requireIndexArg(command string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 1 {
			if _, err := strconv.ParseUint(args[0], 10, 64); err == nil {
				return nil
			}
		}
		return fmt.Errorf("input error: %s takes the index of a transaction, a number that history shows", command)
	}
}

// printTransaction prints a transaction with the fields that it changed.
func (s *commands) printTransaction(tx resource.Transaction) error {
	byAuthor := ""
	if tx.Author != "" {
		byAuthor = " by " + display.SafeLine(tx.Author)
	}
	if s.StdoutIsTerminal && tx.Person != "" {
		byAuthor += " (" + display.SafeLine(tx.Person) + ")"
	}
	fmt.Fprintf(
		s.Stdout, "transaction %d%s, %s (%s)\n", tx.Index, byAuthor, tx.Time.Local().Format("2006-01-02 15:04:05"),
		display.SafeLine(cmp.Or(tx.Source, "api")),
	)

	switch {
	case tx.Reverts != 0:
		fmt.Fprintf(s.Stdout, "reverted %d\n", tx.Reverts)
	case tx.Canary != nil:
		// This line stands for the changes to the canary's own record, so they are not listed below.
		fmt.Fprintln(s.Stdout, display.SafeLine(tx.Canary.String()))
		tx.Changes = slices.DeleteFunc(tx.Changes, func(c resource.Revision) bool {
			return c.Kind == resource.CanaryKind
		})
	case len(tx.Changes) == 0:
		fmt.Fprintln(s.Stdout, "restored a backup")
	}

	for _, c := range tx.Changes {
		plan.ShowChange(s.Session, c.Action, c.Kind, c.Key, c.Fields)
		projectShown := slices.ContainsFunc(c.Fields, func(d resource.Difference) bool { return d.Field == "project" })
		if c.Project != "" && !projectShown {
			fmt.Fprintf(s.Stdout, "    project: %s\n", display.SafeLine(c.Project))
		}
		if c.Unknown {
			fmt.Fprintln(s.Stdout, "    the values are no longer in the history")
		}
	}
	return nil
}
