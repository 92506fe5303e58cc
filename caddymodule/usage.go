package caddymodule

import (
	limits "github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// UsageReport returns a function that lists a consumer's quota usage in namespace, for the admin API. The usage is
// that of the current quota period, or of the preceding one if previous is true.
func (a *App) UsageReport(namespace string, previous bool) func(*resource.Consumer) []ratelimit.PeriodUsage {
	return limits.Report(a.node.Limiter, a.node.Gateway.Table(), namespace, previous)
}
