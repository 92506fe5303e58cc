package adminext

import (
	"encoding/json"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func init() { caddy.RegisterModule(new(Probes)) }

// Probes serves the health probes without the admin API: `/dgate/healthz` (liveness),
// `/dgate/readyz/traffic` (for load balancers), `/dgate/readyz/startup` (for rolling restarts) and
// `/dgate/readyz` (accepts writes). They need no token and show only a status. All other requests
// go to the next handler.
type Probes struct{ handler *Handler }

// CaddyModule implements [caddy.Module].
func (*Probes) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_probes", New: func() caddy.Module { return new(Probes) }}
}

// Provision implements [caddy.Provisioner].
func (p *Probes) Provision(ctx caddy.Context) error {
	p.handler = New(appLookup(ctx), ctx.Logger())
	_, err := ctx.App("dgate")
	return err
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_probes [<matcher>]
func (*Probes) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	if d.NextArg() || d.NextBlock(0) {
		return d.Errf("dgate_probes takes only a matcher, not %q", d.Val())
	}
	return nil
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (p *Probes) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	var probe func(*call) (*reply, error)
	switch r.URL.Path {
	case "/dgate/healthz":
		probe = healthz
	case "/dgate/readyz":
		probe = readyz
	case "/dgate/readyz/traffic":
		probe = readyForTraffic
	case "/dgate/readyz/startup":
		probe = startupProbe
	}
	if probe == nil || (r.Method != http.MethodGet && r.Method != http.MethodHead) {
		return next.ServeHTTP(w, r)
	}

	code, status := p.runRedacted(probe, r)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	return json.NewEncoder(w).Encode(health{Status: status})
}

// runRedacted calls probe and returns only its HTTP status code and status text. It drops the rest of the response,
// which could reveal addresses and error messages to unauthenticated clients.
func (p *Probes) runRedacted(probe func(*call) (*reply, error), r *http.Request) (code int, status string) {
	app, err := p.handler.lookupApp()
	if err != nil {
		return http.StatusServiceUnavailable, statusNotReady
	}

	r = r.Clone(r.Context())
	r.URL.RawQuery = "" // anonymous clients must not make the node wait for an index or ask the leader
	rep, err := probe(&call{app: app, r: r, log: app.Logger()})

	var body health
	if err != nil || json.Unmarshal(rep.body, &body) != nil {
		return http.StatusServiceUnavailable, statusNotReady
	}
	return rep.status, body.Status
}

// statusNotReady is the default status text of a failed probe.
const statusNotReady = "not ready"

// readyForTraffic is the probe for load balancers. Unlike readyz, it needs neither a leader nor a writable disk.
func readyForTraffic(c *call) (*reply, error) {
	if c.isDraining() {
		return shuttingDownReply(), nil
	}
	if err := c.app.ReadyForTraffic(c.r.Context()); err != nil {
		return c.notReady(resource.Errorf(resource.Overloaded, "%v", err)), nil
	}
	return healthz(c)
}

// startupProbe fails while the node has not rejoined its cluster, or while its self-check finds more faults than a
// peer's. A failing probe pauses a rolling restart.
func startupProbe(c *call) (*reply, error) {
	if !caddy.Exiting() {
		if err := c.app.Started(c.r.Context()); err != nil {
			return c.notReady(resource.Errorf(resource.Overloaded, "%v", err)), nil
		}
	}
	return healthz(c)
}

// isDraining reports whether the request's listener is about to close. That is the case during Caddy's shutdown_delay,
// on exit or reload.
func (c *call) isDraining() bool {
	if caddy.Exiting() {
		return true
	}

	ctx := c.r.Context()
	repl, ok := ctx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	if !ok || ctx.Value(caddyhttp.ServerCtxKey) == nil {
		return false
	}
	closing, _ := repl.Get("http.shutting_down")
	return closing == true
}

func shuttingDownReply() *reply {
	rep := jsonReply(http.StatusServiceUnavailable, health{Status: "shutting down"})
	rep.header.Set("Retry-After", retryAfterSeconds)
	return rep
}

var (
	_ caddy.Provisioner           = (*Probes)(nil)
	_ caddyfile.Unmarshaler       = (*Probes)(nil)
	_ caddyhttp.MiddlewareHandler = (*Probes)(nil)
)
