package upstream

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"go.opentelemetry.io/otel/propagation"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// buildRequest returns the request for the selected target: its URL, its Host unless keepHost is set, and the headers
// that the gateway adds or removes. It modifies the header of req.
func (x *Exchange) buildRequest(ctx context.Context, req *http.Request, keepHost bool) *http.Request {
	target := x.target
	out := req.WithContext(ctx)
	out.URL = x.urlAt(target, req.URL)
	x.sentURL = out.URL
	x.sentGet = out.Method == http.MethodGet || out.Method == http.MethodHead

	switch {
	case keepHost: // out.Host stays as in req
	case x.HostOverride != "":
		out.Host = x.HostOverride
	case !x.preservesHost():
		out.Host = target.Host
	}

	x.editRequestHeader(ctx, out.Header)
	return out
}

// editRequestHeader adds and removes the headers that the gateway controls in a request for the selected target.
func (x *Exchange) editRequestHeader(ctx context.Context, header http.Header) {
	svc := x.Service.Resource
	target := x.target

	if x.ForwardPrefix {
		delete(header, "X-Forwarded-Prefix")
		if prefix := x.forwardedPrefix(); prefix != "" {
			header["X-Forwarded-Prefix"] = []string{prefix}
		}
	}

	// The values are in the order of routingHeaders.
	routingValues := [...][]string{x.Route, x.Service.name, x.Service.namespace, x.pools.options.Load().Tags}
	for i, name := range routingHeaders {
		if routingValues[i] == nil || svc.HideDGateHeaders {
			delete(header, name)
		} else {
			header[name] = routingValues[i]
		}
	}

	// The client's value for the credential header is dropped, and Credentials.withCredential adds the real one later.
	// That does not apply to a URL that a script has chosen outside the service (Scripted), which gets no credential.
	if auth := x.Service.auth; auth != nil && auth.credential.Secret != "" && !target.Transport.Scripted {
		delete(header, auth.credential.HeaderName())
	}
	if x.Traced && header["Traceparent"] != nil { // a trace context is passed on only if Caddy has added one
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(header))
	}

	upgrade := header["Upgrade"]
	offersH2C := len(upgrade) == 1 && upgrade[0] == "h2c"
	// An offer to upgrade to h2c is dropped if the connection may use HTTP/2, which rejects it.
	if offersH2C && (target.Transport.TLS || target.Transport.HTTP2) {
		delete(header, "Upgrade")
		delete(header, "Connection")
	}

	if x.NeedsReadableBody { // hooks will read the response, so only encodings that they can decode are accepted
		httpmsg.DropUnreadableEncodings(header)
	}
}

// preservesHost reports whether the selected target gets the client's Host header. The route's setting wins over the
// service's, and that over the namespace's. A namespace's setting leaves out upstreams with TLS, as Caddy does, because
// they usually serve only their own name.
func (x *Exchange) preservesHost() bool {
	if nearest := cmp.Or(x.RoutePreserveHost, x.Service.Resource.PreserveHost); nearest != resource.ToggleUnset {
		return nearest == resource.ToggleOn
	}
	return x.NamespacePreserveHost == resource.ToggleOn && !x.target.Transport.TLS
}

// routingHeaders say where a request was routed. Any values that a client has sent for them are removed.
var routingHeaders = [...]string{"X-Dgate-Route", "X-Dgate-Service", "X-Dgate-Namespace", "X-Dgate-Tags"}

// RemoveRoutingHeaders removes the X-DGate-* headers that a client has sent.
func RemoveRoutingHeaders(h http.Header) {
	for _, name := range routingHeaders {
		delete(h, name)
	}
}

// urlAt returns the URL of the request at a target. in is the URL of the incoming request.
func (r *Request) urlAt(t *Target, in *url.URL) *url.URL {
	out := &url.URL{Scheme: t.Scheme, Host: t.authority(), RawQuery: in.RawQuery, ForceQuery: in.ForceQuery}
	if r.Service.Resource.DisableQueryParams {
		out.RawQuery = ""
		out.ForceQuery = false
	}
	if r.AppendQueryOnce {
		out.RawQuery = withoutParamsOf(t.query, out.RawQuery)
	}
	out.RawQuery = joinQuery(t.query, out.RawQuery)

	servicePath := t.path
	path := r.Path
	if r.UseRequestPath { // the path of in replaces r.Path
		path = "/" + strings.TrimPrefix(in.EscapedPath(), "/")
		if !r.KeepDotSegments { // unless the service takes dot segments literally
			path = urlpath.Clean(path)
		}
	} else if r.ForceTrailingSlash { // the path must end in a slash, even if r.Path is "/"
		servicePath = strings.TrimSuffix(servicePath, "/") + "/"
	}

	if r.AppendPathOnce && endsWithPath(servicePath, path) {
		path = ""
	}
	urlpath.SetEscaped(out, joinPath(servicePath, path))
	return out
}

// URLs returns the URL of the request at each of the service's URLs.
func (r Request) URLs(in *url.URL) (all []string) {
	for _, t := range r.Service.targets {
		u := r.urlAt(t, in)
		u.Host = t.Host
		if t.Transport.Socket != "" {
			all = append(all, t.url+" "+u.RequestURI())
			continue
		}
		all = append(all, u.String())
	}
	return all
}

// joinPath appends a request's path to that of a service URL. Both are escaped, and so is the result, which begins with
// a slash. It ends in a slash only if the last of the two that is not empty does.
func joinPath(service, request string) string {
	request = strings.TrimPrefix(request, "/")
	if request == "" {
		return cmp.Or(service, "/")
	}
	return strings.TrimSuffix(service, "/") + "/" + request
}

// joinQuery merges the query of a service URL with the client's.
func joinQuery(service, client string) string {
	switch {
	case service == "":
		return client
	case client == "":
		return service
	}
	return service + "&" + client
}
