package fetch

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Services is a function that looks up a DGate service by namespace and name, and returns the service's base URL and
// transport. It may block until the services are available. Its error message is shown to the script's author.
type Services func(ctx context.Context, namespace, name string) (base *url.URL, to http.RoundTripper, _ error)

// service is the destination of a request that a script sends with service(name).fetch.
type service struct {
	name      string
	base      *url.URL
	transport http.RoundTripper
}

type serviceKey struct{}

// RoutedScope is the scope of a hook, which can send its request to a service as the route would. Package hook
// implements it. In other scopes, a request goes to the service as the script has built it.
type RoutedScope interface {
	AsRouted(path string, to http.RoundTripper) (string, http.RoundTripper, error)
	// IsOwnService reports whether the hook's request is meant for the named service.
	IsOwnService(name string) bool
}

// Service returns the function service(name) of the "dgate" module. That function returns an object with the method
// fetch(path, options).
func (c *Client) Service() js.Export {
	return native.Function("service", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		if !goja.IsString(call.Argument(0)) {
			vm.ThrowType("service: expected the name of a service, a string, got %s", native.TypeName(call.Argument(0)))
		}
		name := call.Argument(0).String()

		obj := vm.Runtime().NewObject()
		// These calls cannot fail on a new plain object.
		_ = obj.DefineDataPropertySymbol(
			serviceNameSymbol, call.Argument(0), goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE,
		)
		_ = obj.Set("fetch", c.serviceFetch(vm, name))
		return obj
	})
}

// serviceFetchesKey is the [js.VM.CachedValue] key of a VM's functions service(name).fetch, by name.
type serviceFetchesKey struct{}

// serviceFetch returns the function service(name).fetch. The VM keeps it, because functions are costly to create.
func (c *Client) serviceFetch(vm *js.VM, name string) *goja.Object {
	newCache := func(*js.VM) any { return map[string]*goja.Object{} }
	cache := vm.CachedValue(serviceFetchesKey{}, newCache).(map[string]*goja.Object)
	if fetch := cache[name]; fetch != nil {
		return fetch
	}

	name = strings.Clone(name) // it may be a part of a large string
	funcName := "service(" + strconv.Quote(name) + ").fetch"
	fetch := vm.NewFunction("fetch", 2, func(call goja.FunctionCall) goja.Value {
		return c.send(vm, func() (*Request, *service) { return c.readServiceRequest(vm, funcName, name, call) })
	})

	// A script may take the name from its client, so the cache is bounded.
	const maxNames, maxNameLength = 32, 128
	if len(cache) < maxNames && len(name) <= maxNameLength {
		cache[name] = fetch
	}
	return fetch
}

// readServiceRequest parses the arguments of service(name).fetch, and throws if they are invalid. It returns the
// request, with its URL moved below the service's base URL, and the service. funcName begins the messages of errors.
func (c *Client) readServiceRequest(vm *js.VM, funcName, name string, call goja.FunctionCall) (*Request, *service) {
	input := call.Argument(0)
	namespace := native.RequireNamespace(vm, funcName)

	if c.Services == nil {
		vm.ThrowType("%s: services are not available here", funcName)
	}
	base, transport, err := c.Services(vm.Context(), namespace, name)
	if err != nil {
		vm.ThrowType("%s: %s", funcName, err)
	}

	vmClasses := classesOf(vm)
	if _, isRequest := native.GoData[*Request](input); !isRequest && !isIncomingRequest(vm, input) {
		if !goja.IsString(input) || !strings.HasPrefix(input.String(), "/") {
			vm.ThrowType("%s: expected a path such as \"/orders/7\", or a Request", funcName)
		}
		input = vm.Runtime().ToValue(base.Scheme + "://" + base.Host + input.String())
	}
	req := vmClasses.readRequest(funcName, input, call.Argument(1))

	target := *req.url
	target.Scheme = base.Scheme
	target.Host = base.Host
	path := target.EscapedPath()
	// ctx.request() is sent as the route itself would send it, which may change its path and transport.
	if scope, ok := vm.Scope().(RoutedScope); ok && isIncomingRequest(vm, input) {
		path, transport, err = scope.AsRouted(path, transport)
		if err != nil {
			vm.ThrowType("%s: %s", funcName, err)
		}
	}
	urlpath.SetEscaped(&target, base.EscapedPath()+path)
	req.url = &target
	// The URL now leads to the service, so forget that it was derived from the incoming request's.
	req.origin = nil
	req.trace = nil

	c.setForwarded(vm, req) // the X-Forwarded-* headers
	req.addLoopHopOrThrow(vm, funcName)
	return req, &service{name: name, base: base, transport: transport}
}

// maxLoops is the maximum number of times that a chain of requests may pass through a gateway.
const maxLoops = 10

// loopHeader is the loop detection header of RFC 8586.
const loopHeader = "Cdn-Loop"

// LoopScope is the scope of a hook, which knows the CDN-Loop header of its request. Package hook implements it. In
// other scopes, the count of hops starts at zero.
type LoopScope interface {
	Loops() []string
}

// addLoopHopOrThrow sets r's CDN-Loop header to the incoming request's value plus one hop. It throws if there are
// already maxLoops hops. A loop can occur because a service may point back to the calling route.
func (r *Request) addLoopHopOrThrow(vm *js.VM, funcName string) {
	var hops []string
	if scope, ok := vm.Scope().(LoopScope); ok {
		hops = scope.Loops()
	}
	if !addLoopHop(r.header, hops) {
		vm.ThrowType("%s: request loop detected after %d hops", funcName, maxLoops)
	}
}

// addLoopHop sets the CDN-Loop header to hops plus one hop, and reports whether that is within maxLoops.
func addLoopHop(h http.Header, hops []string) bool {
	h[loopHeader] = append(slices.Clone(hops), "dgate")
	return strings.Count(strings.Join(hops, ","), "dgate") < maxLoops
}

// contains reports whether u is at or below the service's base URL. A redirect can lead to a URL outside the service,
// which must not be requested through the service's transport.
func (s *service) contains(u *url.URL) bool {
	return sameOrigin(s.base, u) &&
		(u.EscapedPath() == s.base.EscapedPath() || strings.HasPrefix(u.EscapedPath(), s.base.EscapedPath()+"/"))
}

// redactURL removes misleading or sensitive parts of the URL from a request error. For a service request, it removes
// the whole URL, which names the first upstream even if a different upstream failed. For other requests, it removes the
// query, which often contains a secret.
func redactURL(r *http.Request, err error) error {
	urlErr, ok := errors.AsType[*url.Error](err)
	switch {
	case !ok:
		return err
	case r.Context().Value(serviceKey{}) != nil:
		return urlErr.Err
	}
	shown, _, _ := strings.Cut(urlErr.URL, "?") // net/http has already redacted the password
	return &url.Error{Op: urlErr.Op, URL: shown, Err: urlErr.Err}
}
