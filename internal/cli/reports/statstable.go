package reports

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const summaryHeader = "REQUESTS\t2XX\t3XX\t4XX\t429\t5XX\tP50\tP95\tP99"

func summaryCells(c traffic.Summary) []any {
	cells := []any{
		c.Requests, c.Status.Successful, c.Status.Redirection, c.Status.ClientError, c.Throttled, c.Status.ServerError,
	}
	for _, d := range []time.Duration{c.P50, c.P95, c.P99} {
		if d == 0 {
			cells = append(cells, "-")
		} else {
			cells = append(cells, shortDuration(d))
		}
	}
	return cells
}

// printRows prints a table, or emptyText if it has no rows. header has tab-separated column names. omittedRows is the
// number of rows that the server has left out, and missingNodes names the nodes that did not respond.
func (s *commands) printRows(header, emptyText string, rows [][]any, omittedRows int, missingNodes []string) error {
	s.WarnOfMissingNodes(missingNodes)
	firstLine := header
	if len(rows) == 0 {
		firstLine = emptyText
	}

	table := display.AlignColumns(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, firstLine)
		for _, row := range rows {
			for i, value := range row {
				fmt.Fprint(w, display.TabBeforeColumn(i), display.SafeLine(fmt.Sprint(value)))
			}
			fmt.Fprintln(w)
		}
		if omittedRows > 0 {
			fmt.Fprintf(w, "… %d more\n", omittedRows)
		}
	})
	_, err := s.Stdout.Write(display.TrimTrailingSpaces(table))
	return err
}

func (s *commands) printSeries(series traffic.Series) error {
	var rows [][]any
	for _, p := range series.Points {
		rows = append(rows, append([]any{display.LocalTime(p.Time)}, summaryCells(p.Summary)...))
	}
	rows = append(rows, append([]any{"total"}, summaryCells(series.Total.Summary)...))
	return s.printRows("TIME\t"+summaryHeader, "", rows, 0, series.Missing)
}

func (s *commands) printRanking(firstColumns string, ranking traffic.Ranking) error {
	var rows [][]any
	for _, r := range ranking.Rows {
		row := []any{cmp.Or(r.Name, "(no route)")}
		if r.Address != "" {
			row = append(row, r.Address)
		}
		rows = append(rows, slices.Concat(row, []any{r.Namespace}, summaryCells(r.Summary)))
	}
	return s.printRows(firstColumns+"\tNAMESPACE\t"+summaryHeader, "no requests", rows, 0, ranking.Missing)
}

// printFailures prints a table of failed requests, in the reverse of the server's order.
func (s *commands) printFailures(failures traffic.Failures) error {
	header := strings.Fields("TIME STATUS TOOK REQUEST NAMESPACE ROUTE CONSUMER CLIENT REASON")
	// The column NODE is shown only in table format, and only if the server names its nodes. It is the second column on
	// a terminal. In a pipe it follows REASON, because scripts select columns by position.
	withNode := s.Flags.Output == session.FormatTable && len(failures.Events) > 0 &&
		failures.Events[0].NodeName != ""
	nodeColumn := 1
	if !s.StdoutIsTerminal {
		nodeColumn = len(header)
	}
	if withNode {
		header = slices.Insert(header, nodeColumn, "NODE")
	}
	header = append(header, "ID")

	var rows [][]any
	for _, e := range slices.Backward(failures.Events) {
		row := []any{
			display.LocalTime(e.Time),
			e.Status,
			shortDuration(e.Took),
			display.ShortenCell(e.Method + " " + e.Host + e.Path),
			e.Namespace,
			e.Route,
			cmp.Or(e.Consumer, e.User),
			e.Client,
			failureReason(e),
		}
		if withNode {
			row = slices.Insert(row, nodeColumn, any(e.NodeName))
		}
		rows = append(rows, append(row, e.ID))
	}
	return s.printRows(strings.Join(header, "\t"), "no failed requests", rows, failures.More, failures.Missing)
}

