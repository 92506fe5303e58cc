package handlers

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/web/drain"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// readyTimeout is how long a request waits for the store to open, and then for the resource files.
const readyTimeout = 10 * time.Second

// awaitResources waits until the node has resources to route requests with, and returns an error if it has none in
// time.
func awaitResources(ctx context.Context, app App) error {
	if app.Gateway().Table() == nil {
		ctx, cancel := context.WithTimeout(ctx, readyTimeout)
		defer cancel()
		if err := app.Wait(ctx); err != nil {
			return err
		}
	}
	return app.AwaitResources(ctx)
}

// awaitRoutes is like awaitResources, but on a node with an empty store it also waits for the resource files.
func (h *Gateway) awaitRoutes(ctx context.Context) error {
	if err := awaitResources(ctx, h.app); err != nil || h.firstLoadDone == nil {
		return err
	}

	// The files are usually loaded already. Checking that first avoids creating a timer for each request.
	select {
	case <-h.firstLoadDone:
		return nil
	default:
	}

	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	select {
	case <-h.firstLoadDone:
		return nil
	case <-ctx.Done():
		return errors.New("the resource files are not stored yet")
	}
}

// notReady returns the error for a request that needs routes, when awaitRoutes has failed with cause.
func notReady(cause error) error {
	return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, RetryAfter: 2 * time.Second, Err: cause}
}

// serverClosingContext returns a context that is done when the handler's server stops accepting connections, or nil if
// there is no server.
func serverClosingContext(ctx caddy.Context) context.Context {
	server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if !ok || server == nil {
		return nil
	}
	return drain.ShutdownContext(ctx, server)
}

// eventSourceGrace is how long a subscription to server-sent events may delay Caddy's exit.
const eventSourceGrace = 2 * time.Second

// isEventSource reports whether a request subscribes to server-sent events. Such a stream has no end, and its client
// reconnects. A streamed response to a POST, as from an LLM, does end and gets the whole grace period.
func isEventSource(r *http.Request) bool {
	accept := r.Header["Accept"]
	return len(accept) == 1 && accept[0] == "text/event-stream" && r.Method == http.MethodGet
}

// endEventSourceOnExit arranges for a subscription to end when Caddy exits. A reload does not end it.
func endEventSourceOnExit(
	closing context.Context, w http.ResponseWriter, r *http.Request,
) (limited *http.Request, release func()) {
	return drain.CancelOnShutdown(closing, w, r, eventSourceGrace, caddy.Exiting)
}
