package caddymodule

import (
	limits "github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// UsageReport returns a function that lists what a consumer has used in the current or the previous period. It is for the
// admin API.
func (a *App) UsageReport(namespace string, previous bool) func(*resource.Consumer) []ratelimit.PeriodUsage {
	return limits.Report(a.node.Limiter, a.node.Gateway.Table(), namespace, previous)
}
