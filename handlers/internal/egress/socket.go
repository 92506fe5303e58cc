package egress

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// UseSocket makes a transport that has been through [Protect] send all requests to the Unix socket at path, as long as
// filter allows that socket.
func UseSocket(t *http.Transport, filter Filter, path string) {
	dial := t.DialContext
	t.Proxy = nil
	t.DialTLSContext = nil
	t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		if IsOffline(filter) { // an in-memory gateway, for checks and tests
			return dial(ctx, "unix", path)
		}

		sockets, ok := filter.(upstream.SocketFilter)
		if !ok {
			return nil, reverseproxy.NewDialError(errors.New("this proxy allows no Unix sockets"))
		}
		if err := sockets.CheckSocketPath(path); err != nil {
			return nil, reverseproxy.NewDialError(err)
		}

		conn, err := dial(ctx, "unix", path)
		if err != nil {
			return nil, err
		}
		// Check the address at which the socket really listens as well, which may differ from path.
		if err := sockets.CheckSocketPeer(conn.RemoteAddr().String()); err != nil {
			conn.Close() //nolint:errcheck // nothing was sent
			return nil, reverseproxy.NewDialError(err)
		}
		return conn, nil
	}
}
