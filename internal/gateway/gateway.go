// Package gateway compiles the stored resources into a routing table, and serves requests by it. Package router matches
// them, script runs their hooks, and upstream proxies them. Package check examines changes against the table.
//
// The table is immutable and swapped whole. A request keeps the one that it started with, and a change that fails to
// compile leaves the previous one in place.
//
//   - Building the table (table.go): follow.go follows the store, compile.go compiles namespaces and routes, chain.go
//     their `use` lists, and split.go traffic splits. swap.go puts a table in use, and progress.go lets callers wait
//     until a change is live. precompile.go compiles modules in the background.
//   - Serving: match.go finds the namespace and the route. pipeline.go enforces denyByDefault, runs the last module and
//     proxies. identity.go drops forged identity headers, observer.go lets mirrors see the request, and origin.go sends
//     the fetches of a Worker to the service. variants.go and detour.go reach other services than the route's.
//   - Canaries and rehearsals: candidate.go, candidatebuild.go and rehearser.go. storagecache.go tells dgate/storage of
//     promotions and undos. Their requests are handled in handlers/internal/rollout.
//   - Reports: stats.go, servicehealth.go and inuse.go. scheduled.go runs the modules that have a schedule.
package gateway

import (
	"cmp"
	"context"
	"iter"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/hosts"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Options are the settings that a configuration can change while the gateway runs.
type Options struct {
	// Limits bound every module, unless it sets its own within MaxLimits.
	Limits    js.Limits
	MaxLimits script.MaxLimits
	// Tags of this node, sent upstream in X-DGate-Tags.
	Tags []string
	// Env names the environment variables that scripts can see. When it changes, the VMs are replaced.
	Env []string
	// AllowedDomains limits the hosts that are served unless a site selects a namespace. Default: all.
	AllowedDomains []resource.HostPattern
	// NoDefaultNamespace prevents requests for hosts that match no domain from going to the default namespace.
	NoDefaultNamespace bool
	// Proxies, DiscoverUpstreams and Resolvers are as in [upstream.Options]. ScriptForwarder forwards the requests that
	// scripts make; without it, they cannot call services.
	Proxies           upstream.Proxies
	ScriptForwarder   upstream.Forwarder
	DiscoverUpstreams bool
	Resolvers         []string
	// CheckSocket checks the Unix sockets of a service before it is stored. It may be nil.
	CheckSocket func(path string) error
	// Started is as in [upstream.Options].
	Started <-chan struct{}
	// Policies compiles the steps and conditions of resources. It may be nil.
	Policies Policies
	// Precompile compiles modules in the background instead of on their first request.
	Precompile bool
	// Logger is the parent of the loggers of modules. Required.
	Logger *zap.Logger

	allowedDomainIndex *hosts.Index // AllowedDomains, or nil
}

// LimitsOf returns the limits under which the hooks of a module run.
func (o *Options) LimitsOf(m *resource.Module) js.Limits {
	return o.MaxLimits.ApplyModuleLimits(o.Limits, resource.LimitsOf(m))
}

// Hosts follows the domains, for their certificates.
type Hosts interface {
	// Update gets all stored domains before requests are routed by them.
	Update(domains iter.Seq[*resource.Domain])
	// Misdirected reports whether a host has a certificate only because of a domain that no longer matches it.
	Misdirected(host string) bool
}

// Gateway routes requests. It is safe for concurrent use.
type Gateway struct {
	// Scripts runs the modules of routes, steps and sites.
	Scripts *script.Runtime
	// Tail streams requests and script logs, and Traffic keeps statistics. Both are nil without [Gateway.Attach].
	Tail    *tail.Hub
	Traffic *traffic.Recorder
	// Cache holds the values of dgate/storage, and may be nil. It is set before [Gateway.CompileStored].
	Cache *storage.Cache
	// NewReplayGateway returns a gateway whose scripts have no effect, for rehearsals. It is set before the first
	// request.
	NewReplayGateway func() *Gateway
	// Refusals has the handshakes that domains have refused because of clientCA.
	Refusals clientcert.Refusals

	domainObserver Hosts // or nil
	options        atomic.Pointer[Options]
	table          atomic.Pointer[Table]
	liveProgress   progress // how far the table has followed the store
	pools          upstream.Pools

	precompileWakeup chan struct{} // signals a new table or new options to precompile
	precompiled      progress      // changes after each pass over the modules
	startupCompiled  atomic.Bool   // the modules have been compiled once since the start

	rehearsersMu sync.Mutex
	rehearsers   map[string]*Rehearser // by the ID of their candidate

	building       sync.Mutex // held while a table or a variant of a route is compiled; see [variants]
	swapping       sync.Mutex // held while the table or the options change
	unmatched      RouteStats
	noNamespace    RouteStats // the unmatched requests without a namespace
	buildDurations telemetry.Durations
}

// New returns a gateway that has no table until [Gateway.CompileStored].
func New(engine js.Options, options Options) *Gateway {
	g := &Gateway{Scripts: script.NewRuntime(engine), precompileWakeup: make(chan struct{}, 1)}
	g.Configure(options)
	g.liveProgress.init()
	g.precompiled.init()
	return g
}

// Attach connects the gateway to the services of a node, any of which may be nil. It must precede the first request.
func (g *Gateway) Attach(secrets upstream.Secrets, hub *tail.Hub, recorder *traffic.Recorder) {
	g.Tail = hub
	g.Scripts.Tail = hub
	g.Traffic = recorder
	g.pools.Traffic = recorder
	g.pools.Secrets = secrets
}

// NotifyOfDomains keeps h informed about the domains. It must precede [Gateway.CompileStored].
func (g *Gateway) NotifyOfDomains(h Hosts) { g.domainObserver = h }

// Configure changes the settings, from the next request on.
func (g *Gateway) Configure(options Options) {
	var tagsHeader []string
	if len(options.Tags) > 0 {
		tagsHeader = []string{strings.Join(options.Tags, ",")}
	}
	if len(options.AllowedDomains) > 0 {
		var patterns []hosts.Ranked
		for i, p := range options.AllowedDomains {
			patterns = append(patterns, hosts.Ranked{HostPattern: p, Rank: i}) // a lower rank wins
		}
		options.allowedDomainIndex = hosts.NewIndex(patterns)
	}

	g.swapping.Lock()
	defer g.swapping.Unlock()
	g.pools.Configure(upstream.Options{
		Proxies:           options.Proxies,
		InternalForwarder: options.ScriptForwarder,
		AllowsDiscovery:   options.DiscoverUpstreams,
		Resolvers:         options.Resolvers,
		Tags:              tagsHeader,
		MaxBody:           cmp.Or(options.Limits.Body, js.DefaultBody),
		Logger:            options.Logger,
		Started:           options.Started,
	})
	options.retainChains(g.table.Load()) // compile the steps of the current table with the new options
	g.Scripts.Configure(script.Options{
		Limits:    options.Limits,
		MaxLimits: options.MaxLimits,
		Env:       strings.Join(options.Env, ","),
		Logger:    options.Logger,
	})
	g.options.Store(&options)
	g.wakePrecompile()
}

// Options returns the current settings, which must not be modified.
func (g *Gateway) Options() *Options { return g.options.Load() }

// Table returns the current table, or nil before [Gateway.CompileStored].
func (g *Gateway) Table() *Table { return g.table.Load() }

// Drain closes WebSockets, and waits for the background tasks of scripts until ctx ends. Call it after the last
// request.
func (g *Gateway) Drain(ctx context.Context) {
	g.pools.CloseTunnels()
	defer g.pools.Close()
	if n := g.Scripts.Wait(ctx); n > 0 {
		g.options.Load().Logger.Warn(
			"timed out waiting for scheduled runs and ctx.waitUntil tasks; canceling them", zap.Int("hooks", n),
		)
	}
}
