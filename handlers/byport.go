package handlers

import (
	"context"
	"net"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/localaddr"
)

type socketAddrKey struct{}

// recordSocketAddrs makes a handler's server remember which address accepted each connection.
func recordSocketAddrs(ctx caddy.Context) {
	if server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); ok {
		server.RegisterConnContext(func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, socketAddrKey{}, localaddr.Of(conn))
		})
	}
}

// restoreSocketAddr replaces the local address that a PROXY header has given a request, so that domains and conditions
// see the port that accepted the connection.
func restoreSocketAddr(r *http.Request) {
	ctx := r.Context()
	addr, ok := ctx.Value(socketAddrKey{}).(*net.TCPAddr) // not for HTTP/3, which has no listener wrappers
	if !ok || ctx.Value(http.LocalAddrContextKey) == addr {
		return
	}

	// The request is changed in place, because Caddy's placeholders would not follow later changes to a copy.
	*r = *r.WithContext(context.WithValue(ctx, http.LocalAddrContextKey, addr))

	// An earlier handler may have made such a copy already, so the placeholder is also set directly.
	if repl, ok := ctx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		repl.Set("http.request.local.port", addr.Port)
	}
}
