package hook

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/dop251/goja"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// requestView is what ctx.request() returns. It is the request's state on one VM (a [frame]), with the methods of a
// JavaScript object. Properties that scripts add are kept in the frame's requestBag.
type requestView frame

var _ goja.DynamicObject = (*requestView)(nil)

func (f *frame) request() *goja.Object {
	if f.requestObj == nil {
		f.requestObj = f.newViewObject((*requestView)(f))
	}
	return f.requestObj
}

// IsRequest tells fetch whether v is ctx.request() or ctx.request.
func (f *frame) IsRequest(v goja.Value) bool {
	obj, ok := v.(*goja.Object)
	return ok && (obj == f.requestObj || obj == f.cache.callableRequest)
}

// IsRequest reports whether v is the request of the running hook.
func (s sharedScope) IsRequest(v goja.Value) bool { return s.f.IsRequest(v) }

// Get implements goja.DynamicObject. It looks for a built-in property, then for a method, and then for a property that
// a script has added.
func (v *requestView) Get(key string) goja.Value {
	f := (*frame)(v)
	f.CheckAccess()
	r := f.scope.r

	// A property that a script has added, which requestBag holds, takes precedence over some built-in ones. Without
	// extras, no script has added any.
	if isOverridable(key) && f.scope.info.State.extras != nil &&
		f.requestBag.has(f, &f.scope.ensureExtras().request, key) {
		f.noteClientDataRead()
		return f.requestBag.get(f, &f.scope.ensureExtras().request, key)
	}

	switch key {
	case "url":
		f.noteURLRead(urlPath | urlQuery)
		return f.url()
	case "method":
		return f.cache.stringValue(httpmsg.Method(r))
	case "path":
		f.noteURLRead(urlPath)
		return f.cache.stringValue(r.URL.Path)
	case "query":
		return f.query()
	case "host":
		return f.cache.stringValue(v.Host())
	default:
		return v.getClientSpecific(key)
	}
}

// getClientSpecific is Get for everything but the method and the URL. It notes that the script has read data that may
// be specific to the client.
func (v *requestView) getClientSpecific(key string) goja.Value {
	f := (*frame)(v)
	r := f.scope.r
	f.noteClientDataRead()

	switch key {
	case "headers":
		f.requestHeaders.Watcher = v
		f.requestHeaders.IsFromClient = true
		return f.requestHeaders.Open(f.vm, f, r.Header)
	case "remoteAddress":
		return f.cache.stringValue(f.scope.info.RemoteAddr)
	case "proto":
		return f.cache.stringValue(r.Proto)
	case "contentLength":
		return f.cache.rt.ToValue(r.ContentLength)
	case "tls":
		return f.tls()
	case "body": // the whole body as a string
		data := f.scope.body.readOrThrow(f)
		f.scope.body.noteTextRead(data)
		return f.cache.rt.ToValue(string(data))
	}

	// The methods of the request, such as readBody, are cached per VM.
	if fn := f.cache.request.Get(f.vm, f.cache, key); fn != nil {
		return fn
	}
	return f.requestBag.get(f, &f.scope.ensureExtras().request, key)
}

// Set implements goja.DynamicObject. Setting "method", "path", "host", "query" or "body" changes the request. Unknown
// properties are kept for later hooks.
func (v *requestView) Set(key string, val goja.Value) bool {
	f := (*frame)(v)
	f.CheckAccess()
	f.checkRequestIsWritable()

	s := f.scope
	switch key {
	case "method":
		if method := f.methodArg(val); method != httpmsg.Method(s.r) {
			s.r.Method = method
		}
	case "path":
		f.setPath(f.textArg("request.path", val))
	case "host":
		v.SetHost(f.textArg("request.host", val))
	case "query":
		s.setQuery(f.parseQueryValue(val))
	case "body":
		s.body.write(f, val)
	case "headers", "remoteAddress", "proto", "contentLength", "tls":
		f.vm.ThrowType("request.%s is read-only", key)
	case "url":
		f.vm.ThrowType("request.url is read-only: set request.path, query or host, or return a URL from fetchUpstream")
	default:
		// pathname is an ordinary custom property only as long as it does not ask for another path.
		if key == "pathname" && val.String() != s.r.URL.Path && val.String() != s.r.URL.EscapedPath() {
			f.vm.ThrowType("request.pathname does not change the request: set request.path")
		}
		// The methods of the request are read-only, unless scripts may override them.
		if f.cache.request.Has(key) && !isOverridable(key) {
			f.vm.ThrowType("request.%s is read-only", key)
		}
		return f.requestBag.set(f, &s.ensureExtras().request, key, val)
	}
	return true
}

// textArg returns v as a string, and throws if it is not one.
func (f *frame) textArg(what string, v goja.Value) string {
	if !goja.IsString(v) {
		f.vm.ThrowType("%s: expected a string, got %s", what, native.TypeName(v))
	}
	return v.String()
}

// methodArg returns v as an uppercase HTTP method, and throws if that method cannot be sent to an upstream.
func (f *frame) methodArg(v goja.Value) string {
	method := strings.ToUpper(f.textArg("request.method", v))
	switch {
	case !httpguts.ValidHeaderFieldName(method): // HTTP methods have the same syntax as header names
		f.vm.ThrowType("request.method: %q is not a method", v.String())
	case method == http.MethodConnect:
		f.vm.ThrowType("request.method: CONNECT is for proxies and cannot be sent to an upstream")
	}
	return method
}

