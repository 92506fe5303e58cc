package reports

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// usageReportCommand returns the command that lists what all consumers have used, for billing. The report may be large,
// so it is streamed.
func (s *commands) usageReportCommand() *cobra.Command {
	var period string
	var byPlan, shared, partial, strict bool
	cmd := &cobra.Command{
		Use:     "usage",
		Short:   "List the quotas and LLM tokens of all consumers, for billing",
		GroupID: session.GroupNode,
		Long: `List what each consumer and user of a namespace has used of each calendar quota
and of each model, in the current or the previous day, week or month. Resetting,
renaming or deleting a quota or a consumer does not change these totals.

A period such as 2026-12 lists the monthly quotas and the models of that month.
Consumers' months are kept for 13 months.

The output formats are table, json and csv.`,
		Example: "  " + s.ProgramName + " usage\n  " + s.ProgramName +
			" usage -n shop --period 2026-12 --by-plan --strict -o csv",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			query := url.Values{"namespace": {s.Flags.Namespace}, "period": {period}}
			if byPlan {
				query.Set("by", "plan")
			}
			if shared {
				query.Set("shared", "true")
			}
			if partial {
				query.Set("partial", "true")
			}
			return s.showUsageReport(cmd, query, strict)
		},
	}

	cmd.Flags().StringVar(&period, "period", "current", "the `period`: current, previous, or a month such as 2026-12")
	cmd.Flags().BoolVar(&byPlan, "by-plan", false, "list a row for each plan under which a quota or model was used")
	cmd.Flags().BoolVar(&shared, "shared", false, "list the budgets that all clients share (by: all) instead")
	cmd.Flags().BoolVar(&partial, "partial", false, "print the report even if it lacks counts, as when a node is down")
	cmd.Flags().BoolVar(&strict, "strict", false, "fail on any warning, such as that the month has not ended")
	return session.Confined(cmd)
}

// showUsageReport downloads the usage report that query selects, and prints it in the format of --output. With strict,
// an incomplete report is an error.
func (s *commands) showUsageReport(cmd *cobra.Command, query url.Values, strict bool) error {
	var printReport func(w io.Writer, body io.Reader) error
	switch s.Flags.Output {
	case session.FormatJSON:
		printReport = printUsageJSON
	case session.FormatTable:
		printReport = printUsageTable
		if s.StdoutIsTerminal {
			printReport = printNarrowUsageTable
		}
	case "csv": // printReport stays nil, so that the server's CSV is copied unchanged
		query.Set("format", "csv")
		s.Flags.Output = session.FormatJSON // WithClient accepts only the common formats
	default:
		return errors.New("output must be one of table, json, csv")
	}

	var isIncomplete bool
	err := s.WithClient(cmd, func(client *adminclient.Client) error {
		return s.streamReport(printReport, func(w io.Writer) (err error) {
			isIncomplete, err = s.downloadUsage(cmd, client, query, w)
			return err
		})
	})
	if err == nil && strict && isIncomplete {
		return errors.New("the report is incomplete: resolve the warnings above, or omit --strict to accept it")
	}
	return err
}

// downloadUsage copies the usage report to w, and prints a warning for each reason why it is incomplete.
func (s *commands) downloadUsage(
	cmd *cobra.Command, client *adminclient.Client, query url.Values, w io.Writer,
) (isIncomplete bool, err error) {
	header, err := client.Download(cmd.Context(), adminclient.Get(query, "api", "v1", "usage"), w)
	missingNodes := header.Values(adminapi.MissingHeader) // the nodes that did not respond
	gaps := header.Values(adminapi.IncompleteHeader)      // all other reasons
	s.WarnOfMissingNodes(missingNodes)
	for _, gap := range gaps {
		s.Warn(lint.IncompleteReport.New("%s", display.SafeLine(gap)))
	}
	return len(missingNodes)+len(gaps) > 0, err
}

