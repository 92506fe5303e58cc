package caddymodule

import (
	"context"
	"net"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/localaddr"
	"github.com/dgate-io/caddy-dgate/internal/web/tcpbuf"
)

// limitSendBuffers makes a handler's server bound what the kernel buffers for each client.
func (a *App) limitSendBuffers(ctx caddy.Context) {
	server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok || server == nil || slices.Contains(a.limitedServers, server) {
		return
	}

	a.limitedServers = append(a.limitedServers, server)
	server.RegisterConnContext(func(ctx context.Context, conn net.Conn) context.Context {
		if socket := localaddr.Socket(conn); socket != nil {
			tcpbuf.LimitUnsent(socket)
		}
		return ctx
	})
}
