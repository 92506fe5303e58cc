package hook

import (
	"io"
	"net/http"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/secret"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// runWorker runs a Workers-style fetch(request, env, ctx) method of the default export, in place of requestHandler.
func (s *Scope) runWorker(vm *js.VM) error {
	f := s.frameOn(vm)
	f.hook = RequestHandler
	s.hasUnflushedWrites = false
	run := vm.StartWith(f.beginHook(true /* detachable */), RequestHandler, f, func() []goja.Value {
		return []goja.Value{f.webRequest(), f.cache.environment(), f.ctxObject()}
	})
	err := f.finishHook(run, (*frame).handleWorkerResult)
	f.background.hookEnded()
	return err
}

// webRequest builds the Request object for a Workers-style fetch method, including any changes by earlier hooks.
func (f *frame) webRequest() *goja.Object {
	r := f.scope.r
	f.markHostAsRead()
	init := fetch.RequestInit{
		Method:       httpmsg.Method(r),
		URL:          absoluteURL(r),
		Header:       r.Header,
		Host:         r.Host,
		Size:         r.ContentLength,
		Origin:       f.origin,      // decides where a fetch of this request goes
		HostTrace:    f.hostTrace(), // marks URLs that are made from the client's host
		ClientIP:     f.scope.info.RemoteAddr,
		OnDisconnect: f.background.onDisconnect,
	}

	if httpmsg.IsWebSocketConnect(r) { // a WebSocket over HTTP/2 or HTTP/3
		init.Header = handshakeHeader(r.Header)
	} else if httpmsg.HasBody(r) {
		f.attachClientBody(&init, r)
	}
	return fetch.NewRequest(f.vm, init)
}

// attachClientBody makes the body of r that of init, and the scope's upload.
func (f *frame) attachClientBody(init *fetch.RequestInit, r *http.Request) {
	f.scope.upload = newUpload(r)

	body := io.Reader(f.scope.upload)
	// The script gets a compressed body decoded, so the headers that describe the compressed form are removed.
	if codings, err := fetch.ParseContentCodings(r.Header["Content-Encoding"]); err == nil && len(codings) > 0 {
		body = fetch.Decode(body, f.vm.Bodies(), codings...)
		init.Size = -1 // unknown
		init.Header = r.Header.Clone()
		deleteEncodingHeaders(init.Header)
		delete(init.Header, "Content-Length")
	}

	init.Body = clientBody{body, js.WaitsOf(f.vm)}
	init.TooLargeError = bodyTooLargeError("request", f.scope.info.MaxBody)
}

// handleWorkerResult handles v, the return value of a Workers-style fetch handler. It must be a Response, but may be
// missing if the script has already responded through ctx.
func (f *frame) handleWorkerResult(v goja.Value) error {
	if native.IsNullish(v) && (f.scope.headerWritten || f.scope.status != 0) {
		return nil
	}

	hadResponded := f.scope.headerWritten
	if err := f.respondIfResponse(v); err != nil {
		return err
	}
	// v was not a Response if it has neither sent a header nor begun a stream.
	if f.scope.headerWritten == hadResponded && f.streaming == nil {
		return &js.TypeError{Message: "fetch returned " + native.TypeName(v) + ", expected a Response"}
	}
	return nil
}

// environment returns the env argument of a hook. This is process.env, with a prototype that exposes the namespace's
// secrets.
func (c *vmCache) environment() goja.Value {
	var env *goja.Object
	if process, ok := c.rt.GlobalObject().Get("process").(*goja.Object); ok {
		env, _ = process.Get("env").(*goja.Object)
	}
	if env == nil {
		env = c.rt.NewObject()
	}

	newSecrets := func(vm *js.VM) any { return secret.Prototype(vm, c.hookTakesEnv) }
	secrets := c.vm.CachedValue(secretsKey{}, newSecrets).(*goja.Object)
	if env.Prototype() == secrets {
		return env
	}
	if err := env.SetPrototype(secrets); err != nil { // the script has frozen process.env
		return c.readOnlyCopy(env, secrets)
	}
	return env
}

// readOnlyCopy returns a new object with the given prototype, and read-only copies of the properties of obj.
func (c *vmCache) readOnlyCopy(obj, prototype *goja.Object) *goja.Object {
	const writable, configurable, enumerable = goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_TRUE
	clone := c.rt.CreateObject(prototype)
	for _, name := range obj.Keys() {
		// This cannot fail on a new object.
		_ = clone.DefineDataProperty(name, obj.Get(name), writable, configurable, enumerable)
	}
	return clone
}

type secretsKey struct{}

// hookTakesEnv reports whether the running hook takes an env argument. Other hooks must not see secrets in process.env,
// even if an earlier hook on this VM did.
func (c *vmCache) hookTakesEnv() bool {
	f, ok := c.vm.Scope().(*frame)
	if s, isShared := c.vm.Scope().(sharedScope); isShared {
		f = s.f
		ok = true
	}

	if !ok || f.Namespace() == "" {
		return false
	}
	isWorkersFetch := f.hook == RequestHandler && c.vm.IsMemberHook(RequestHandler) // a method of the default export
	return f.hook == Scheduled || isWorkersFetch
}
