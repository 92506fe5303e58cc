package adminext

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// usageParams maps each query parameter of a usage report to its allowed values. A nil list allows any value.
var usageParams = map[string][]string{
	"period": nil, "by": {"plan"}, "format": {"json", "csv"}, "namespace": nil, "consistency": nil, "index": nil,
	"shared": {"true", "false"}, "partial": {"true", "false"},
}

func checkUsageParams(query url.Values) error {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		choices, known := usageParams[name]
		switch {
		case !known:
			return badParam("unknown parameter %q: use namespace, period, by, shared, partial or format", name)
		case len(query[name]) > 1:
			return badParam("%s must be given only once", name)
		case choices != nil && !slices.Contains(choices, query.Get(name)):
			return badParam("%s must be %s", name, strings.Join(choices, " or "))
		}
	}
	if query.Get("namespace") == allNamespaces {
		return badParam("namespace must name one namespace")
	}
	return nil
}

// usageReport streams the usage of all consumers of a namespace, and then that of deleted consumers and of users who
// are not consumers.
func usageReport(c *call) (*reply, error) {
	query := c.r.URL.Query()
	if err := checkUsageParams(query); err != nil {
		return nil, err
	}

	namespace, err := c.namespaceOrDefault(query.Get("namespace"))
	if err != nil {
		return nil, err
	}
	if err := c.rights.checkNamespace(namespace); err != nil {
		return nil, err
	}

	var period ratelimit.Span
	if query.Has("period") {
		if period, err = ratelimit.ParseSpan(query.Get("period"), clock.Now()); err != nil {
			return nil, badParam("%v", err)
		}
	}

	if query.Get("shared") == "true" {
		return c.sharedBudgetReport(namespace, period)
	}

	// A report for a given month is not ordered by the stored consumers, because deleting a consumer would then reorder
	// the report of a month that has ended. All of its rows come from report.RemainingRows.
	var firstPage []resource.Consumer
	if period.Month.IsZero() {
		if firstPage, err = c.consumersAfter(namespace, ""); err != nil {
			return nil, err
		}
	}

	report := c.app.GatherUsage(c.r.Context(), namespace, period)
	// RemainingRows is nil if nothing was used. Only then must the namespace exist, because stored totals outlive their
	// namespace.
	if report.RemainingRows == nil {
		if err := c.db.View(func(r *state.Reader) error { return checkNamespaceExists(r, namespace) }); err != nil {
			return nil, err
		}
	}

	if err := c.requireWholeReport(report); err != nil {
		return nil, err
	}
	c.writeUsageReport(namespace, report, firstPage)
	return &reply{alreadySent: true}, nil
}

// sharedBudgetReport sends the use of the budgets that all clients of a namespace share.
func (c *call) sharedBudgetReport(namespace string, period ratelimit.Span) (*reply, error) {
	if !period.Month.IsZero() {
		return nil, badParam("shared budgets are not kept by month: use the period current or previous")
	}
	if c.r.URL.Query().Has("by") {
		return nil, badParam("a shared budget has one count for all plans: list it without splitting by plan")
	}

	if err := c.db.View(func(r *state.Reader) error { return checkNamespaceExists(r, namespace) }); err != nil {
		return nil, err
	}

	report := adminapi.UsageReport{MissingNodes: c.app.MissingCounts(c.r.Context())}
	if err := c.requireWholeReport(report); err != nil {
		return nil, err
	}

	report.RemainingRows = slices.Values(c.app.SharedBudgets(namespace, period.Previous))
	c.writeUsageReport(namespace, report, nil) // nil: no consumers
	return &reply{alreadySent: true}, nil
}