// streamReport formats a report with printReport while download is still writing it. If printReport is nil, the report
// goes to standard output unchanged.
func (s *commands) streamReport(
	printReport func(w io.Writer, body io.Reader) error,
	download func(io.Writer) error,
) error {
	if printReport == nil {
		return download(s.Stdout)
	}

	body, pipeWriter := io.Pipe()
	defer body.Close()
	go func() { pipeWriter.CloseWithError(download(pipeWriter)) }()
	out := bufio.NewWriter(s.Stdout)
	if err := printReport(out, body); err != nil {
		return err
	}
	// Wait until download has ended, because it prints the warnings.
	_, err := io.Copy(io.Discard, body)
	return cmp.Or(err, out.Flush())
}

// eachRow decodes the elements of the list in a response such as {"data":[…]}, one at a time. data must be the first
// member.
func eachRow[T any](body io.Reader, use func(i int, row T) error) error {
	decoder := json.NewDecoder(body)
	for _, want := range []json.Token{json.Delim('{'), "data", json.Delim('[')} {
		if got, err := decoder.Token(); got != want {
			return cmp.Or(err, errors.New("the response is not a list"))
		}
	}

	for i := 0; decoder.More(); i++ {
		var row T
		if err := decoder.Decode(&row); err != nil {
			return err
		}
		if err := use(i, row); err != nil {
			return err
		}
	}
	_, err := decoder.Token() // fails if the list has no end
	return err
}

func printUsageJSON(w io.Writer, body io.Reader) error {
	fmt.Fprint(w, "[")
	separator := ""
	err := eachRow(body, func(_ int, row json.RawMessage) error {
		_, err := fmt.Fprintf(w, "%s\n  %s", separator, row)
		separator = ","
		return err
	})
	if err == nil {
		fmt.Fprintln(w, "\n]")
	}
	return err
}

// newTableWriter returns a writer that aligns tab-separated columns, with two spaces between them.
func newTableWriter(w io.Writer) *tabwriter.Writer {
	const minWidth, tabWidth, padding, noFlags = 0, 0, 2, 0
	return tabwriter.NewWriter(w, minWidth, tabWidth, padding, ' ', noFlags)
}

// printUsageTable prints a table, whose columns it aligns for a thousand rows at a time.
func printUsageTable(w io.Writer, body io.Reader) error {
	table := newTableWriter(w)
	fmt.Fprintln(table, strings.ToUpper(strings.Join(adminapi.UsageColumns, "\t")))
	err := eachRow(body, func(i int, row ratelimit.PeriodUsage) error {
		fmt.Fprintln(table, strings.Join(tableCells(&row), "\t"))
		if (i+1)%1000 == 0 {
			return table.Flush()
		}
		return nil
	})
	return cmp.Or(err, table.Flush())
}

// printNarrowUsageTable leaves out the columns that are empty in all rows. Scripts rely on all columns, so it is only
// for a terminal. If the report cannot be read to its end, it prints the rows so far and returns the error.
func printNarrowUsageTable(w io.Writer, body io.Reader) error {
	var rows [][]string
	err := eachRow(body, func(_ int, row ratelimit.PeriodUsage) error {
		rows = append(rows, tableCells(&row))
		return nil
	})

	table := newTableWriter(w)
	for _, cells := range withoutEmptyColumns(adminapi.UsageColumns, rows) {
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	return cmp.Or(err, table.Flush())
}

// withoutEmptyColumns returns the lines of a table: the column names in upper case, and then the rows. It leaves out
// the columns that are empty in all rows, unless there are no rows.
func withoutEmptyColumns(names []string, rows [][]string) [][]string {
	var header []string
	narrowed := make([][]string, len(rows))
	for column, name := range names {
		isUsed := slices.ContainsFunc(rows, func(cells []string) bool { return cells[column] != emptyCell })
		if !isUsed && len(rows) > 0 {
			continue
		}

		header = append(header, strings.ToUpper(name))
		for i, cells := range rows {
			narrowed[i] = append(narrowed[i], cells[column])
		}
	}
	return append([][]string{header}, narrowed...)
}

const emptyCell = "-"

// tableCells returns the cells of a row. A time at midnight becomes a date.
func tableCells(row *ratelimit.PeriodUsage) []string {
	cells := adminapi.UsageCells(row)
	for n, text := range cells {
		cells[n] = cmp.Or(display.SafeLine(strings.TrimSuffix(text, "T00:00:00Z")), emptyCell)
	}
	return cells
}
