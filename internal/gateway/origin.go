package gateway

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// origin sends the requests of a Worker (a module in the style of Cloudflare Workers) to its route's service, as the
// route would send the client's. It has copies of what it needs from the client's request, because background work can
// outlive that request.
type origin struct {
	pools      *upstream.Pools
	request    upstream.Request
	chosen     *url.URL // the URL that a fetchUpstream hook has chosen, or nil
	path       string   // the client's path, decoded
	prefix     string   // what stripPath removes, with a final slash; "" if nothing
	remoteAddr string
	tls        *tls.ConnectionState
}

// Origin implements [script.Destination]. It returns the transport with which a Worker fetches from the route's
// service.
func (d *destination) Origin(w http.ResponseWriter, r *http.Request) http.RoundTripper {
	o := &origin{
		pools:      &d.gateway.pools,
		request:    d.upstreamRequest(r),
		chosen:     d.trace.Script.Decisions().URL,
		path:       r.URL.Path,
		remoteAddr: r.RemoteAddr,
		tls:        r.TLS,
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

// RoundTrip implements [http.RoundTripper].
func (o *origin) RoundTrip(r *http.Request) (*http.Response, error) {
	req := o.request
	overlay.ViewOf(r.Context()).RecordUse(req.Service.ResourceKeys()...)

	// The route's rewriting applies only to the client's own path. Another path below the stripped prefix loses that
	// prefix too, and any other is sent as it is.
	if r.URL.Path != o.path {
		if rest, hasPrefix := strings.CutPrefix(r.URL.EscapedPath(), o.prefix); hasPrefix && o.prefix != "" {
			req.Path = urlpath.Clean("/" + rest)
			req.ForceTrailingSlash = false
		} else {
			req.UseRequestPath = true
		}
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
