// Package offline provides an in-memory gateway with the real store, script engine, policies and proxy, but no
// server. It can reach only the network that it is given.
package offline

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
)

// Options configures a gateway's environment.
type Options struct {
	// Network handles all outgoing connections. Default: no network access.
	Network fetch.Network
	// Namespace is the namespace for all requests. By default, each request's host selects the namespace.
	Namespace string
	// Env are the variables that scripts and resource files can read.
	Env map[string]string
	// Logger receives the output and errors of modules. Default: they are discarded.
	Logger *zap.Logger
	// Settings lets the gateway use the script limits, allowed domains and allowed environment variables of a real
	// configuration. The cluster, network, proxy, policies and loggers in Settings are ignored.
	Settings node.Settings
	// Directives lists the Caddy directives that "caddy" steps may use in addition to the defaults.
	Directives handlers.Directives
	// Isolated makes a step with one of those Directives fail its requests, because they would bypass Network.
	Isolated bool
	// Scripts lets several gateways share the compiled code of their modules. Default: the gateway compiles its own.
	Scripts *js.ScriptCache
}

// Gateway is an in-memory gateway with its own store. The caller must call Close.
type Gateway struct {
	node     *node.Node
	proxy    *handlers.Proxy
	policies *handlers.Policies
	handler  *handlers.Gateway
	server   caddyhttp.Server
	log      *zap.Logger
	cancel   context.CancelFunc
}

// emptyConfig returns an empty Caddy configuration, for commands that run without one. Provisioning it replaces the
// process's default logger and certificate storage, so a running server must use [Within] instead.
var emptyConfig = sync.OnceValues(func() (caddy.Context, error) {
	silent := &caddy.CustomLog{Level: "PANIC"}
	return caddy.ProvisionContext(&caddy.Config{
		Logging: &caddy.Logging{Logs: map[string]*caddy.CustomLog{caddy.DefaultLoggerName: silent}},
	})
})

type configKey struct{}

// Within returns a context that makes [New] load Caddy modules in config instead of provisioning an empty
// configuration. The gateway may outlive config.
func Within(ctx context.Context, config caddy.Context) context.Context {
	config.Context = context.WithoutCancel(config.Context)
	return context.WithValue(ctx, configKey{}, config)
}

