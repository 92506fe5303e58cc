package caddymodule

import (
	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Usage implements [adminext.App].
func (a *App) Usage(consumer *resource.Consumer, reset bool) ([]adminext.Quota, error) {
	return a.node.Usage(consumer, reset)
}

// TokenUsage implements [adminext.App].
func (a *App) TokenUsage(consumer *resource.Consumer, reset bool) []adminext.ModelUsage {
	return a.node.Limiter.Usage(consumer.Namespace, consumer.Name, reset)
}
