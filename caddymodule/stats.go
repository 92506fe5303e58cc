package caddymodule

import (
	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// Stats implements [adminext.StatsReporter].
func (a *App) Stats() *traffic.Reporter { return a.node.Stats }

var _ adminext.StatsReporter = (*App)(nil)
