package hook

import (
	"cmp"
	"errors"
	"html"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// responseView backs ctx.response(), the response that a script writes itself. It is the request's state on one VM (a
// [frame]), with the methods of a JavaScript object. Properties that scripts add are kept in responseBag.
type responseView frame

var _ goja.DynamicObject = (*responseView)(nil)

func (f *frame) response() *goja.Object {
	if f.responseObj == nil {
		f.responseObj = f.newViewObject((*responseView)(f))
	}
	return f.responseObj
}

// Get implements goja.DynamicObject.
func (v *responseView) Get(key string) goja.Value {
	f := (*frame)(v)
	f.CheckAccess() // throws if the request is finished
	switch key {
	case "headers":
		if f.responseHeaders == nil {
			f.responseHeaders = new(headers.View)
		}
		return f.responseHeaders.Open(f.vm, f, f.scope.w.Header())
	case "headersSent":
		return f.cache.rt.ToValue(f.scope.headerWritten)
	case "locals":
		return f.locals.open(f, &f.scope.ensureExtras().locals)
	case "statusCode":
		return f.cache.rt.ToValue(cmp.Or(f.scope.status, f.defaultStatus()))
	}

	if fn := f.cache.response.Get(f.vm, f.cache, key); fn != nil { // one of responseMethods
		return fn
	}
	return f.responseBag.get(f, &f.scope.ensureExtras().response, key)
}

// NoteAdded is called when a script has used add or append on any of the frame's headers.
func (f *frame) NoteAdded(to *headers.View, name, value string) {
	if to != f.responseHeaders {
		return
	}
	if f.scope.addedHeaders == nil {
		f.scope.addedHeaders = http.Header{}
	}
	f.scope.addedHeaders.Add(name, value)
}

// AppendedHeaderValues returns the values that scripts have given to a response header with add or append.
func (s *Scope) AppendedHeaderValues(name string) []string { return s.addedHeaders[name] }

// Set implements goja.DynamicObject. statusCode and locals are special; unknown properties are kept for later hooks.
func (v *responseView) Set(key string, val goja.Value) bool {
	f := (*frame)(v)
	f.CheckAccess() // throws if the request is finished
	switch key {
	case "statusCode":
		f.setStatus("response.statusCode", val)
		return true
	case "locals":
		obj, ok := val.(*goja.Object)
		if !ok {
			f.vm.ThrowType("response.locals: expected an object, got %s", native.TypeName(val))
		}
		f.locals.obj = obj
		return true
	}

	if key == "headers" || key == "headersSent" || f.cache.response.Has(key) {
		f.vm.ThrowType("response.%s is read-only", key)
	}
	return f.responseBag.set(f, &f.scope.ensureExtras().response, key, val)
}

var responseKeys = []string{"headers", "headersSent", "locals", "statusCode"}

// Has implements goja.DynamicObject.
func (v *responseView) Has(key string) bool {
	f := (*frame)(v)
	f.CheckAccess()
	return slices.Contains(responseKeys, key) || f.cache.response.Has(key) ||
		f.responseBag.has(f, &f.scope.ensureExtras().response, key)
}

// Delete implements goja.DynamicObject.
func (v *responseView) Delete(key string) bool {
	f := (*frame)(v)
	f.CheckAccess()
	return f.responseBag.delete(f, &f.scope.ensureExtras().response, key)
}

// Keys implements goja.DynamicObject.
func (v *responseView) Keys() []string {
	(*frame)(v).CheckAccess()
	return responseKeys
}

// statusArg validates a status code from a script. what names the method or property, for the error.
func (f *frame) statusArg(what string, v goja.Value) int {
	n := v.ToNumber().ToFloat()
	if n != float64(int(n)) || n < 200 || n > 599 {
		f.vm.ThrowType("%s: %s is not a status: expected an integer from 200 to 599", what, v.String())
	}
	return int(n)
}

// setStatus chooses the status; after the header has been sent it has no effect.
func (f *frame) setStatus(what string, v goja.Value) {
	status := f.statusArg(what, v)
	if !f.scope.headerWritten {
		f.vm.Must(f.refusal.checkStatus(status))
		f.scope.status = status
	}
}

// claimBeforeHeader claims the node's memory for the beginning of a body. Once the header has been sent, a refusal
// could only cut the response.
func (f *frame) claimBeforeHeader(data []byte) {
	if !f.scope.headerWritten {
		js.ClaimOutput(f.vm, len(data))
	}
}

// write sends data to the client, after the header if that has not been sent.
func (f *frame) write(data []byte) {
	s := f.scope
	s.writeHeader(f.defaultStatus())
	s.hasUnflushedWrites = true
	s.responseUnfinished = true
	if len(data) == 0 {
		return
	}

	var err error
	f.vm.RunBlocking(func() { err = f.writeToClient(data) }) // the wait does not count as CPU time
	if err == nil && s.r.Method != http.MethodHead {
		f.vm.RestartTimeLimits(false /* yielded */) // restarts the hook's timeout
	}

	// Ignore ErrBodyNotAllowed: if the status or method allows no body, data is discarded and the script continues.
	if err != nil && !errors.Is(err, http.ErrBodyNotAllowed) {
		f.vm.Throw(err)
	}
}

// redirectTo sends a redirect, as http.Redirect does. Relative targets are resolved against the path of the request.
func (f *frame) redirectTo(target string, status int) {
	s := f.scope
	if s.headerWritten {
		f.vm.ThrowType("response.redirect: the response has been sent")
	}

	h := s.w.Header()
	location := headers.EscapeLocation(resolveRedirectTarget(s.r.URL.EscapedPath(), target))
	h["Location"] = []string{location}

	// Unless the script has set a Content-Type, a GET gets a short HTML body, and a HEAD gets its type.
	_, hasContentType := h["Content-Type"]
	isGetOrHead := s.r.Method == http.MethodGet || s.r.Method == http.MethodHead
	if !hasContentType && isGetOrHead {
		h["Content-Type"] = []string{"text/html; charset=utf-8"}
	}

	s.status = status
	s.writeHeader(status)
	s.hasUnflushedWrites = true
	if !hasContentType && s.r.Method == http.MethodGet {
		f.write([]byte("<a href=\"" + html.EscapeString(location) + "\">" + http.StatusText(status) + "</a>.\n\n"))
		s.responseUnfinished = false
	}
}

// resolveRedirectTarget makes a relative redirect target absolute, and leaves all others as they are.
func resolveRedirectTarget(requestPath, target string) string {
	u, err := url.Parse(target)
	if err != nil {
		return target
	}

	if namesOrigin := u.Scheme != "" || u.Host != "" || strings.HasPrefix(target, "//"); namesOrigin {
		return target
	}

	requestPath = "/" + strings.TrimLeft(requestPath, "/") // two slashes would name another host
	if target == "" || target[0] == '?' || target[0] == '#' {
		return requestPath + target
	}

	queryAndFragment := ""
	if i := strings.IndexAny(target, "?#"); i >= 0 {
		target, queryAndFragment = target[:i], target[i:]
	}
	if target[0] != '/' {
		dir, _ := path.Split(requestPath)
		target = dir + target
	}

	return cleanKeepingSlash(target) + queryAndFragment
}

// cleanKeepingSlash is like [path.Clean], but keeps a trailing slash.
func cleanKeepingSlash(p string) string {
	cleaned := path.Clean(p)
	if strings.HasSuffix(p, "/") && !strings.HasSuffix(cleaned, "/") {
		return cleaned + "/"
	}
	return cleaned
}

var responseMethods = map[string]method{
	"status": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		f.setStatus("response.status", call.Argument(0))
		return f.response()
	}},
	"send": {
		Arity: 1,
		Call:  func(c *vmCache, call goja.FunctionCall) goja.Value { return sendBody(c, "response.send", call) },
	},
	"end": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		response := sendBody(c, "response.end", call)
		c.currentFrame().scope.responseUnfinished = false
		return response
	}},
	"json": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		data := f.stringify("response.json", call.Argument(0)) // throws before anything is written
		f.claimBeforeHeader(data)

		isWholeBody := !f.scope.headerWritten
		if isWholeBody {
			f.scope.w.Header()["Content-Type"] = []string{"application/json"}
		}
		f.write(data)
		f.scope.responseUnfinished = !isWholeBody
		return f.response()
	}},
	"location": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		f.scope.w.Header()["Location"] = []string{headers.EscapeLocation(headers.ToHeaderValue(c.vm, call.Argument(0)))}
		return f.response()
	}},
	"redirect": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		status := http.StatusTemporaryRedirect
		if s := f.scope.status; s >= 300 && s <= 399 {
			status = s
		}
		target := redirectArgs(f, "redirect", call, &status)
		f.redirectTo(target, status)
		return goja.Undefined()
	}},
	"redirectPermanent": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		status := http.StatusMovedPermanently
		// The nil keeps the script from choosing the status.
		f.redirectTo(redirectArgs(f, "redirectPermanent", call, nil), status)
		return goja.Undefined()
	}},
	"cookie":     {Arity: 3, Call: setCookie},
	"getCookie":  {Arity: 1, Call: getCookie},
	"getCookies": {Arity: 0, Call: getCookies},
}

