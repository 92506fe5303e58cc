package moduletest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/caddymodule/offline"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// fakes serves a gateway's outgoing requests with functions that the test provides.
type fakes struct {
	vm     *js.VM
	inbox  *inbox       // runs functions on vm, which other goroutines must not access
	byName *goja.Object // the test's fake functions, by service name or host
	failed []failure    // accessed only on the VM's event loop

	mu       sync.Mutex
	services map[string][]string // service names, by upstream address
}

// failure records why a fake upstream did not respond.
type failure struct {
	error goja.Value
	own   bool // true if the test's own function threw the error
	text  string
}

// failure returns the first failure as a JavaScript value, or undefined if there is none, and clears the list.
func (f *fakes) failure() goja.Value {
	if len(f.failed) == 0 {
		return goja.Undefined()
	}
	first := f.failed[0]
	f.failed = nil
	obj := f.vm.Runtime().NewObject()
	native.Set(f.vm, obj, "error", first.error)
	native.Set(f.vm, obj, "own", f.vm.Runtime().ToValue(first.own))
	return obj
}

// late returns the first failure left in f.failed at the end of a test, and clears the list. Such a failure happened
// after the response, for example in ctx.waitUntil, so the test's request could not report it.
func (f *fakes) late() error {
	if len(f.failed) == 0 {
		return nil
	}
	first := f.failed[0]
	f.failed = nil
	return &js.Error{Kind: js.Reject, Message: "after the response: " + first.text}
}

// know records the upstream addresses of the services in all, so that a request to an address can be passed to the fake
// that is registered under the service's name.
func (f *fakes) know(all manifest.Resources) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, res := range all {
		service, ok := res.Object.(*resource.Service)
		if !ok {
			continue
		}
		for _, text := range service.URLs {
			if u, err := url.Parse(text); err == nil {
				address := cmp.Or(resource.SocketOf(text), addressOf(u))
				if !slices.Contains(f.services[address], service.Name) {
					f.services[address] = append(f.services[address], service.Name)
				}
			}
		}
	}
}

// addressOf returns the host:port that is dialed for u.
func addressOf(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = "80"
		if u.Scheme == "https" || u.Scheme == "wss" {
			port = "443"
		}
	}
	return net.JoinHostPort(u.Hostname(), port)
}

// names returns the keys under which a test may have registered the fake upstream for address. In order of
// precedence, they are the names of the services that use the address (the given service first), the address itself,
// and its host.
func (f *fakes) names(address, service string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	names := slices.Clone(f.services[address])
	if i := slices.Index(names, service); i > 0 {
		names[0], names[i] = names[i], names[0]
	}
	host, _, _ := strings.Cut(address, ":")
	if h, _, err := net.SplitHostPort(address); err == nil {
		host = h
	}
	return append(names, address, host)
}

// answered is the result of a fake upstream function.
type answered struct {
	*fetch.Answer
	body io.Reader
	err  error
}

// ServeHTTP implements [http.Handler].
func (f *fakes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a, err := f.ask(r)
	if err != nil {
		panic(http.ErrAbortHandler) // abort the connection
	}
	maps.Copy(w.Header(), a.Header)
	w.WriteHeader(a.Status)
	if a.body == nil {
		return
	}
	if _, err := io.Copy(hook.Flushing{ResponseWriter: w}, a.body); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// ask runs the test's fake upstream function for r on the VM's event loop, and waits for its response.
func (f *fakes) ask(r *http.Request) (answered, error) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return answered{}, err
	}
	result := make(chan answered, 1)
	test := f.inbox.post(func() { f.call(r, content, func(a answered) { result <- a }) })
	select {
	case a := <-result:
		return a, a.err
	case <-r.Context().Done():
		return answered{}, context.Cause(r.Context())
	case <-test.Done():
		return answered{}, errors.New("the test is over")
	}
}

// call invokes the test's fake for a request. It runs on the VM's event loop.
func (f *fakes) call(r *http.Request, content []byte, done func(answered)) {
	vm, c := f.vm, offline.ConnOf(r)
	u := &url.URL{Scheme: "http", Host: r.Host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
	if c.Secure {
		u.Scheme = "https"
	}
	fail := func(v goja.Value, own bool) {
		f.failed = append(f.failed, failure{v, own, v.String()})
		done(answered{err: errors.New("the fake upstream failed")})
	}
	fake := f.find(c.Address, r.Header.Get("X-Dgate-Service"))
	if fake == nil {
		fail(vm.Error(f.unknown(c.Address, u)), false)
		return
	}
	init := fetch.RequestInit{Method: r.Method, URL: u, Header: r.Header, Host: r.Host}
	init.Client = r.Header.Get("Cf-Connecting-Ip") // a fake sees what was sent
	if len(content) > 0 {
		init.Body = bytes.NewReader(content)
		init.Size = int64(len(content))
	}
	script.Call(vm, "call", fake, fetch.NewRequest(vm, init),
		vm.Func("answered", 1, func(call goja.FunctionCall) goja.Value {
			a, err := fetch.AnswerOf(r.Context(), call.Argument(0))
			switch {
			case errors.Is(err, fetch.ErrNetwork):
				done(answered{err: err})
			case err != nil:
				vm.Throw(err)
			case a == nil:
				vm.ThrowType("the fake for %s must return a Response, got %s", u, native.TypeName(call.Argument(0)))
			case a.Scripted():
				body := newPipe()
				// Copy the status and headers, because Pump may modify the original.
				head := &fetch.Answer{Status: a.Status, Header: a.Header.Clone()}
				done(answered{Answer: head, body: body})
				return body.fill(vm, a)
			case a.Body == nil:
				done(answered{Answer: a})
			default:
				done(answered{Answer: a, body: a.Body})
			}
			return goja.Undefined()
		}),
		vm.Func("failed", 1, func(call goja.FunctionCall) goja.Value {
			fail(call.Argument(0), true)
			return goja.Undefined()
		}),
	)
}

// find returns the fake for an address, or nil.
func (f *fakes) find(address, service string) goja.Value {
	for _, name := range f.names(address, service) {
		if v := f.byName.Get(name); !native.Missing(v) {
			return v
		}
	}
	return nil
}

// unknown returns the error for a request to an address that has no fake. The message explains how to add the fake.
func (f *fakes) unknown(address string, u *url.URL) error {
	name := f.names(address, "")[0]
	if name == address {
		name = u.Hostname()
	}
	return fmt.Errorf(
		"%s was requested, but tests have no network access: fake it with gateway(…, { upstreams: { %q: (request) => new Response(\"…\") } })",
		u,
		name,
	)
}
