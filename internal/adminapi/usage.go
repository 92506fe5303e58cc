package adminapi

import (
	"iter"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// UsageReport has the rows of a namespace's usage report.
type UsageReport struct {
	// Of returns the rows of an existing consumer.
	Of func(*resource.Consumer) []ratelimit.PeriodUsage
	// Rest yields the rows that Of has not returned. It is nil if nothing was used.
	Rest iter.Seq[ratelimit.PeriodUsage]
	// Missing names the nodes whose latest counts the rows may lack.
	Missing []string
	// Gaps are the other reasons why the report is incomplete.
	Gaps []string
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

// UsageCells returns the values of [UsageColumns].
func UsageCells(u *ratelimit.PeriodUsage) []string {
	formatAmount := func(n int64) string { return ratelimit.Format(u.Count, n) }
	start := u.Start.Format(time.RFC3339)
	end := u.End.Format(time.RFC3339)

	if u.ModelUsage == nil { // the row of a quota, not of a model
		return []string{
			u.Consumer,
			u.Plan,
			u.Quota,
			"",
			u.Window,
			start,
			end,
			u.Count,
			formatAmount(int64(u.Limit)),
			formatAmount(u.Used),
			"",
			"",
			"",
			"",
			"",
			u.Issuer,
			u.User,
		}
	}
	return []string{
		u.Consumer,
		u.Plan,
		"",
		u.Model,
		u.Window,
		start,
		end,
		u.Count,
		"",
		formatAmount(u.Used),
		formatAmount(u.Input),
		formatAmount(
			u.Cached,
		),
		formatAmount(u.Output),
		formatAmount(u.CacheWrite),
		formatAmount(u.Estimated),
		u.Issuer,
		u.User,
	}
}
