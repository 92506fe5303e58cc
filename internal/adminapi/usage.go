package adminapi

import (
	"iter"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// UsageReport has the rows of a namespace's usage report.
type UsageReport struct {
	// RowsOfConsumer returns the rows of an existing consumer.
	RowsOfConsumer func(*resource.Consumer) []ratelimit.PeriodUsage
	// RemainingRows yields the rows that RowsOfConsumer has not returned. It is nil if nothing was used.
	RemainingRows iter.Seq[ratelimit.PeriodUsage]
	// MissingNodes names the nodes whose latest counts the rows may lack.
	MissingNodes []string
	// Gaps are the other reasons why the report is incomplete.
	Gaps []ratelimit.Gap
}

// MissingHeader is the response header of a usage report that has one value for each of its missing nodes.
const MissingHeader = "X-DGate-Missing"

// IncompleteHeader is the response header of a usage report that has one value for each of its gaps.
const IncompleteHeader = "X-DGate-Incomplete"

// UsageColumns is the header of a usage report as CSV or as a table.
var UsageColumns = []string{
	"consumer", "plan", "quota", "model", "window", "start", "end", "count", "limit", "used", "input", "cached",
	"output", "cache_write", "estimated", "issuer", "user",
}

// UsageCells returns the values of [UsageColumns] for one row. A row is about either a quota or a model, and leaves the
// columns of the other kind empty.
func UsageCells(u *ratelimit.PeriodUsage) []string {
	// u.Count names the unit: requests, tokens or cost.
	formatAmount := func(n int64) string { return ratelimit.FormatAmount(u.Count, n) }
	start := u.Start.Format(time.RFC3339)
	end := u.End.Format(time.RFC3339)

	var quota, limit, model, input, cached, output, cacheWrite, estimated string
	if u.ModelUsage == nil {
		quota = u.Quota
		limit = formatAmount(int64(u.Limit))
		if u.Unlimited {
			limit = "unlimited"
		}
	} else {
		model = u.Model
		input = formatAmount(u.Input)
		cached = formatAmount(u.Cached)
		output = formatAmount(u.Output)
		cacheWrite = formatAmount(u.CacheWrite)
		estimated = formatAmount(u.Estimated)
	}

	return []string{
		u.Consumer, u.Plan, quota, model, u.Window, start, end, u.Count, limit, formatAmount(u.Used), input, cached,
		output, cacheWrite, estimated, u.Issuer, u.User,
	}
}
