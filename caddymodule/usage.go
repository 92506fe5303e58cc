package caddymodule

import (
	"context"

	limits "github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// UsageReport returns a function that lists a consumer's quota usage in namespace, as far as this node knows it.
// The usage is that of the current quota period, or of the preceding one if previous is true.
func (a *App) UsageReport(namespace string, previous bool) func(*resource.Consumer) []ratelimit.PeriodUsage {
	usageOf, _ := limits.Report(a.node.Limiter, a.node.Gateway.Table(), namespace, previous)
	return usageOf
}

// GatherUsage asks all nodes for the usage of a namespace in the current or the previous period.
func (a *App) GatherUsage(ctx context.Context, namespace string, previous bool) (report adminapi.UsageReport) {
	return a.GatherUsageIn(ctx, namespace, ratelimit.Span{Previous: previous})
}

// GatherUsageIn is like [App.GatherUsage], but can also report an earlier month. It is for the admin API.
func (a *App) GatherUsageIn(ctx context.Context, namespace string, span ratelimit.Span) adminapi.UsageReport {
	// Gathering updates the limiter's totals, from which the report is then built.
	missingNodes := a.node.GatherTotalsIn(ctx, namespace, span)
	report := limits.ReportIn(a.node.Limiter, a.node.Gateway.Table(), namespace, span)
	report.MissingNodes = missingNodes
	return report
}

// SharedBudgets lists the use of the budgets that all clients of a namespace share, in the current or the previous
// period. It is for the admin API.
func (a *App) SharedBudgets(namespace string, previous bool) []ratelimit.PeriodUsage {
	return limits.SharedBudgets(a.node.Limiter, a.node.Gateway.Table(), namespace, previous)
}

var (
	_ dgateapp.UsageReporter        = (*App)(nil)
	_ dgateapp.SharedBudgetReporter = (*App)(nil)
)