// New returns a gateway without resources.
func New(ctx context.Context, o Options) (_ *Gateway, err error) {
	base, ok := ctx.Value(configKey{}).(caddy.Context)
	if !ok {
		if base, err = emptyConfig(); err != nil {
			return nil, err
		}
	}

	caddyCtx, cancel := caddy.NewContext(base)
	g := &Gateway{node: node.New(node.Key{Memory: true}), log: cmp.Or(o.Logger, zap.NewNop()), cancel: cancel}
	if err := g.start(ctx, caddyCtx, o); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// start provisions the policies and the proxy in caddyCtx, and starts the node.
func (g *Gateway) start(ctx context.Context, caddyCtx caddy.Context, opts Options) (err error) {
	settings := nodeSettings(opts)
	if opts.Scripts != nil {
		g.node.Gateway.Scripts.Engine.UseScriptCache(opts.Scripts)
	}

	g.node.Fetch.Configure(fetch.Options{FakeNetwork: settings.Network}) // must happen before any transport is created
	secrets, consumers := g.node.Data, g.node.Data
	g.policies = handlers.NewPolicies(caddyCtx, g.node.Fetch, secrets, consumers)
	g.policies.Limiter = g.node.Limiter
	idempotencyKeys, _ := g.node.PolicyValues.Load(outcomes.ValueKey{})
	g.policies.Values.Store(outcomes.ValueKey{}, idempotencyKeys)
	g.policies.Directives = opts.Directives
	g.policies.Isolated = opts.Isolated
	if g.proxy, err = handlers.NewProxy(caddyCtx, g.node.Fetch); err != nil {
		return err
	}

	settings.Gateway.Logger = g.log
	settings.Gateway.Proxies = g.proxy
	settings.Gateway.ScriptForwarder = g.proxy.Scripted() // forwards the requests of scripts and mirrors
	settings.Gateway.Policies = g.policies
	if err := g.node.Use(&settings); err != nil { // applies the settings
		return err
	}

	g.handler = handlers.NewGateway(app{g}, g.log)
	g.handler.Namespace = opts.Namespace
	return g.node.Start(ctx)
}

// nodeSettings returns the settings of an offline gateway's node, except for the gateway's logger, proxies and
// policies.
func nodeSettings(opts Options) node.Settings {
	settings := node.Settings{
		Logger:  zap.NewNop(),
		Network: cmp.Or[fetch.Network](opts.Network, noNetwork{}),
		Fetch:   opts.Settings.Fetch, // the addresses that scripts may reach
		KEKs:    opts.Settings.KEKs,  // the key-encryption keys for secrets
		Gateway: opts.Settings.Gateway,
	}
	settings.ManualSchedules = true // scheduled modules run only through RunScheduled
	settings.Gateway.Precompile = false
	settings.Gateway.DiscoverUpstreams = false // names resolve on the in-memory network

	if opts.Env != nil {
		settings.Gateway.Env = slices.Collect(maps.Keys(opts.Env))
		settings.LookupEnv = func(name string) (string, bool) {
			value, ok := opts.Env[name]
			return value, ok
		}
	}
	return settings
}

// ResetLimits clears the counters of all rate limits.
func (g *Gateway) ResetLimits() { g.node.Limiter.Forget() }

// Apply creates or replaces resources. Errors include the position in the resource file.
func (g *Gateway) Apply(ctx context.Context, resources manifest.Resources) error {
	changes := make([]change.Change, len(resources))
	for i, res := range resources {
		changes[i].Object = res.Object
	}

	// Resource files can require their namespaces to have the safe defaults. Add the changes that turn those on.
	changes, _, err := change.WithRequiredNamespaces(g.node.Store.DB(), resources.RequiredNamespaces(), changes)
	if err != nil {
		return err
	}
	if _, err := g.node.Writer().Apply(ctx, changes...); err != nil {
		return resources.AddPlacesTo(err)
	}
	return nil
}

// Writer returns a writer for changing the stored resources.
func (g *Gateway) Writer() *change.Writer { return g.node.Writer() }

// Explain reports how a request would be routed.
func (g *Gateway) Explain(ctx context.Context, request explain.Request) (*explain.Answer, error) {
	return handlers.Explain(ctx, app{g}, request)
}

// Tail returns the live feed of the gateway's requests and its modules' console output.
func (g *Gateway) Tail() *tail.Hub { return g.node.Gateway.Tail }

// RunScheduled runs the function `scheduled` of a module.
func (g *Gateway) RunScheduled(ctx context.Context, namespace, module string) error {
	_, err := g.node.Gateway.RunScheduled(ctx, resource.MustKind("module").KeyOf(namespace, module), clock.Now())
	return err
}

// ServeHTTP serves r like a Caddy site with the `dgate` directive. The client IP is taken from the first entry of
// X-Forwarded-For, and defaults to 127.0.0.1.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	firstForwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-For"), ",")
	client, err := netip.ParseAddr(strings.TrimSpace(firstForwarded))
	if err != nil {
		client = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}

	r.Header.Del("X-Forwarded-For")
	r.RemoteAddr = netip.AddrPortFrom(client, 50000).String() // the port is arbitrary
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, &g.server)

	next := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil })
	err = g.handler.ServeHTTP(w, r, next)
	if err == nil {
		return
	}

	status := http.StatusInternalServerError
	handlerErr, ok := errors.AsType[caddyhttp.HandlerError](err)
	if ok && handlerErr.StatusCode != 0 {
		status = handlerErr.StatusCode
	}
	w.WriteHeader(status)
}

// Close releases the gateway and discards its data.
func (g *Gateway) Close() error {
	if g.proxy != nil {
		g.proxy.Close()
	}
	if g.policies != nil {
		g.policies.Close()
	}
	defer g.cancel()
	return g.node.Destruct()
}

// app stands in for the dgate app in the gateway's handler.
type app struct{ g *Gateway }

func (a app) Gateway() *gateway.Gateway              { return a.g.node.Gateway }
func (a app) Proxy() *handlers.Proxy                 { return a.g.proxy }
func (a app) Policies() *handlers.Policies           { return a.g.policies }
func (app) Wait(context.Context) error               { return nil }
func (app) AwaitResources(context.Context) error     { return nil }
func (app) FirstLoadDone() <-chan struct{}           { return nil }
func (app) GlobalHeaderList() handlers.GlobalHeaders { return nil }
func (app) RequireStore() error                      { return nil }
func (app) PrepareServer(caddy.Context)              {}

// Site always fails: an offline gateway has no sites.
func (app) Site(context.Context, []*resource.Module, string, *handlers.Limits) (*script.Site, error) {
	return nil, errors.New("sites are not available here")
}

var _ handlers.App = app{}

// RemoveHealthChecks removes the health checks from a service whose upstreams are mocks. Active checks would send
// the mocks unexpected requests. Passive checks share their failure counts across the process by upstream address,
// so a failing mock could mark another gateway's upstream as unhealthy.
func RemoveHealthChecks(service *resource.Service) (err error) {
	if len(service.Proxy) == 0 {
		return nil
	}

	var fields map[string]json.RawMessage
	if err := json.Unmarshal(service.Proxy, &fields); err != nil {
		return fmt.Errorf("service %s: proxy: %w", service.Name, err)
	}
	delete(fields, "health_checks")
	service.Proxy, err = json.Marshal(fields)
	return err
}
