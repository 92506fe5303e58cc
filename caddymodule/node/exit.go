package node

import (
	"context"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"
)

// exitTimeout bounds a node's cluster operations at shutdown.
const exitTimeout = 5 * time.Second

// goodbye transfers leadership, or leaves the cluster, when Caddy exits. It runs once, before the store is finally
// closed.
func (n *Node) goodbye() {
	n.parting.Do(func() {
		s := n.settings.Load()
		if s.Cluster == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), exitTimeout)
		defer cancel()
		if s.Cluster.LeaveOnExit {
			if err := n.Store.Leave(ctx); err != nil {
				s.Logger.Error("this node failed to leave the cluster and will be reported as unreachable; remove it with dgate-cli cluster remove", zap.String("id", n.Store.Status().ID), zap.Error(err))
			}
			return
		}
		if err := n.Store.StepDown(ctx); err != nil {
			s.Logger.Warn("leadership transfer failed; the other nodes must elect a leader", zap.Error(err))
		}
	})
}

// goodbyeDelay is how long goodbye waits after an exit has begun, unless the node is closed before. A node that has
// left its cluster cannot write, so it stays during shutdown_delay, and a little longer for the last requests.
func (c *Config) goodbyeDelay() time.Duration {
	if c.Cluster == nil || !c.Cluster.LeaveOnExit {
		return 0
	}
	app, _ := c.ctx.AppIfConfigured("http") // without one, there is no delay
	if server, ok := app.(*caddyhttp.App); ok && server.ShutdownDelay > 0 {
		return time.Duration(server.ShutdownDelay) + exitTimeout
	}
	return 0
}

// closeAtExit defers closing the node to the very end if the process is exiting, and reports whether it is. Caddy
// releases CertMagic's locks only after all configurations have stopped, and other nodes should not have to wait for
// those locks.
func (n *Node) closeAtExit() bool {
	if !caddy.Exiting() {
		return false
	}
	caddy.OnExit(func(context.Context) {
		if err := n.close(); err != nil {
			n.logger().Error("the store was not closed cleanly", zap.Error(err))
		}
	})
	return true
}
