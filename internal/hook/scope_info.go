package hook

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Info holds what the gateway knows about a request, such as the route that it matched. The gateway fills it from its
// routing table; scripts do not modify it.
type Info struct {
	// RemoteAddr is the address of the client without a port, as trusted proxies report it.
	RemoteAddr string
	// Params are the path parameters matched by the route's pattern. The wildcard's match is named "*".
	Params []urlpath.Param
	// Path is the escaped path that the route has matched, and ServicePath is what stripPath or rewrite make of it.
	Path, ServicePath string
	// PathMapper does the same for a path that a step or a hook has set. It is nil if there is no route.
	PathMapper PathMapper
	// StrippedPrefix is what stripPath has removed from Path, if the route has forwardPrefix.
	StrippedPrefix string
	// Options is the JSON object behind ctx.options, or nil.
	Options json.RawMessage
	// State is shared by the request's scripts. It may be nil if only one script runs.
	State *State
	// MaxBody is how many bytes of a body a script may buffer. Zero means no limit.
	MaxBody int64
	// MayUseWaitUntil is true if the scripts may use ctx.waitUntil. Otherwise their background work ends with the
	// request.
	MayUseWaitUntil bool
	// IsGuard is true for a step with guard: true.
	IsGuard bool
	// ServesRefused is true for a step with servesRefused: true.
	ServesRefused bool
	// Record can keep the response out of the caches that the request has passed. It is nil for a step, because no
	// cache before a step stores its response.
	Record interface{ MarkUncacheable() }
	// Service backs ctx.service(). It is nil for a route without a service.
	Service *resource.Service
	// Services is nil if there is no route.
	Services Services
	// Route backs ctx.route(). It is nil if there is no route.
	Route *resource.Route
	// Namespace backs ctx.namespace(). It is nil if there is no namespace.
	Namespace *resource.Namespace
}

// Services gives access to the services of the route's namespace.
type Services interface {
	// ServiceResource returns a service, or nil.
	ServiceResource(name string) *resource.Service
	// Targets returns the current addresses of a service. It returns the same slice until they change, and may wait for
	// the first result of discovery.
	Targets(ctx context.Context, service string) []string
	// HasTarget reports whether an address, in any spelling, is one of a service's current addresses.
	HasTarget(service, address string) bool
	// AsRoute makes the transport of a service send requests with the host and prefix of a route.
	AsRoute(to http.RoundTripper, route *resource.Route, r Resend) http.RoundTripper
}

// PathMapper applies the stripPath or rewrite of a route.
type PathMapper interface {
	// ServicePath returns the path that the service gets if editedPath has replaced clientPath. All are escaped. asIs
	// reports that neither stripPath nor rewrite has applied.
	ServicePath(clientPath, editedPath string) (path string, asIs bool, _ error)
}

// servicePathOf is like [PathMapper.ServicePath] for the request's current path.
func (i *Info) servicePathOf(current string) (path string, asIs bool, _ error) {
	switch {
	case current == i.Path:
		return i.ServicePath, false, nil
	case i.PathMapper == nil:
		return current, true, nil
	}
	return i.PathMapper.ServicePath(i.Path, current)
}

// service returns the service that gets the request, or nil.
func (i *Info) service() *resource.Service {
	if chosen := i.State.Decisions().Service; chosen != "" && i.Services != nil {
		return i.Services.ServiceResource(chosen)
	}
	return i.Service
}

// serviceFields lists the properties of ctx.service(), named as in the resource's JSON.
func serviceFields(s *resource.Service) []field {
	return []field{
		{"name", s.Name},
		{"namespace", s.Namespace},
		{"urls", s.URLs},
		{"retries", int64(s.Retries)},
		{"retryTimeout", int64(s.RetryTimeout)},
		{"connectTimeout", int64(s.ConnectTimeout)},
		{"requestTimeout", int64(s.RequestTimeout)},
		{"totalTimeout", int64(s.TotalTimeout)},
		{"retryOn", s.RetryOn},
		{"discovery", s.Discovery},
		{"instances", s.Instances},
		{"clientCertificate", s.ClientCertificate},
		{"subjectAltNames", s.SubjectAltNames},
		{"tlsSkipVerify", s.TLSSkipVerify},
		{"http2Only", s.HTTP2Only},
		{"hideDGateHeaders", s.HideDGateHeaders},
		{"disableQueryParams", s.DisableQueryParams},
		{"tags", s.Tags},
	}
}

func routeFields(r *resource.Route) []field {
	return []field{
		{"name", r.Name},
		{"namespace", r.Namespace},
		{"hosts", r.Hosts},
		{"paths", r.Paths},
		{"methods", r.Methods},
		{"when", r.When},
		{"service", r.Service},
		{"modules", r.Modules},
		{"preserveHost", r.PreserveHost == resource.ToggleOn},
		{"stripPath", r.StripPath},
		{"rewrite", r.Rewrite},
		{"tags", r.Tags},
	}
}

func namespaceFields(n *resource.Namespace) []field {
	return []field{{"name", n.Name}, {"tags", n.Tags}}
}
