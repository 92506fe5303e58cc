package adminext

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/drain"
)

func init() { caddy.RegisterModule(new(Admin)) }

// Admin mounts the admin API on Caddy's admin endpoint, under /dgate/. It has no configuration of its own; it uses
// the dgate app's.
type Admin struct {
	handler *Handler

	once    sync.Once
	closing context.Context // done when the admin endpoint is replaced or stopped
}

// CaddyModule implements [caddy.Module].
func (*Admin) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "admin.api.dgate", New: func() caddy.Module { return new(Admin) }}
}

// Provision implements [caddy.Provisioner].
func (a *Admin) Provision(ctx caddy.Context) error {
	a.handler = New(appLookup(ctx), ctx.Logger())
	return nil
}

// Routes implements [caddy.AdminRouter]. It registers everything under /dgate/, so that unknown paths get this API's
// 404 response. It also registers /dgate without the slash, which Caddy's mux would otherwise redirect to /dgate/.
func (a *Admin) Routes() []caddy.AdminRoute {
	serve := caddy.AdminHandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		// Caddy exposes its admin http.Server only in the context of a request.
		a.once.Do(func() {
			a.closing = context.Background()
			if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok {
				a.closing = drain.ShutdownContext(a.closing, server)
			}
		})

		const viaSite = false
		a.handler.serveUntil(a.closing, viaSite, w, r)
		return nil
	})

	return append(
		[]caddy.AdminRoute{{Pattern: "/dgate", Handler: serve}, {Pattern: "/dgate/", Handler: serve}},
		upstreamsRoutes()...,
	)
}

// ErrNoStore is returned for requests while no dgate app is configured.
var ErrNoStore = errorWithStatus(http.StatusServiceUnavailable, resource.Internal,
	"no dgate app is configured; put these lines at the top of the Caddyfile and reload: {\n\tdgate\n}")

// appLookup returns a function that finds the dgate app of the running config. Call the function for each request. It
// prefers [caddy.ActiveContext] to the module's provisioning context, because after a failed reload the
// provisioning context belongs to a config that never ran.
func appLookup(provisioned caddy.Context) func() (App, error) {
	return func() (App, error) {
		active := caddy.ActiveContext()
		if active.Context != nil {
			return appOf(active)
		}
		if !caddy.Exiting() { // the admin endpoint starts before the first config does
			return nil, errorWithStatus(
				http.StatusServiceUnavailable,
				resource.NoLeader,
				"Caddy is still starting (joining a cluster takes a few seconds); try again",
			)
		}
		if provisioned.Err() == nil { // during shutdown_delay and grace_period, Caddy has no active config
			return appOf(provisioned)
		}
		return nil, errorWithStatus(http.StatusServiceUnavailable, resource.NoLeader, "Caddy is shutting down")
	}
}

// appOf returns the dgate app of a config. It returns [ErrNoStore] if the config has none.
func appOf(ctx caddy.Context) (App, error) {
	found, err := ctx.AppIfConfigured("dgate")
	if errors.Is(err, caddy.ErrNotConfigured) || (err == nil && found == nil) {
		return nil, ErrNoStore
	}
	if err != nil {
		return nil, &statusError{http.StatusServiceUnavailable, fmt.Errorf("the dgate app is not available: %w", err)}
	}

	app, ok := found.(App)
	if !ok {
		return nil, fmt.Errorf("the dgate app is a %T, which has no admin API", found)
	}
	return app, nil
}

var (
	_ caddy.Provisioner = (*Admin)(nil)
	_ caddy.AdminRouter = (*Admin)(nil)
)
