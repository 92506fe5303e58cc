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
	} else if r.Body != nil && r.Body != http.NoBody {
		f.scope.upload = newUpload(r)
		f.scope.upload.allArrived.Store(r.ContentLength == 0) // over HTTP/2, even an empty body is not http.NoBody

		body := io.Reader(f.scope.upload)
		// The script gets a compressed body decoded, so the headers that describe the compressed form are removed.
		if codings, err := fetch.ParseContentCodings(r.Header["Content-Encoding"]); err == nil && len(codings) > 0 {
			body = fetch.Decode(body, codings...)
			init.Size = -1 // unknown
			init.Header = r.Header.Clone()
			deleteEncodingHeaders(init.Header)
			delete(init.Header, "Content-Length")
		}
		init.Body = clientBody{body}
		init.TooLargeError = bodyTooLargeError("request", f.scope.info.MaxBody)
	}
	return fetch.NewRequest(f.vm, init)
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

	secrets := c.vm.CachedValue(secretsKey{}, func(vm *js.VM) any { return secret.Prototype(vm, c.hookTakesEnv) }).(*goja.Object)
	// SetPrototype fails if the script has frozen process.env. A copy is used then.
	if env.Prototype() != secrets && env.SetPrototype(secrets) != nil {
		frozen := env
		env = c.rt.CreateObject(secrets)
		for _, name := range frozen.Keys() {
			const writable, configurable, enumerable = goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_TRUE
			// This cannot fail on a new object.
			_ = env.DefineDataProperty(name, frozen.Get(name), writable, configurable, enumerable)
		}
	}
	return env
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
