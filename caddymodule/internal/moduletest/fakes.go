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
	"sync/atomic"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// fakes serves a gateway's outgoing requests with functions that the test provides.
type fakes struct {
	vm              *js.VM
	inbox           *inbox        // runs functions on vm, which other goroutines must not access
	functionsByName *goja.Object  // the test's fake functions, by service name or host
	failures        []fakeFailure // accessed only on the VM's event loop

	acceptSocket atomic.Pointer[http.HandlerFunc] // set while gateway.connect waits for its handshake

	mu       sync.Mutex
	services map[string][]string // service names, by upstream address
}

// fakeFailure records why a fake upstream did not respond.
type fakeFailure struct {
	error        goja.Value
	thrownByTest bool   // true if the test's own function threw the error
	text         string // error as a string
}

// takeFailure returns the first failure as a JavaScript value, or undefined if there is none, and clears the list.
func (f *fakes) takeFailure() goja.Value {
	if len(f.failures) == 0 {
		return goja.Undefined()
	}
	first := f.failures[0]
	f.failures = nil

	obj := f.vm.Runtime().NewObject()
	native.Set(f.vm, obj, "error", first.error)
	native.Set(f.vm, obj, "own", f.vm.Runtime().ToValue(first.thrownByTest))
	return obj
}

// takeLateFailure returns the first failure left in f.failures at the end of a test, and clears the list. Such a
// failure happened after the response, for example in ctx.waitUntil, so the test's request could not report it.
func (f *fakes) takeLateFailure() error {
	if len(f.failures) == 0 {
		return nil
	}
	first := f.failures[0]
	f.failures = nil
	return &js.Error{Kind: js.Reject, Message: "after the response: " + first.text}
}

