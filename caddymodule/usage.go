package caddymodule

import (
	"context"

	limits "github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// GatherUsage implements [adminext.App].
func (a *App) GatherUsage(ctx context.Context, namespace string, span ratelimit.Span) adminapi.UsageReport {
	// Gathering updates the limiter's totals, from which the report is then built.
	missingNodes := a.node.GatherTotals(ctx, namespace, span)
	report := limits.Report(a.node.Limiter, a.node.Gateway.Table(), namespace, span)
	report.MissingNodes = missingNodes
	return report
}

// MissingCounts implements [adminext.App].
func (a *App) MissingCounts(ctx context.Context) []string { return a.node.MissingCounts(ctx) }

// SharedBudgets implements [adminext.App].
func (a *App) SharedBudgets(namespace string, previous bool) []ratelimit.PeriodUsage {
	return limits.SharedBudgets(a.node.Limiter, a.node.Gateway.Table(), namespace, previous)
}
