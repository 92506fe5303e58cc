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

// stepDown transfers leadership, or leaves the cluster, when Caddy exits. It runs once, before the store is finally
// closed.
func (n *Node) stepDown() {
	n.stepDownOnce.Do(func() {
		s := n.settings.Load()
		if s.Cluster == nil {
			return
		}

		ctx, cancel := context.WithTimeout(context.Background(), exitTimeout)
		defer cancel()
		if s.Cluster.LeaveOnExit {
			if err := n.Store.Leave(ctx); err != nil {
				s.Logger.Error(
					"this node failed to leave the cluster and will be reported as unreachable; remove it with dgate-cli cluster remove",
					zap.String("id", n.Store.Status().ID),
					zap.Error(err),
				)
			}
			return
		}

		if err := n.Store.StepDown(ctx); err != nil {
			s.Logger.Warn("leadership transfer failed; the other nodes must elect a leader", zap.Error(err))
		}
	})
}

// stepDownDelay returns how long to wait before calling stepDown once Caddy begins to exit. It is zero unless both
// leave_on_exit and shutdown_delay are set. A node that has left the cluster cannot write to the store, so it stays
// a member while Caddy accepts requests (shutdown_delay) and the last ones finish (exitTimeout). If the node closes
// sooner, Node.close calls stepDown itself.
func (c *Config) stepDownDelay() time.Duration {
	if c.Cluster == nil || !c.Cluster.LeaveOnExit {
		return 0
	}

	app, _ := c.ctx.AppIfConfigured("http") // without an HTTP app, there is no delay
	if server, ok := app.(*caddyhttp.App); ok && server.ShutdownDelay > 0 {
		return time.Duration(server.ShutdownDelay) + exitTimeout
	}
	return 0
}

// deferCloseIfExiting reports whether the process is exiting, and if so defers closing the node to a [caddy.OnExit]
// hook. Caddy releases CertMagic's locks only after all configurations have stopped. The store holds those locks and
// must still be open then, or other nodes would have to wait for them to expire.
func (n *Node) deferCloseIfExiting() bool {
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