// writeUsageReport streams a report in the format that the query selects. page is the first page of the consumers to
// list. If the report cannot be completed, it aborts the connection.
func (c *call) writeUsageReport(namespace string, report adminapi.UsageReport, page []resource.Consumer) {
	query := c.r.URL.Query()
	newEncoder := newUsageJSONEncoder
	mediaType := "application/json"
	if query.Get("format") == "csv" {
		newEncoder = newUsageCSVEncoder
		mediaType = "text/csv; charset=utf-8"
	}
	c.setUsageReportHeaders(report, mediaType)

	out := bufio.NewWriterSize(c.w, 64<<10) // writes need no error checks: Flush returns the first error
	write, end := newEncoder(out)
	if query.Has("by") {
		write = splitByPlan(write)
	}

	for len(page) > 0 {
		for i := range page {
			for _, row := range report.RowsOfConsumer(&page[i]) {
				write(&row)
			}
		}

		var err error
		page, err = c.consumersAfter(namespace, page[len(page)-1].Name)
		if err != nil || out.Flush() != nil || c.r.Context().Err() != nil {
			panic(http.ErrAbortHandler) // a partial report must not look complete
		}
	}

	// These rows belong to none of the consumers above.
	if report.RemainingRows != nil {
		for row := range report.RemainingRows {
			write(&row)
		}
	}
	end()
	_ = out.Flush() // an error means that the client has disconnected
}

// setUsageReportHeaders sets the response headers of a report, including those that say why it may be incomplete.
func (c *call) setUsageReportHeaders(report adminapi.UsageReport, mediaType string) {
	header := c.w.Header()
	header.Set("Content-Type", mediaType)
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-DGate-Index", strconv.FormatUint(c.indexForHeader(), 10))
	for _, node := range report.MissingNodes {
		header.Add(adminapi.MissingHeader, node)
	}
	for _, gap := range report.Gaps {
		header.Add(adminapi.IncompleteHeader, gap.Reason)
	}
}

// splitByPlan wraps write, so that it writes one row for each plan in a consumer's usage.
func splitByPlan(write func(*ratelimit.PeriodUsage)) func(*ratelimit.PeriodUsage) {
	return func(whole *ratelimit.PeriodUsage) {
		for _, row := range whole.ByPlan() {
			write(&row)
		}
	}
}

// consumersAfter returns the next page of consumers after name, with only their names, plans and timestamps.
// Reading in pages keeps a slow client from holding a transaction open.
func (c *call) consumersAfter(namespace, name string) (page []resource.Consumer, err error) {
	const pageSize = 1000
	err = c.db.View(func(r *state.Reader) error {
		for record, err := range r.ListAfter(c.r.Context(), "consumer", namespace, "", name) { // "" is the name prefix
			if err != nil || len(page) == pageSize {
				return err
			}

			var stored struct{ Plan string }
			if err := json.Unmarshal(record.Data, &stored); err != nil {
				return err
			}
			consumer := resource.Consumer{
				Name:      record.Key.Name,
				Plan:      stored.Plan,
				CreatedAt: record.CreatedAt,
				UpdatedAt: record.UpdatedAt,
			}
			page = append(page, consumer)
		}
		return nil
	})
	return page, err
}

// newUsageJSONEncoder writes rows inside the standard JSON envelope. Like newUsageCSVEncoder, it ignores write errors;
// the caller gets them when it flushes w.
func newUsageJSONEncoder(w io.Writer) (write func(*ratelimit.PeriodUsage), end func()) {
	fmt.Fprint(w, `{"data":[`)
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)

	separator := ""
	write = func(row *ratelimit.PeriodUsage) {
		fmt.Fprint(w, separator)
		_ = encoder.Encode(row)
		separator = ","
	}
	end = func() { fmt.Fprint(w, `],"status_code":200}`) }
	return write, end
}

// newUsageCSVEncoder writes a header line, and returns the functions that write a row and finish the output.
func newUsageCSVEncoder(w io.Writer) (write func(*ratelimit.PeriodUsage), end func()) {
	rows := csv.NewWriter(w)
	_ = rows.Write(adminapi.UsageColumns)

	write = func(row *ratelimit.PeriodUsage) {
		cells := adminapi.UsageCells(row)
		for i, text := range cells {
			// Prevent spreadsheet formula injection, since clients choose model names.
			if strings.IndexAny(strings.TrimSpace(text), "=+-@") == 0 {
				cells[i] = "'" + text
			}
		}
		_ = rows.Write(cells)
	}
	return write, rows.Flush
}