// registerServices records the upstream addresses of the services in all, so that a request to an address can be passed
// to the fake that is registered under the service's name.
func (f *fakes) registerServices(all manifest.Resources) {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, res := range all {
		service, ok := res.Object.(*resource.Service)
		if !ok {
			continue
		}
		for _, text := range service.URLs {
			u, err := url.Parse(text)
			if err != nil {
				continue
			}
			address := cmp.Or(resource.SocketPathOf(text), addressOf(u))
			if !slices.Contains(f.services[address], service.Name) {
				f.services[address] = append(f.services[address], service.Name)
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

// fakeNamesFor returns the keys under which a test may have registered the fake upstream for address. In order of
// precedence, they are the names of the services that use the address (the given service first), the address itself,
// and its host.
func (f *fakes) fakeNamesFor(address, service string) []string {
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

// fakeResponse is the result of a fake upstream function.
type fakeResponse struct {
	*fetch.Answer
	body io.Reader
	err  error
}

// ServeHTTP implements [http.Handler].
func (f *fakes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if accept := f.takeSocketHandler(r); accept != nil {
		accept.ServeHTTP(w, r)
		return
	}

	res, err := f.awaitResponse(r)
	if err != nil {
		panic(http.ErrAbortHandler) // abort the connection
	}

	maps.Copy(w.Header(), res.Header)
	w.WriteHeader(res.Status)
	if res.body == nil {
		return
	}
	if _, err := io.Copy(hook.FlushingWriter{ResponseWriter: w}, res.body); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// awaitResponse runs the test's fake upstream function for r on the VM's event loop, and waits for its response.
func (f *fakes) awaitResponse(r *http.Request) (fakeResponse, error) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return fakeResponse{}, err
	}

	result := make(chan fakeResponse, 1)
	testCtx := f.inbox.post(func() { f.callFake(r, content, func(res fakeResponse) { result <- res }) })
	select {
	case res := <-result:
		return res, res.err
	case <-r.Context().Done():
		return fakeResponse{}, context.Cause(r.Context())
	case <-testCtx.Done():
		return fakeResponse{}, errors.New("the test is over")
	}
}

// callFake invokes the test's fake for a request, and passes its response or failure to done. It runs on the VM's event
// loop. The header X-Dgate-Service, if the gateway has set it, decides between services that share an address.
func (f *fakes) callFake(r *http.Request, requestBody []byte, done func(fakeResponse)) {
	vm := f.vm
	conn := offline.ConnOf(r) // the in-memory connection, which knows the address that the gateway has dialed
	u := &url.URL{Scheme: "http", Host: r.Host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
	if conn.Secure {
		u.Scheme = "https"
	}

	fail := func(failure fakeFailure) {
		failure.text = failure.error.String()
		f.failures = append(f.failures, failure)
		done(fakeResponse{err: errors.New("the fake upstream failed")})
	}

	fake := f.findFake(conn.Address, r.Header.Get("X-Dgate-Service"))
	if fake == nil {
		fail(fakeFailure{error: vm.Error(f.missingFakeError(conn.Address, u))})
		return
	}

	request := fetch.NewRequest(vm, fakeRequestInit(r, u, requestBody))
	answered := vm.NewFunction("answered", 1, func(call goja.FunctionCall) goja.Value {
		return f.deliverResult(r.Context(), u, call.Argument(0), done)
	})
	failed := vm.NewFunction("failed", 1, func(call goja.FunctionCall) goja.Value {
		fail(fakeFailure{error: call.Argument(0), thrownByTest: true})
		return goja.Undefined()
	})
	// "call" in gateway.js runs the fake, and passes its result to answered or its exception to failed.
	gatewayScript.Call(vm, "call", fake, request, answered, failed)
}

// fakeRequestInit describes the JavaScript Request that a fake receives for r.
func fakeRequestInit(r *http.Request, u *url.URL, body []byte) fetch.RequestInit {
	init := fetch.RequestInit{Method: r.Method, URL: u, Header: r.Header, Host: r.Host}
	init.ClientIP = r.Header.Get("Cf-Connecting-Ip") // the fake sees the client address that the gateway has sent
	if len(body) > 0 {
		init.Body = bytes.NewReader(body)
		init.Size = int64(len(body))
	}
	return init
}

// deliverResult passes what the fake for u has returned to done, or throws if that is not a usable Response. For a
// streamed body, it returns a promise that settles when the whole body has been passed on, and otherwise undefined.
func (f *fakes) deliverResult(ctx context.Context, u *url.URL, result goja.Value, done func(fakeResponse)) goja.Value {
	answer, err := fetch.AnswerOf(ctx, result)
	switch {
	case errors.Is(err, fetch.ErrNetwork): // the fake simulates a network error
		done(fakeResponse{err: err})
	case err != nil:
		f.vm.Throw(err)
	case answer == nil:
		f.vm.ThrowType("the fake for %s must return a Response, got %s", u, native.TypeName(result))
	case answer.IsStreamedByScript():
		body := newPipe()
		// Copy the status and headers, because [fetch.Answer.Pump] may modify those of answer.
		head := &fetch.Answer{Status: answer.Status, Header: answer.Header.Clone()}
		done(fakeResponse{Answer: head, body: body})
		return body.fill(f.vm, answer)
	case answer.Body == nil:
		done(fakeResponse{Answer: answer})
	default:
		done(fakeResponse{Answer: answer, body: answer.Body})
	}
	return goja.Undefined()
}

// findFake returns the fake for an address, or nil.
func (f *fakes) findFake(address, service string) goja.Value {
	for _, name := range f.fakeNamesFor(address, service) {
		if v := f.functionsByName.Get(name); !native.IsNullish(v) {
			return v
		}
	}
	return nil
}

// missingFakeError returns the error for a request to an address that has no fake. The message explains how to add it.
func (f *fakes) missingFakeError(address string, u *url.URL) error {
	name := f.fakeNamesFor(address, "")[0]
	if name == address {
		name = u.Hostname()
	}
	return fmt.Errorf(
		"%s was requested, but tests have no network access: fake it with gateway(…, { upstreams: { %q: (request) => new Response(\"…\") } })",
		u,
		name,
	)
}
