package egress

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// socketGuard is a [Guard] that lets services use some Unix sockets. Other guards allow none.
type socketGuard interface {
	// AllowedSocket checks a path before it is dialed.
	AllowedSocket(path string) error
	// ForbiddenSocket checks the name under which the peer of a connection listens, so that replacing the path with a
	// link cannot bypass the guard.
	ForbiddenSocket(name string) error
}

// UseSocket makes a transport that has been through [Protect] send all requests to a Unix socket.
func UseSocket(t *http.Transport, guard Guard, path string) {
	dial := t.DialContext
	t.Proxy = nil
	t.DialTLSContext = nil
	t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		if Offline(guard) {
			return dial(ctx, "unix", path)
		}

		sockets, ok := guard.(socketGuard)
		if !ok {
			return nil, reverseproxy.NewDialError(errors.New("this proxy allows no Unix sockets"))
		}
		if err := sockets.AllowedSocket(path); err != nil {
			return nil, reverseproxy.NewDialError(err)
		}

		conn, err := dial(ctx, "unix", path)
		if err != nil {
			return nil, err
		}
		if err := sockets.ForbiddenSocket(conn.RemoteAddr().String()); err != nil {
			conn.Close() //nolint:errcheck // nothing was sent
			return nil, reverseproxy.NewDialError(err)
		}
		return conn, nil
	}
}