// setPath handles an assignment to request.path. It expects path in decoded form, which is also how scripts read it.
// Unchanged parts of the path keep the client's original percent-encoding.
func (f *frame) setPath(path string) {
	u := f.scope.r.URL
	switch {
	case !strings.HasPrefix(path, "/"):
		f.vm.ThrowType("request.path: %q does not start with /", path)
	case introducesAny(u.Path, path, "?#"):
		f.vm.ThrowType("request.path: %q holds a query or fragment; set request.query for the query", path)
	case introducesAny(u.Path, path, controlChars):
		f.vm.ThrowType("request.path: %q holds control characters", path)
	}

	if escape := percentEscape.FindString(path); escape != "" && !strings.Contains(u.Path, escape) {
		js.WarnOnce(f.vm, "request.path was set to a percent-encoded value, which is encoded again: "+
			"assign the decoded path, without encodeURIComponent")
	}

	escaped := urlpath.EscapeKeepingSpelling(u, path)
	if escaped != u.EscapedPath() {
		if urlpath.GoesUp(escaped) {
			f.vm.ThrowType("request.path: %q has a segment \"..\", which would allow path traversal", path)
		}
		urlpath.SetEscaped(u, escaped)
	}
}

// introducesAny reports whether newPath has any of the given characters. Those that oldPath already contains do not
// count, because the client may have sent them escaped.
func introducesAny(oldPath, newPath, characters string) bool {
	return strings.ContainsFunc(newPath, func(r rune) bool {
		return strings.ContainsRune(characters, r) && !strings.ContainsRune(oldPath, r)
	})
}

var percentEscape = regexp.MustCompile(`%[0-9A-F]{2}`)

// controlChars are the control characters of ASCII, without the tab.
const controlChars = "\x00\x01\x02\x03\x04\x05\x06\x07\x08\n\v\f\r\x0e\x0f\x10\x11\x12\x13\x14\x15\x16\x17\x18\x19\x1a\x1b\x1c\x1d\x1e\x1f\x7f"

// requestKeys are the enumerable properties of the request.
var requestKeys = []string{"method", "path", "headers", "query", "host", "remoteAddress", "proto", "contentLength"}

// Has implements goja.DynamicObject.
func (v *requestView) Has(key string) bool {
	f := (*frame)(v)
	f.CheckAccess()
	if key == "url" || slices.Contains(requestKeys, key) {
		return true
	}
	return key == "body" || key == "tls" || f.cache.request.Has(key) ||
		f.requestBag.has(f, &f.scope.ensureExtras().request, key)
}

// Delete implements goja.DynamicObject.
func (v *requestView) Delete(key string) bool {
	f := (*frame)(v)
	f.CheckAccess()
	return f.requestBag.delete(f, &f.scope.ensureExtras().request, key)
}

// Keys implements goja.DynamicObject.
func (v *requestView) Keys() []string {
	(*frame)(v).CheckAccess()
	return requestKeys
}

// requestFunction returns ctx.request, which supports both ctx.request().path and ctx.request.path. The function is
// cached per VM, and finds the request through the current frame.
func (c *vmCache) requestFunction() goja.Value {
	if c.callableRequest != nil {
		return c.callableRequest
	}

	fn := c.vm.NewFunction("request", 0, func(goja.FunctionCall) goja.Value { return c.currentFrame().request() })
	c.vm.Must(fn.SetPrototype(c.rt.ToValue(c.newRequestProxy(fn.Prototype())).(*goja.Object)))
	c.callableRequest = fn
	return fn
}

// newRequestProxy returns a Proxy that forwards property accesses on ctx.request to the current request. The Proxy is
// placed in the prototype chain of ctx.request. A goja.DynamicObject would not work there, because it does not
// intercept assignments to objects that inherit from it.
func (c *vmCache) newRequestProxy(functionProto *goja.Object) goja.Proxy {
	return c.rt.NewProxy(c.rt.CreateObject(functionProto), &goja.ProxyTrapConfig{
		Get: func(target *goja.Object, key string, _ goja.Value) goja.Value {
			// "then" and "prototype" are not forwarded to the request.
			if v := target.Get(key); v != nil || key == "then" || key == "prototype" {
				return v
			}
			return (*requestView)(c.currentFrame()).Get(key)
		},
		Set: func(_ *goja.Object, key string, v, _ goja.Value) bool {
			return (*requestView)(c.currentFrame()).Set(key, v)
		},
		Has: func(target *goja.Object, key string) bool {
			return target.Get(key) != nil || (*requestView)(c.currentFrame()).Has(key)
		},
	})
}

//nolint:gochecknoglobals // a table
var requestMethods = withFetchBodyMethods(map[string]method{
	"readBody": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		return f.toArrayBuffer(f.scope.body.readOrThrow(f))
	}},
	"readJson": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		return f.scope.body.readJSON(f)
	}},
	"writeBody": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		f.scope.body.write(f, call.Argument(0))
		return goja.Undefined()
	}},
	"writeJson": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		data := f.stringify("writeJson", call.Argument(0))
		f.scope.body.replace(f, data)
		f.scope.r.Header["Content-Type"] = []string{"application/json"}
		return goja.Undefined()
	}},
}, func(f *frame) readableBody { return &f.scope.body })

// bodyAllowed reports whether a response with this status may have a body.
func bodyAllowed(status int) bool {
	return status >= 200 && status != http.StatusNoContent && status != http.StatusNotModified
}
