package caddymodule

import (
	"context"
	"net"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/localaddr"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/stall"
	"github.com/dgate-io/caddy-dgate/internal/web/tcpbuf"
)

// limitSlowClients makes a handler's server bound what the kernel buffers for each client, and lets the node end those
// that stall when its memory runs out.
func (a *App) limitSlowClients(ctx caddy.Context) {
	server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok || server == nil || slices.Contains(a.limitedServers, server) {
		return
	}

	a.limitedServers = append(a.limitedServers, server)
	server.RegisterConnContext(func(ctx context.Context, conn net.Conn) context.Context {
		socket := localaddr.Socket(conn)
		if socket == nil {
			return ctx
		}
		tcpbuf.LimitUnsent(socket)
		return stall.WatchConnection(ctx, memory.Process, socket)
	})
	server.RegisterConnState(func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			memory.Process.NoteClosedConnection()
		}
	})
}
