package moduletest

import (
	"context"
	"crypto/tls"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"

	"github.com/dop251/goja"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/state"
	"github.com/dgate-io/caddy-dgate/internal/js/host/test"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

//go:embed gateway.js
var gatewayScriptSource string

var gatewayScript = native.NewScript("gateway", gatewayScriptSource, nil) //nolint:gochecknoglobals // a constant

// gateway backs the object that gateway(…) returns to a test. The real gateway is opened on first use, so that loading
// a file just to list its tests opens nothing.
type gateway struct {
	log         *zap.Logger
	env         map[string]string
	scripts     *js.ScriptCache
	creatorCall uint64 // identifies the test that created the gateway; 0 if it was created outside a test
	fakes       *fakes
	upstreamNet *offline.Network // carries the gateway's requests to the fake upstreams
	clientNet   *offline.Network // carries the test's requests to the gateway
	initial     resourceArgs     // the resources given to gateway(…)

	connecting sync.Mutex // held during the handshake of a WebSocket

	mu    sync.Mutex
	inner *offline.Gateway
	err   error // set if the gateway failed to open or was closed
}

// newGateway implements the JavaScript function gateway(resources, options) of the "dgate/test" module. The option
// upstreams is an object of functions that act as fake upstreams, and env adds environment variables.
func (f *file) newGateway(vm *js.VM, call goja.FunctionCall) goja.Value {
	g := &gateway{log: f.log, env: map[string]string{}, scripts: f.scripts, creatorCall: vm.CallNumber()}
	maps.Copy(g.env, f.env)
	if vm.Scope() == nil { // the call is at the top level of the file, outside any test
		g.creatorCall = 0
	}

	upstreams := vm.Runtime().NewObject()
	if options, ok := call.Argument(1).(*goja.Object); ok {
		native.RefuseUnknownOptions(vm, "gateway", options, "upstreams", "env")
		if given, ok := options.Get("upstreams").(*goja.Object); ok {
			upstreams = given
		}
		if env, ok := options.Get("env").(*goja.Object); ok {
			native.ForEachEntry(vm, env, func(name, value goja.Value) { g.env[name.String()] = value.String() })
		}
	}

	g.initial = f.parseResourceArgs(vm, call.Argument(0), g.env)
	g.fakes = &fakes{vm: vm, inbox: inboxOf(vm), functionsByName: upstreams, services: map[string][]string{}}
	g.upstreamNet = offline.NewNetwork(g.fakes)
	g.clientNet = offline.NewNetwork(g)
	f.gateways = append(f.gateways, g)

	// The function make in gateway.js wraps the exports in the object that the test sees.
	return gatewayScript.Call(vm, "make", vm.NewLazyObject(f.gatewayExports(g, upstreams)))
}

// gatewayExports returns the values and functions through which gateway.js uses g. The number after a function's name
// is its JavaScript length, that is, its number of parameters.
func (f *file) gatewayExports(g *gateway, upstreams *goja.Object) []js.Export {
	// send is a fetch function whose requests all go to this gateway.
	send := fetch.New(fetch.Options{FakeNetwork: g.clientNet}).Global()
	// failure returns the first failure of a fake upstream since the last call, or undefined.
	failure := func(*js.VM, goja.FunctionCall) goja.Value { return g.fakes.takeFailure() }
	apply := func(vm *js.VM, call goja.FunctionCall) goja.Value {
		additional := f.parseResourceArgs(vm, call.Argument(0), g.env)
		return g.openAndRunAsync(vm, func(ctx context.Context, inner *offline.Gateway) error {
			return g.apply(ctx, inner, additional)
		})
	}

	return []js.Export{
		{Name: "upstreams", New: func(*js.VM) goja.Value { return upstreams }},
		native.Function("fake", 1, g.jsFake),
		test.PendingOperations(), // lets gateway.js report operations that the test has not awaited
		{Name: "state", New: g.jsState},
		{Name: "send", New: send.New},
		native.Function("failure", 0, failure),
		native.Function("open", 0, g.jsOpen),
		native.Function("runScheduled", 1, g.jsRunScheduled),
		native.Function("connect", 3, g.jsConnect),
		native.Function("apply", 1, apply),
	}
}

// jsFake implements fake(functions), which replaces the fake upstreams.
func (g *gateway) jsFake(vm *js.VM, call goja.FunctionCall) goja.Value {
	functions, ok := call.Argument(0).(*goja.Object)
	if !ok {
		vm.ThrowType("upstreams: expected an object with functions, got %s", native.TypeName(call.Argument(0)))
	}
	g.fakes.functionsByName = functions
	return goja.Undefined()
}

// jsState returns the "dgate/state" API for this gateway's store.
func (g *gateway) jsState(vm *js.VM) goja.Value {
	var noSecrets moduledata.Opener
	data := moduledata.New(g.writer, noSecrets)
	return vm.NewLazyObject(state.Module(data).Exports)
}

// jsOpen implements open(), which opens the gateway and passes calls of the fake upstreams to the current test.
func (g *gateway) jsOpen(vm *js.VM, _ goja.FunctionCall) goja.Value {
	inboxOf(vm).attachToCurrentTest()
	return g.openAndRunAsync(vm, func(context.Context, *offline.Gateway) error { return nil })
}

// jsRunScheduled implements runScheduled(module), which is like open and then runs a scheduled module.
func (g *gateway) jsRunScheduled(vm *js.VM, call goja.FunctionCall) goja.Value {
	inboxOf(vm).attachToCurrentTest()
	module := call.Argument(0).String()
	return g.openAndRunAsync(vm, func(ctx context.Context, inner *offline.Gateway) error {
		return inner.RunScheduled(ctx, resource.DefaultNamespace, module)
	})
}

// openAndRunAsync opens the gateway and calls work in the background. It returns a promise that resolves to undefined.
func (g *gateway) openAndRunAsync(vm *js.VM, work func(context.Context, *offline.Gateway) error) goja.Value {
	return js.Async(vm, func(ctx context.Context) (struct{}, error) {
		inner, err := g.open(ctx)
		if err == nil {
			err = work(ctx, inner)
		}
		return struct{}{}, err
	}, func(*js.VM, struct{}) goja.Value { return goja.Undefined() })
}

// open returns the underlying in-memory gateway. The first call creates it and applies the initial resources; if
// that fails, later calls return the same error.
func (g *gateway) open(ctx context.Context) (*offline.Gateway, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inner != nil || g.err != nil {
		return g.inner, g.err
	}

	// Later tests reuse g.inner or g.err, so ignore this test's cancellation.
	ctx = context.WithoutCancel(ctx)
	inner, err := offline.New(ctx, offline.Options{
		Network:    g.upstreamNet,
		Env:        g.env,
		Logger:     g.log,
		Scripts:    g.scripts,
		Directives: []string{"*"}, // only the server knows which directives it enables
		Isolated:   true,          // steps with those directives fail, because they would bypass Network
	})
	if err == nil {
		err = g.apply(ctx, inner, g.initial)
	}

	if err != nil {
		if inner != nil {
			err = errors.Join(err, inner.Close())
		}
		g.err = err
		return nil, err
	}

	g.inner = inner
	return inner, nil
}

// writer opens the gateway and returns a writer for its store. Tests use it through the gateway object's state
// property, which has the API of "dgate/state".
func (g *gateway) writer(ctx context.Context) (*change.Writer, error) {
	inner, err := g.open(ctx)
	if err != nil {
		return nil, fmt.Errorf("the gateway failed to start: %w", err)
	}
	return inner.Writer(), nil
}

// apply loads the resources that args describes and stores them in the in-memory gateway. Services lose their health
// checks and are registered with g.fakes, because all upstreams are fake.
func (g *gateway) apply(ctx context.Context, inner *offline.Gateway, args resourceArgs) error {
	resources, err := args.load()
	if err != nil {
		return err
	}
	if len(resources) == 0 {
		return nil
	}

	for _, res := range resources {
		if service, ok := res.Object.(*resource.Service); ok {
			if err := offline.RemoveHealthChecks(service); err != nil {
				return err
			}
		}
	}

	g.fakes.registerServices(resources)
	return inner.Apply(ctx, resources)
}

// ServeHTTP serves the test's requests.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	inner, err := g.open(r.Context())
	if err != nil {
		panic(http.ErrAbortHandler) // the test already got the error when it opened the gateway
	}

	// Caddy's server drops these headers by default, because many upstreams confuse X_User with X-User.
	maps.DeleteFunc(r.Header, func(name string, _ []string) bool { return strings.ContainsAny(name, "_.") })

	if offline.ConnOf(r).Secure {
		r.TLS = &tls.ConnectionState{Version: tls.VersionTLS13, HandshakeComplete: true, ServerName: r.Host}
		r = withClientCertificate(r)
	}
	inner.ServeHTTP(w, r)
}

func (g *gateway) resetLimits() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inner != nil {
		g.inner.ResetLimits()
	}
}

func (g *gateway) close() error {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.clientNet.End()
	g.upstreamNet.End()
	g.err = errors.New("the test that created this gateway has finished")

	if g.inner == nil {
		return nil
	}
	inner := g.inner
	g.inner = nil
	return inner.Close()
}