// redirectArgs parses the arguments of a redirect call and returns the target URL. If the script passed a status code
// and status is not nil, the code is stored in *status.
func redirectArgs(f *frame, what string, call goja.FunctionCall, status *int) string {
	target := call.Argument(0)
	statusArg := call.Argument(1)
	if goja.IsNumber(target) && goja.IsString(statusArg) { // also accept redirect(status, url), as other frameworks do
		target, statusArg = statusArg, target
	}

	if goja.IsUndefined(target) || goja.IsNull(target) {
		f.vm.ThrowType("%s: expected a URL, got %s", what, native.TypeName(target))
	}
	if status != nil && !goja.IsUndefined(statusArg) {
		n := f.statusArg(what, statusArg)
		if n < 300 || n > 399 {
			f.vm.ThrowType("%s: %d is not a redirect: expected a status from 300 to 399", what, n)
		}
		*status = n
	}
	return target.String()
}

// sendBody implements response.send and response.end. Without an argument, it sends no body.
func sendBody(c *vmCache, what string, call goja.FunctionCall) goja.Value {
	f := c.currentFrame()
	var data []byte
	if v := call.Argument(0); len(call.Arguments) > 0 && !goja.IsUndefined(v) {
		var ok bool
		data, ok = f.vm.BytesOf(v)
		if !ok {
			f.vm.ThrowType(
				"%s: invalid type %s, expected a string, an ArrayBuffer or a typed array (response.json for other values)",
				what,
				native.TypeName(v),
			)
		}
	}

	f.claimBeforeHeader(data)
	f.write(data)
	return f.response()
}
