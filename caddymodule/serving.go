package caddymodule

import (
	"context"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/moduledata"
)

// AwaitResources returns nil if this node has the resources of its cluster. Until then, handlers respond with 503.
func (a *App) AwaitResources(ctx context.Context) error {
	if a.node.Serving() {
		return nil
	}
	if _, err := a.node.Opened(ctx); err != nil {
		return err
	}
	return a.node.CheckServing(ctx)
}

// servingConsumers keeps a node that has not joined its cluster from rejecting valid API keys as unknown.
type servingConsumers struct{ app *App }

// Consumer implements [handlers.Consumers].
func (c servingConsumers) Consumer(ctx context.Context, namespace, key string) (*moduledata.Consumer, error) {
	if err := c.app.AwaitResources(ctx); err != nil {
		return nil, err
	}
	return c.app.node.Data.Consumer(ctx, namespace, key)
}

var _ adminext.TrafficReporter = (*App)(nil)
