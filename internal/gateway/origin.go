package gateway

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// origin sends the requests of a Worker (a module in the style of Cloudflare Workers) to its route's service, as the
// route would send the client's. It has copies of what it needs from the client's request, because background work can
// outlive that request.
type origin struct {
	pools       *upstream.Pools
	request     upstream.Request
	chosen      *url.URL // the URL that a fetchUpstream hook has chosen, or nil
	match       Match
	path        string // the path of the request that the Worker has got, decoded
	escapedPath string // the same path, escaped
	prefix      string // what stripPath removes, with a final slash; "" if nothing
	remoteAddr  string
	tls         *tls.ConnectionState
}

// Origin implements [script.Destination]. It returns the transport with which a Worker fetches from the route's
// service.
func (d *destination) Origin(w http.ResponseWriter, r *http.Request) http.RoundTripper {
	o := &origin{
		pools:       &d.gateway.pools,
		request:     d.upstreamRequest(r),
		chosen:      d.trace.Script.Decisions().URL,
		path:        r.URL.Path,
		escapedPath: r.URL.EscapedPath(),
		match:       d.match,
		remoteAddr:  r.RemoteAddr,
		tls:         r.TLS,
	}

	// The headers of the Worker's Response override those that earlier hooks have set. So drop the upstream's values of
	// these headers, as the proxy would.
	if decided := d.trace.Script.Decisions(); decided.ReplacedHeaders != nil {
		o.request.ReplacedHeaders = decided.ReplacedHeaders
		o.request.ResponseHeader = w.Header().Clone()
		o.request.OnHeaderReplaced = decided.OnHeaderReplaced
	}

	if m := d.match; m.Route.Resource.StripPath {
		o.prefix = strings.TrimSuffix(m.Routing.StrippedPrefix(), "/") + "/"
	}
	return o
}

var _ fetch.ServiceTransport = (*origin)(nil)

// RetryOn implements [fetch.ServiceTransport].
func (o *origin) RetryOn() []int { return o.request.Service.Resource.RetryOn }

// RoundTrip implements [http.RoundTripper].
func (o *origin) RoundTrip(r *http.Request) (*http.Response, error) {
	req := o.request
	overlay.ViewOf(r.Context()).RecordUse(req.Service.ResourceKeys()...)

	if err := o.setPath(&req, r.URL); err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // as a RoundTripper must
		}
		return nil, err
	}

	if r.Host != "" && r.Host != r.URL.Host { // the script has set the header
		req.HostOverride = r.Host
	}

	// The X-Forwarded-* headers are derived from the client's connection, and replace those that the Worker has copied.
	r = r.WithContext(r.Context()) // a shallow copy
	r.RemoteAddr = o.remoteAddr
	r.TLS = o.tls
	return o.pools.TransportForWorker(req, o.chosen).RoundTrip(r)
}

// setPath applies the route's stripPath or rewrite to the URL that the Worker fetches.
func (o *origin) setPath(req *upstream.Request, fetched *url.URL) error {
	if fetched.Path == o.path { // a URL object may have changed the escapes
		return o.match.SetUpstreamPath(req, o.escapedPath)
	}

	path := fetched.EscapedPath()
	if err := o.match.SetUpstreamPath(req, path); err != nil {
		return err
	}

	// A path below the stripped prefix loses that prefix, even if the route's pattern has no wildcard.
	if rest, hasPrefix := strings.CutPrefix(path, o.prefix); hasPrefix && o.prefix != "" {
		req.Path = urlpath.Clean("/" + rest)
		req.ForceTrailingSlash = false
		req.UseRequestPath = false
	}
	return nil
}
