package fetch

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// Services finds a service of a namespace: what its URLs begin with, and what sends requests to it. The error
// is for whoever has written the script. It may wait for what has the services.
type Services func(ctx context.Context, namespace, name string) (base *url.URL, to http.RoundTripper, _ error)

// service is where a request goes that is sent to a service.
type service struct {
	base *url.URL
	to   http.RoundTripper
}

type serviceKey struct{}

// Service is the function service(name) of "dgate", which returns an object with fetch(path, options).
func (c *Client) Service() js.Export {
	return native.Function("service", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		if !goja.IsString(call.Argument(0)) {
			vm.ThrowType("service: expected the name of a service, a string, got %s", native.TypeName(call.Argument(0)))
		}
		name, obj := call.Argument(0).String(), vm.Runtime().NewObject()
		_ = obj.Set("fetch", vm.Func("fetch", 2, func(call goja.FunctionCall) goja.Value { // a new plain object takes everything
			return c.send(vm, func() (*Request, *service) { return c.toService(vm, name, call) })
		}))
		return obj
	})
}

// toService reads the arguments of service(name).fetch. It throws.
func (c *Client) toService(vm *js.VM, name string, call goja.FunctionCall) (*Request, *service) {
	what, input := fmt.Sprintf("service(%q).fetch", name), call.Argument(0)
	namespace := native.Namespace(vm, what)
	if c.Services == nil {
		vm.ThrowType("%s: services are not available here", what)
	}
	base, to, err := c.Services(vm.Context(), namespace, name)
	if err != nil {
		vm.ThrowType("%s: %s", what, err)
	}
	web := classesOf(vm)
	if _, whole := native.Data[*Request](input); !whole {
		if !goja.IsString(input) || !strings.HasPrefix(input.String(), "/") {
			vm.ThrowType("%s: expected a path such as \"/orders/7\", or a Request", what)
		}
		input = vm.Runtime().ToValue(base.Scheme + "://" + base.Host + input.String())
	}
	req := web.readRequest(what, input, call.Argument(1))
	at := *req.url
	at.Scheme, at.Host = base.Scheme, base.Host
	urlpath.Set(&at, base.EscapedPath()+at.EscapedPath())
	req.url = &at
	req.countLoop(vm, what)
	return req, &service{base, to}
}

// maxLoops is how often a request may come through a gateway and cause another one there.
const maxLoops = 10

// loopHeader is that of RFC 8586.
const loopHeader = "Cdn-Loop"

// countLoop has the request tell how often the one that is served has been here: a service may lead back to the
// route whose script calls it.
func (r *Request) countLoop(vm *js.VM, what string) {
	var before []string
	if of, ok := vm.Scope().(interface{ Loops() []string }); ok {
		before = of.Loops()
	}
	if strings.Count(strings.Join(before, ","), "dgate") >= maxLoops {
		vm.ThrowType("%s: request loop detected after %d hops", what, maxLoops)
	}
	r.header[loopHeader] = append(slices.Clone(before), "dgate")
}

// has tells whether a URL is one of the service: redirects may lead elsewhere.
func (s *service) has(u *url.URL) bool {
	return sameOrigin(s.base, u) && (u.EscapedPath() == s.base.EscapedPath() || strings.HasPrefix(u.EscapedPath(), s.base.EscapedPath()+"/"))
}

// unplaced is an error of a request, without the URL if that is one of a service: it names the first upstream,
// and perhaps another one has failed. Other URLs lose their query, which often holds a secret.
func unplaced(r *http.Request, err error) error {
	at, ok := errors.AsType[*url.Error](err)
	switch {
	case !ok:
		return err
	case r.Context().Value(serviceKey{}) != nil:
		return at.Err
	}
	shown, _, _ := strings.Cut(at.URL, "?") // package http has hidden the password
	return &url.Error{Op: at.Op, URL: shown, Err: at.Err}
}
