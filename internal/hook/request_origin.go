package hook

import (
	"net/http"
	"net/url"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/weburl"
)

// SetOwnHostTransport makes service the destination of the requests that a Worker (a module in the style of Cloudflare
// Workers) sends to its own host.
func (s *Scope) SetOwnHostTransport(service http.RoundTripper) { s.ownHostTransport = service }

// markHostAsRead is called when a script may see the client's Host, which fetch must distrust from then on. A host that
// a script has set is not the client's.
func (f *frame) markHostAsRead() {
	s := f.scope
	s.info.State.hostWasRead = true
	// The origin tells fetch which host the client has named, and where a Worker's requests to it go.
	if f.origin == nil && (!s.info.State.hostSet() || s.ownHostTransport != nil) {
		f.origin = &fetch.Origin{
			URL:     absoluteURL(s.r),
			Route:   s.info.Route,
			Service: s.ownHostTransport,
			CDNLoop: f.cdnLoop,
		}
		if s.ownHostTransport != nil {
			f.origin.ServiceName = s.serviceName()
		}
	}
}

// hostTrace returns the trace that marks a URL as made from the client's host, or nil if a script has set the host.
func (f *frame) hostTrace() *weburl.Trace {
	if f.scope.info.State.hostSet() {
		return nil
	}
	return f.origin.Trace()
}

// URLTrace lets URL objects remember that they were made from the request's URL.
func (f *frame) URLTrace() *weburl.Trace { return f.origin.Trace() }

// url returns request.url, with the changes that scripts have made so far.
func (f *frame) url() goja.Value {
	f.markHostAsRead()
	u := absoluteURL(f.scope.r)
	if q := f.scope.query; q != nil && q.dirty {
		u.RawQuery = q.rawQuery()
	}
	return f.cache.stringValue(f.hostTrace().Track(u.String()))
}

func absoluteURL(r *http.Request) *url.URL {
	u := *r.URL
	u.Scheme = "http"
	u.Host = r.Host
	if r.TLS != nil {
		u.Scheme = "https"
	}
	return &u
}

// Origin tells fetch where requests to the client's Host go. It is nil unless a script has got that host.
func (f *frame) Origin() *fetch.Origin { return f.origin }

// Origin delegates to the frame of the running hook.
func (s sharedScope) Origin() *fetch.Origin { return s.f.origin }

// passThroughOnException implements ctx.passThroughOnException().
func passThroughOnException(c *vmCache, _ goja.FunctionCall) goja.Value {
	if f := c.runningFrame(); f != nil && f.hook == RequestHandler && !f.background.onlyBackgroundRemains() {
		f.scope.passThrough = true
	}
	return goja.Undefined()
}

// PreparePassThrough reports whether the request goes to the service after its Worker has failed with err, as asked by
// ctx.passThroughOnException, and prepares it for that. The request cannot pass through if the response has begun, or
// if reading its body has started.
func (s *Scope) PreparePassThrough(err error) bool {
	if !s.passThrough || s.headerWritten {
		return false
	}
	if kind := js.KindOf(err); kind != js.Throw && kind != js.Reject { // only exceptions count, not exceeded limits
		return false
	}

	if s.upload != nil {
		if s.upload.readStarted.Load() {
			return false
		}
		s.r.Body = s.upload
	}
	return true
}
