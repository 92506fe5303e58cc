package gateway

import (
	"net/http"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Trace records what happens to a request.
type Trace struct {
	script.Record
	upstream.Attempts
}

// CalledService returns the name of the service if the request has reached it, or else "".
func (t *Trace) CalledService() string {
	if t.Upstream() == "" && t.Fault == nil {
		return ""
	}
	return t.Service
}

// Serve runs the hooks of a request's route and proxies it, after its chain. client is the client's IP address. An
// error is a *StatusError, and nothing has been written to w.
func (g *Gateway) Serve(
	w http.ResponseWriter, r *http.Request, m Match, client string, trace *Trace, fw upstream.Forwarder,
) (err error) {
	p := m.Route
	if m.Routing.Rejection != nil {
		return m.Routing.Rejection
	}
	trace.Names = p.Names
	if err := m.Denied(trace); err != nil {
		return err
	}
	req := m.UpstreamRequest()
	req.ClientHost = r.Host
	req.OwnPath = p.Chain != nil && r.URL.EscapedPath() != m.Routing.Path // a step has changed it
	req.Attempts, req.Steps, req.Traced = &trace.Attempts, &trace.State, telemetry.Traced(r.Context())
	if t := g.table.Load(); t.Candidates() != nil {
		req.Canary = canaryOf(r.Context())
	}
	if req.Traced {
		ctx, span := telemetry.StartSpan(
			r.Context(), "dgate.route", oteltrace.SpanKindInternal, p.Names.Attributes()...,
		)
		defer func() { telemetry.EndSpan(span, err) }()
		r = r.WithContext(ctx)
	}
	if p.Bundle == nil {
		if p.Service == nil {
			return unanswered(p.Resource)
		}
		return g.forward(w, r, p, g.pools.NewExchange(r.Context(), req), fw)
	}
	hooks, err := p.Bundle.Begin(w, r, &trace.Record, m.HookInfo(client, trace), req.Traced)
	if err != nil {
		return err
	}
	defer hooks.Finish()
	upstream.RemoveOwnHeaders(r.Header)
	if p.Chain == nil { // which has done so
		m.DropIdentityHeaders(r.Header, nil)
	}
	switch {
	case p.Service == nil:
		err = hooks.Respond()
	case hooks.RunsInFront():
		err = hooks.RespondInFront(g.newOrigin(r, m, req), func() error {
			return g.forward(w, r, p, g.pools.NewExchange(r.Context(), req), fw)
		})
	default:
		err = g.forwardWithHooks(w, r, p, g.pools.NewExchange(r.Context(), req), hooks, fw)
	}
	if err == nil {
		return nil
	}
	return hooks.Rescue(err)
}

// forwardWithHooks runs the hooks of a route around the proxy.
func (g *Gateway) forwardWithHooks(
	w http.ResponseWriter, r *http.Request, p *Route, x *upstream.Exchange, hooks *script.Runner, fw upstream.Forwarder,
) error {
	prepared, err := hooks.BeforeProxy(x.Redirect)
	if err != nil || prepared.Responded {
		return err
	}
	x.Hooks, x.Readable, x.OwnPath = hooks, prepared.Reads, x.OwnPath || prepared.Path
	if prepared.Host {
		x.Host = r.Host
	}
	if hooks.MayRepeat() {
		hooks.RepeatWith(func(w http.ResponseWriter, r *http.Request) error { return x.Again().Forward(w, r, fw) })
	}
	return hooks.AfterProxy(g.forward(w, r, p, x, fw))
}

// Denied returns the 403 error of denyByDefault, unless a guard has accepted the request or the route needs none.
func (m Match) Denied(trace *Trace) error {
	if trace.Admitted || !m.Route.NeedsGuard() {
		return nil
	}
	return httpmsg.Errorf(
		http.StatusForbidden,
		"denyByDefault: no guard has accepted the request, and route %s is not public",
		m.Route.Resource.Name,
	)
}

// UpstreamRequest describes what the route sends to its service, unless steps or hooks change it.
func (m Match) UpstreamRequest() upstream.Request {
	req := upstream.Request{
		Service: m.Route.Service, Route: m.Route.header, Dots: m.Routing.Dots,
		RouteHost: m.Route.Resource.PreserveHost, NamespaceHost: m.Route.namespace.PreserveHost,
	}
	if m.Route.Resource.ForwardPrefix {
		req.ForwardPrefix, req.Stripped = true, m.Routing.Stripped()
	}
	req.Path, req.Slash = m.Routing.UpstreamPath()
	return req
}

// HookInfo returns what scripts see of the request's route. client is the client's IP address.
func (m Match) HookInfo(client string, trace *Trace) hook.Info {
	info := hook.Info{
		RemoteAddr: client,
		Params:     m.Routing.Params,
		State:      &trace.State,
		Route:      m.Route.Resource,
		Namespace:  m.Route.namespace,
	}
	if m.Route.Service != nil {
		info.Service = m.Route.Service.Resource
	}
	return info
}

// unanswered returns the error for a request that has passed all steps of a route without a service.
func unanswered(route *resource.Route) error {
	problem := "has neither a service nor a module"
	if len(route.Entries()) > 0 {
		problem = "has no service, and no module in its use has responded: export a requestHandler"
	}
	return httpmsg.Errorf(http.StatusNotImplemented, "route %s %s", route.Name, problem)
}
