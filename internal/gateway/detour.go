package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// RetryOn returns the statuses in the retryOn of the route's service, or nil if it has no service.
func (m Match) RetryOn() []int {
	if m.Route.Service == nil {
		return nil
	}
	return m.Route.Service.Resource.RetryOn
}

// ServiceNamed returns a service of the request's namespace, or nil.
func (m Match) ServiceNamed(name string) *upstream.Service {
	if m.namespace == nil {
		return nil
	}
	return m.namespace.Services[name]
}

// Service returns a transport for the requests of scripts to a service, with its load balancing, retries, health
// checks, timeouts and TLS, but without its policies. The URLs of those requests begin with base. A request that a
// canary serves gets the canary's version of the service.
func (g *Gateway) Service(ctx context.Context, namespace, name string) (base *url.URL, to http.RoundTripper, _ error) {
	s, err := g.callableService(ctx, namespace, name)
	if err != nil {
		upstream.WitnessMissingService(ctx, namespace, name)
		return nil, nil, err
	}
	base, to = g.pools.Caller(s, canaryOf(ctx))
	return base, to, nil
}

// canaryOf returns the ID of the canary that serves a request, or "".
func canaryOf(ctx context.Context) string {
	if cand, ok := ctx.Value(candidateKey{}).(*Candidate); ok {
		return cand.Record.ID
	}
	return ""
}

// callableService finds a service to which the gateway itself is to send requests, for a script or a mirror.
func (g *Gateway) callableService(ctx context.Context, namespace, name string) (*upstream.Service, error) {
	t := g.table.Load()
	if cand, ok := ctx.Value(candidateKey{}).(*Candidate); ok {
		t = cand.table
	}
	if t == nil || g.options.Load().ScriptForwarder == nil {
		return nil, errors.New("services are not available here")
	}
	return t.Namespaces[namespace].lookUpAndRecordService(ctx, namespace, name)
}

// ServiceResource returns a service, or nil.
func (n *Namespace) ServiceResource(name string) *resource.Service {
	return n.variants.objs.services[name]
}

// Targets implements [hook.Services].
func (n *Namespace) Targets(ctx context.Context, service string) []string {
	if s := n.Services[service]; s != nil {
		return s.Addresses(ctx)
	}
	return nil
}

// HasTarget implements [hook.Services].
func (n *Namespace) HasTarget(service, address string) bool {
	s := n.Services[service]
	return s != nil && s.HasAddress(address)
}

// AsRoute implements [hook.Services].
func (n *Namespace) AsRoute(to http.RoundTripper, route *resource.Route, r hook.Resend) http.RoundTripper {
	req := upstream.Request{
		RoutePreserveHost:     route.PreserveHost,
		NamespacePreserveHost: n.variants.objs.namespace.PreserveHost,
		ForwardPrefix:         route.ForwardPrefix,
		StrippedPrefix:        r.StrippedPrefix,
		Service:               n.Services[r.Service],
		PreferredAddresses:    r.PreferredAddresses,
	}
	if r.HostSetByHook {
		req.HostOverride = r.Host
	}
	return upstream.WithRouteSettings(to, req, r.Host)
}

// lookUpAndRecordService finds a service that a request is about to use. If the request runs in a rehearsal or canary,
// it records that use in the view, which tracks the changes that the request uses. n is nil if the namespace does not
// exist.
func (n *Namespace) lookUpAndRecordService(ctx context.Context, namespace, name string) (*upstream.Service, error) {
	candidateView := overlay.ViewOf(ctx)
	// This does nothing for a nil view.
	candidateView.RecordUse(resource.Key{Kind: "service", Namespace: namespace, Name: name})

	if n == nil || n.Services[name] == nil {
		var available []string
		if n != nil {
			available = slices.Sorted(maps.Keys(n.Services))
		}
		return nil, fmt.Errorf(
			"there is no service %q in the namespace %s%s", name, namespace,
			resource.SuggestionSuffix(name, "available:", available),
		)
	}

	if candidateView != nil {
		candidateView.RecordUse(n.Services[name].ResourceKeys()...)
	}
	return n.Services[name], nil
}
