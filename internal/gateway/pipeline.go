package gateway

import (
	"cmp"
	"context"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Trace records what happens to a request.
type Trace struct {
	script.Record
	upstream.Attempts
}

// CalledService returns the name of the service if the request has reached it, or else "".
func (t *Trace) CalledService() string {
	if t.Upstream() == "" && t.LastFault == nil {
		return ""
	}
	return t.Service
}

// ServiceSteps runs the steps of a service that the final module of a route has chosen, and then [Gateway.Serve] again.
// m is the result of [Match.WithService].
type ServiceSteps interface {
	ServeService(m Match, w http.ResponseWriter, r *http.Request) error
	// ServeAfterGuards is called instead if the module might have chosen a service with a login, but has chosen no
	// other service. It runs the step that has waited for that login, if there is one, and then forward.
	ServeAfterGuards(w http.ResponseWriter, r *http.Request, forward script.Next) error
}

// Serve finishes a request that has passed its chain of steps: it runs the final module of the route, if there is one,
// and proxies the request. If that module chooses another service, steps runs the steps of that service and calls Serve
// a second time. steps may be nil if the route has no modules. An error is a *StatusError or that of a step, and means
// that nothing has been written to w.
func (g *Gateway) Serve(
	w http.ResponseWriter, r *http.Request, m Match, clientIP string, trace *Trace, forwarder upstream.Forwarder,
	steps ServiceSteps,
) error {
	route := m.Route
	decisions := trace.Script.Decisions()
	trace.Script.Admission.MarkChecksPassed() // all steps have let the request continue

	if m.Routing.Rejection != nil {
		return m.Routing.Rejection
	}

	trace.Names = route.Names
	if err := m.DenyByDefaultError(trace); err != nil {
		return err
	}

	dest := destination{
		gateway:   g,
		match:     m,
		trace:     trace,
		forwarder: forwarder,
		steps:     steps,
		traced:    telemetry.Traced(r.Context()),
	}

	if route.FinalModule == nil || decisions.FinalModuleHasRun {
		return dest.Forward(w, r, nil) // nil: no hooks on the response
	}

	if route.Chain == nil { // a chain would have dropped them already
		m.DropIdentityHeaders(r.Header, nil)
	}
	// The llm policy may run the module again, for another service, so undo this run's decisions afterwards.
	defer trace.Script.RestoreDecisions(decisions)

	var next script.Destination = new(dest)
	if steps != nil && m.FinalModuleMayChooseLogin(r.Context()) {
		next = &destinationAfterGuards{dest}
	}
	return route.FinalModule.ServeAsFinalModule(w, r, m.HookInfo(clientIP, trace), &trace.Record, next)
}

// destination is where a request goes after the route's final module: to its service, or to one that a hook chooses.
type destination struct {
	gateway   *Gateway
	match     Match
	trace     *Trace
	forwarder upstream.Forwarder
	steps     ServiceSteps
	traced    bool
}

// Forward implements [script.Destination]. It proxies the request to the route's service, or to the URL that a hook has
// chosen. hooks is nil if no module handles the response.
func (d *destination) Forward(w http.ResponseWriter, r *http.Request, hooks *script.Runner) error {
	// Policies may have deferred a check, such as a budget, until now.
	if err := d.trace.Script.RunFinalCheck(r); err != nil {
		return err
	}

	req := d.upstreamRequest(r)
	if mayEditPath := d.match.Route.Chain != nil || d.match.Route.FinalModule != nil; mayEditPath {
		if err := d.match.SetUpstreamPath(&req, r.URL.EscapedPath()); err != nil {
			return err
		}
	}

	decisions := d.trace.Script.Decisions()
	forwarder := d.forwarder
	if req.Service == nil {
		if decisions.URL == nil {
			return d.match.Route.noResponderError(r.Context())
		}
		req.Service = d.match.namespace.variants.serviceForURLs() // for the URL that a hook has chosen
	}

	// Response headers that hooks have already set take the place of the upstream's.
	req.ReplacedHeaders = decisions.ReplacedHeaders
	if req.ReplacedHeaders != nil {
		req.ResponseHeader = w.Header()
		req.OnHeaderReplaced = decisions.OnHeaderReplaced
	}

	exchange := d.gateway.pools.NewExchange(r.Context(), req)
	if err := exchange.UseScriptURL(decisions.URL); err != nil {
		return err
	}

	if hooks != nil {
		exchange.Hooks = hooks
		exchange.NeedsReadableBody = hooks.MayReadResponseBody()
		// If the response is only partial, as for a range request, a hook that reads the body may have to request all
		// of it.
		if hooks.MayRepeatRequest() {
			hooks.SetRepeatHandler(func(w http.ResponseWriter, r *http.Request) error {
				return exchange.NewRepeat().Forward(w, r, forwarder)
			})
		}
	}
	return d.gateway.forward(w, r, d.match.Route, exchange, forwarder)
}

// destinationAfterGuards is the destination of a final module that may choose a service with a login.
type destinationAfterGuards struct{ destination }

// Forward implements [script.Destination].
func (d *destinationAfterGuards) Forward(w http.ResponseWriter, r *http.Request, hooks *script.Runner) error {
	return d.steps.ServeAfterGuards(w, r, func(w http.ResponseWriter, r *http.Request) error {
		return d.destination.Forward(w, r, hooks)
	})
}

// Detour implements [script.Destination]. It sends the request through the steps of the service that the final module
// has chosen.
func (d *destination) Detour(w http.ResponseWriter, r *http.Request) error {
	state := &d.trace.Script
	state.EditDecisions().FinalModuleHasRun = true
	state.Admission.MarkGuardsUnknown()

	m, err := d.match.WithService(r.Context(), state.Decisions().Service)
	if err != nil {
		return err
	}
	return d.steps.ServeService(m, w, r)
}

// DenyByDefaultError returns the 403 error of denyByDefault, unless a guard has accepted the request or the route needs
// none.
func (m Match) DenyByDefaultError(trace *Trace) error {
	if !trace.Script.Admission.LacksRequiredGuard(m.Route.Admission()) {
		return nil
	}
	return httpmsg.Errorf(
		http.StatusForbidden,
		"denyByDefault: no guard has accepted the request, and route %s is not public",
		m.Route.Resource.Name,
	)
}

// Admission returns the settings by which the route admits requests.
func (rt *Route) Admission() admission.Route {
	return admission.Route{NeedsGuard: rt.NeedsGuard()}
}

// HookInfo returns what scripts see of the request's route.
func (m Match) HookInfo(clientIP string, trace *Trace) hook.Info {
	info := hook.Info{
		RemoteAddr: clientIP,
		Params:     m.Routing.Params,
		State:      &trace.Script,
		Route:      m.Route.Resource,
		Namespace:  m.Route.namespace,
		PathMapper: m.Route,
	}

	path, _ := m.Routing.UpstreamPath()
	info.Path = m.Routing.Path
	info.ServicePath = cmp.Or(path, "/")
	if m.Route.Resource.ForwardPrefix {
		info.StrippedPrefix = m.Routing.StrippedPrefix()
	}

	if m.namespace != nil {
		info.Services = m.namespace
	}
	if m.Route.Service != nil {
		info.Service = m.Route.Service.Resource
	}
	return info
}

// noResponderError returns the error for a request that has passed all steps of a route without a service.
func (rt *Route) noResponderError(ctx context.Context) error {
	problem := "has neither a service nor a module"
	switch {
	case rt.FinalModule != nil:
		problem = "has no service, and module " + rt.Names.Module + " has no requestHandler"
	case rt.ChoosesUpstream(ctx):
		problem = "has no service, and fetchUpstream has chosen none"
	case len(rt.Resource.EntryModules()) > 0:
		problem = "has no service, and no module in its use has responded: export a requestHandler"
	}
	return httpmsg.Errorf(http.StatusNotImplemented, "route %s %s", rt.Resource.Name, problem)
}