// failureReason says why a request has failed. The text begins with the policy that rejected the request, or else with
// the upstream that failed.
func failureReason(e tail.Event) string {
	reason := strings.Trim(cmp.Or(e.Policy, e.FailedUpstream)+": "+e.Reason, ": ")
	rejectedByUpstream := e.Upstream != "" && e.Status/100 == 4 && e.Status != 499 // 499: the client left
	if reason == "" && rejectedByUpstream {
		return "response from " + e.Upstream
	}
	return reason
}

func (s *commands) printUpstreams(list traffic.Upstreams) error {
	var rows [][]any
	for _, u := range list.Upstreams {
		rows = append(rows, []any{
			u.Service,
			u.Namespace,
			u.URL,
			u.Address,
			fmt.Sprintf("%d/%d", u.Healthy, u.Total),
			display.LocalTime(u.Since),
			strings.Join(u.Nodes, ","),
			u.Error,
		})
	}
	return s.printRows(
		"SERVICE\tNAMESPACE\tURL\tADDRESS\tHEALTHY\tSINCE\tNODES\tERROR", "no unhealthy upstreams", rows, list.More,
		list.Missing,
	)
}

func (s *commands) printCertificates(list traffic.Certificates) error {
	var rows [][]any
	for _, c := range list.Certificates {
		rows = append(rows, []any{
			c.Domain,
			c.Namespace,
			c.Source,
			display.LocalTime(c.NotAfter),
			display.ShortenCell(strings.Join(c.Names, ",")),
		})
	}
	return s.printRows(
		"DOMAIN\tNAMESPACE\tSOURCE\tEXPIRES\tNAMES", "no expiring certificates", rows, list.More, list.Missing,
	)
}

func (s *commands) printQuotas(list traffic.Quotas) error {
	if list.Incomplete {
		s.Warn(lint.IncompleteReport.New(
			"not all consumers were checked: a namespace has too many combinations of consumers and limits",
		))
	}

	var rows [][]any
	for _, q := range list.Quotas {
		rows = append(rows, []any{
			q.Consumer,
			q.Namespace,
			q.Plan,
			ratelimit.FormatAmount(q.Count, q.Used), // Count is the unit, such as requests or cost
			ratelimit.FormatAmount(q.Count, q.Limit),
			q.Window,
			display.LocalTime(q.Reset),
			display.ShortenCell(cmp.Or(q.Name, strings.Join(q.Of, ", "))), // Of lists the resources with the limit
		})
	}
	return s.printRows(
		"CONSUMER\tNAMESPACE\tPLAN\tUSED\tLIMIT\tWINDOW\tRESET\tQUOTA", "no consumers near a quota", rows, list.More,
		nil,
	)
}

func (s *commands) printEvents(list traffic.Events) error {
	var rows [][]any
	for _, e := range list.Events {
		rows = append(rows, []any{display.LocalTime(e.Time), e.Node, cmp.Or(e.Namespace, "-"), e.Summary()})
	}
	if err := s.printRows("TIME\tNODE\tNAMESPACE\tEVENT", "no events", rows, list.More, list.Missing); err != nil {
		return err
	}

	var failing []string
	for _, e := range list.Failing {
		failing = append(failing, e.String())
	}
	s.PrintList("Failing", failing)
	return nil
}

func (s *commands) printRuns(list traffic.Runs) error {
	var rows [][]any
	for _, r := range list.Runs {
		took := "-" // nobody knows how long a killed run took
		if r.Took > 0 {
			took = shortDuration(r.Took)
		}
		result := cmp.Or(r.Error, "ok")
		if r.Dropped != "" {
			result += ", but dropped " + r.Dropped
		}
		rows = append(rows, []any{display.LocalTime(r.Time), r.Module, r.Namespace, r.Node, took, result})
	}
	return s.printRows("TIME\tMODULE\tNAMESPACE\tNODE\tTOOK\tRESULT", "no runs", rows, list.More, list.Missing)
}

func (s *commands) printKeyUses(list traffic.KeyUses) error {
	var rows [][]any
	for _, k := range list.Keys {
		rows = append(rows, []any{k.Name, k.Namespace, k.Consumer, display.LastUse(k, list.Missing)})
	}
	return s.printRows("KEY\tNAMESPACE\tCONSUMER\tLAST USED", "no keys", rows, 0, list.Missing)
}
