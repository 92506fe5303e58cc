package adminapi

import (
	"strconv"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// UsageColumns is the header of a usage report as CSV or as a table.
var UsageColumns = []string{
	"consumer", "plan", "quota", "model", "window", "start", "end", "count", "limit", "used", "input", "cached",
	"output",
}

// UsageCells returns the values of [UsageColumns].
func UsageCells(u *ratelimit.PeriodUsage) []string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	start, end := u.Start.Format(time.RFC3339), u.End.Format(time.RFC3339)
	if u.ModelUsage == nil {
		return []string{
			u.Consumer,
			u.Plan,
			u.Quota,
			"",
			u.Window,
			start,
			end,
			u.Count,
			strconv.Itoa(u.Limit),
			number(u.Used),
			"",
			"",
			"",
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
		number(u.Used),
		number(u.Input),
		number(u.Cached),
		number(u.Output),
	}
}
