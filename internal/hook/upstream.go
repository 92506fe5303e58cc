package hook

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// upstreamView backs ctx.upstream() in responseModifier: the upstream response, which scripts modify in place.
type upstreamView frame

var (
	_ goja.DynamicObject = (*upstreamView)(nil)
	_ js.StatusReceiver  = (*upstreamView)(nil)
)

// upstream returns the JavaScript object for ctx.upstream(), creating it on first use.
func (f *frame) upstream() *goja.Object {
	if f.upstreamObj == nil {
		f.upstreamObj = f.newViewObject((*upstreamView)(f))
	}
	return f.upstreamObj
}

// mustUpstream returns the upstream response, and throws outside responseModifier.
func (f *frame) mustUpstream() *upstreamResponse {
	if f.upstreamRes == nil {
		f.vm.ThrowType("ctx.upstream() is only available in responseModifier")
	}
	return f.upstreamRes
}

// Get implements goja.DynamicObject. It returns a property of the upstream's response, or else a method, or nil if
// there is neither. The cases that do not return go on to the methods.
func (v *upstreamView) Get(key string) goja.Value {
	f := (*frame)(v)
	f.CheckAccess() // throws if the request is finished
	up := f.mustUpstream()
	resp := up.resp
	cache := f.cache

	switch key {
	case "headers":
		if f.upstreamHeaders == nil {
			f.upstreamHeaders = new(headers.View)
			// A response to HEAD, or to a request with a range or a condition, is partial. Reading a header that it
			// lacks may repeat the request.
			if up.partialResponse != nil {
				f.upstreamHeaders.Watcher = up.partialResponse
			}
		}
		return f.upstreamHeaders.Open(f.vm, f, resp.Header)
	case "status", "statusCode":
		return cache.rt.ToValue(resp.StatusCode)
	case "ok":
		return cache.rt.ToValue(resp.StatusCode >= 200 && resp.StatusCode <= 299)
	case "url", "redirected":
		js.WarnOnce(f.vm, "upstream has no url or redirected: read ctx.request().url, or the header Location")
	case "statusText":
		return cache.stringValue(resp.Status)
	case "trailer":
		if resp.Trailer == nil {
			resp.Trailer = make(http.Header)
		}
		return new(headers.View).Open(f.vm, f, resp.Trailer)
	case "protocol":
		return cache.stringValue(resp.Proto)
	case "uncompressed":
		return cache.rt.ToValue(resp.Uncompressed)
	case "contentLength":
		up.partialResponse.fetchMissingHeaders()
		return cache.rt.ToValue(resp.ContentLength)
	case "transferEncoding":
		return native.Strings(cache.vm, resp.TransferEncoding)
	case "body": // the whole body as a string
		data := up.readSync(f)
		up.noteTextRead(data)
		return cache.rt.ToValue(string(data))
	}
	return cache.upstream.Get(f.vm, cache, key) // one of upstreamMethods, or nil
}

// Set implements goja.DynamicObject.
func (v *upstreamView) Set(key string, val goja.Value) bool {
	f := (*frame)(v)
	f.CheckAccess()
	up := f.mustUpstream()

	switch key {
	case "status", "statusCode":
		up.setStatus(f.statusArg("upstream."+key, val))
	case "body":
		data, contentType := f.bodyArg("upstream.body", val)
		up.write(f, data, contentType)
	default:
		f.vm.ThrowType("upstream.%s cannot be set; status and body can, and headers.set(name, value)", key)
	}
	return true
}

// WithStatusMethod implements [js.StatusReceiver], for upstream.status(code) of the original DGate's API.
func (v *upstreamView) WithStatusMethod() *goja.Object {
	f := (*frame)(v)
	f.CheckAccess()

	receiver := f.cache.rt.NewObject()
	native.Set(f.vm, receiver, "status", f.cache.upstream.Get(f.vm, f.cache, "status"))
	return receiver
}

var upstreamKeys = []string{
	"headers", "statusCode", "statusText", "trailer", "protocol", "uncompressed", "contentLength", "transferEncoding",
}

// Has implements goja.DynamicObject.
func (v *upstreamView) Has(key string) bool {
	f := (*frame)(v)
	f.CheckAccess()
	return slices.Contains(upstreamKeys, key) || key == "body" || key == "ok" || f.cache.upstream.Has(key)
}

// Delete implements goja.DynamicObject: there is nothing to delete.
func (v *upstreamView) Delete(key string) bool { return !v.Has(key) }

// Keys implements goja.DynamicObject.
func (v *upstreamView) Keys() []string {
	(*frame)(v).CheckAccess()
	return upstreamKeys
}

func (up *upstreamResponse) setStatus(status int) {
	up.resp.StatusCode = status
	up.resp.Status = strings.TrimSpace(strconv.Itoa(status) + " " + http.StatusText(status))
}

// redirect turns the response into a redirect without a body.
func (up *upstreamResponse) redirect(f *frame, target string, status int) {
	up.resp.Header["Location"] = []string{headers.EscapeLocation(target)}
	up.setStatus(status)
	up.replaceBody(nil)
}

// readJSON reads an empty body, as with status 204 or 304, as {}, so that hooks need no special case.
func (up *upstreamResponse) readJSON(f *frame) goja.Value {
	return up.read(f, func(data []byte) (goja.Value, error) {
		if len(data) == 0 {
			return f.cache.rt.NewObject(), nil
		}

		up.noteTextRead(data)
		return f.cache.parseJSON(data)
	})
}

func (up *upstreamResponse) readForm(f *frame) goja.Value {
	// The header is read now, because the hook may have ended when the body arrives.
	up.beforeRead(f)
	up.partialResponse.fetchMissingHeaders()
	contentType := up.resp.Header.Get("Content-Type")

	return up.read(f, func(data []byte) (goja.Value, error) {
		return f.cache.parseForm(data, contentType, &up.textReads)
	})
}

//nolint:gochecknoglobals // a table
var upstreamMethods = withFetchBodyMethods(map[string]method{
	"readBody": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		return readArrayBuffer(f.mustUpstream(), f)
	}},
	"readJson": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		return f.mustUpstream().readJSON(f)
	}},
	"writeBody": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		up := f.mustUpstream()
		data, contentType := f.bodyArg("writeBody", call.Argument(0))
		up.write(f, data, contentType)
		return f.upstream()
	}},
	"writeJson": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		up := f.mustUpstream()
		up.write(f, f.stringify("writeJson", call.Argument(0)), "application/json")
		return f.upstream()
	}},
	"status": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		f.mustUpstream().setStatus(f.statusArg("upstream.status", call.Argument(0)))
		return f.upstream()
	}},
	"redirect": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		// The default is 307, unless the script has already set a redirect status. An argument overrides both.
		status := http.StatusTemporaryRedirect
		if s := f.mustUpstream().resp.StatusCode; f.upstreamRes.wasSetByScript(s) && s >= 300 && s <= 399 {
			status = s
		}
		target := redirectArgs(f, "upstream.redirect", call, &status)
		f.upstreamRes.redirect(f, target, status)
		return goja.Undefined()
	}},
	"redirectPermanent": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		f.mustUpstream().redirect(
			f, redirectArgs(f, "upstream.redirectPermanent", call, nil), http.StatusMovedPermanently,
		)
		return goja.Undefined()
	}},
	"query": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		var p queryParams
		if r := f.mustUpstream().resp.Request; r != nil {
			p.list = parseQuery(r.URL.RawQuery)
		}
		return f.newQueryObject(&p)
	}},
	"cookie": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		return c.cookieArray(setCookiesOf(c.currentFrame().mustUpstream().resp.Header))
	}},
}, func(f *frame) readableBody { return f.mustUpstream() })
