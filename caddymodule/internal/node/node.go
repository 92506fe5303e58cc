package node

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/js/host/test"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/store/backup"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// Node is the store and the gateway of this process.
type Node struct {
	// Store is the replicated store.
	Store *raftstorage.Node
	// Keys encrypt secrets.
	Keys *keyring.Keyring
	// Gateway routes requests according to the stored resources.
	Gateway *gateway.Gateway
	// Certs manages the certificates of domains.
	Certs *certs.Keeper
	// Storage is the certificate storage backed by the store.
	Storage *Storage
	// Fetch is the HTTP client for scripts.
	Fetch *fetch.Client
	// Data gives scripts and policies access to stored data.
	Data *moduledata.Data
	// Limiter holds the rate limit counters. Nodes created by [Acquire] share the process-wide limiter; other nodes
	// have their own.
	Limiter *ratelimit.Limiter
	// PolicyValues holds policy state that survives reloads, such as the keys of identity providers.
	PolicyValues sync.Map
	// Leases lets the nodes take turns at renewing a login session.
	Leases lease.Client
	// Stats reports the statistics of all nodes.
	Stats *traffic.Reporter
	// Backups writes the scheduled backups.
	Backups *backup.Scheduler
	// Ready is closed once the first routing table is built.
	Ready chan struct{}
	// FirstLoad ends when the routing table has routes, or the resource files have been stored, skipped or rejected.
	FirstLoad *FirstLoad

	serving               atomic.Bool // whether the last CheckServing succeeded
	probes                probeState
	dataLocation          Key
	processID             string     // identifies this process in stored records
	fetchMu               sync.Mutex // serializes calls to Fetch.Configure
	metrics               *metrics
	memoryReporter        *memoryReporter
	peerCounts            peerCounts
	cookieKey             atomic.Pointer[cachedCookieKey]
	incrementTurns        change.Turns
	lastReportByNamespace sync.Map                 // by namespace, the last *candidate.Report of its latest canary
	settings              atomic.Pointer[Settings] // the settings in effect; set by Use and Prepare

	configuring sync.Mutex                // serializes changes to settings and configs
	configs     atomic.Pointer[[]*Config] // the running configurations, oldest first

	mu             sync.Mutex
	started        bool
	closed         bool
	stopBackground context.CancelFunc
	followDone     chan struct{} // closed when the goroutine that keeps the gateway in step with the store has returned

	endSchedules func() // cancels scheduled runs and waits until their results are stored

	expiryWakeup    chan struct{}  // makes watchExpiry check at once
	emitChangesDone chan struct{}  // closed when emitChanges has returned
	background      sync.WaitGroup // goroutines for keys, purges, rate limits, statistics, backups and candidates
	stepDownOnce    sync.Once      // makes stepDown run only once
}

// New returns a node with its own rate limiter, outside the pool that [Acquire] uses. Its store stays closed until
// [Node.Start] is called.
func New(key Key) *Node { return newNode(key, ratelimit.New()) }

// newNode creates the parts of a node and connects them to each other. It opens nothing, and starts no goroutines.
func newNode(key Key, limiter *ratelimit.Limiter) *Node {
	n := &Node{
		Limiter:         limiter,
		dataLocation:    key,
		processID:       rand.Text(),
		Ready:           make(chan struct{}),
		FirstLoad:       newFirstLoad(),
		followDone:      make(chan struct{}),
		expiryWakeup:    make(chan struct{}, 1),
		emitChangesDone: make(chan struct{}),
	}
	n.settings.Store(&Settings{Logger: zap.NewNop()})
	n.configs.Store(new([]*Config))
	n.metrics = newMetrics(n)

	n.Store = n.newStore()
	n.Leases = messenger{n.Store, leaseSubject}.askLeader
	n.PolicyValues.Store(lease.ClientKey{}, n.Leases)
	n.PolicyValues.Store(cookiekey.ValueKey{}, cookiekey.Source(n.CookieKey))
	n.initDataAccess()
	n.initGateway()
	n.memoryReporter = &memoryReporter{events: n.Events(), logger: n.Events().Logger}
	n.Stats = &traffic.Reporter{
		Recorder:   n.Gateway.Traffic,
		Cluster:    messenger{n.Store, statsSubject},
		Node:       &alertSource{node: n, scans: map[string]quotaScan{}},
		InFlight:   n.inFlight,
		FailedRuns: n.failedRuns,
	}
	n.Storage = newStorage(n)
	n.Backups = backup.New(backupSource{n.Store}, n.logger)
	n.Certs = certs.New(certs.Node{
		Store:   n.Store,
		Keys:    n.Keys,
		Storage: n.Storage,
		Logger:  n.logger,
		Events:  n.Events(),
		Config:  n.activeCertsConfig,
	})
	n.Gateway.NotifyOfDomains(n.Certs)
	return n
}

// initDataAccess sets n.Keys, n.Fetch and n.Data, through which scripts reach secrets, other servers and stored data.
// It needs n.Store.
func (n *Node) initDataAccess() {
	n.Keys = keyring.New(n.measuredStore(), n.kekSource())
	n.Keys.ApproveRewrap = n.approveRewrap

	n.Fetch = fetch.New(fetch.Options{Forbidden: forbiddenAddresses.list()})
	n.Fetch.Services = n.lookUpService
	n.Fetch.IsDeclaredHost = n.declaresHost
	n.Fetch.ListensOnPort = ownsPort
	n.Fetch.TrustsProxy = trustsProxy
	n.Fetch.Trace = telemetry.TraceFetch

	n.Data = moduledata.New(n.openedAndCaughtUp, n.Keys)

	idempotencyKeys := &outcomes.Store{Log: n.measuredStore(), Keys: n.Keys, MaxSize: outcomes.MaxSize}
	n.PolicyValues.Store(outcomes.ValueKey{}, idempotencyKeys)
}

// initGateway sets n.Gateway, and shares its traffic recorder and event log with scripts and policies. It must run
// after [Node.initDataAccess].
func (n *Node) initGateway() {
	cache := storage.New()
	recorder := traffic.NewRecorder()
	n.Gateway = n.newGateway(
		host.Deps{Fetch: n.Fetch, Documents: n.Data, Cache: cache, Limiter: n.Limiter, Events: &recorder.Events},
		js.Options{OnFailure: n.metrics.countScriptFailure},
	)
	// n.Data provides the secrets of upstreams. The tail hub streams live events to watchers on any node.
	n.Gateway.Attach(n.Data, tail.New(messenger{n.Store, tailSubject}), recorder)
	n.Gateway.Cache = cache
	// A rehearsal tests a change by replaying live requests on a separate gateway, whose scripts have no side effects.
	n.Gateway.NewReplayGateway = func() *gateway.Gateway {
		return n.newGateway(n.replayDeps(cache), js.Options{IsForReplay: true})
	}

	n.Events().Logger = func() *zap.Logger { return n.settings.Load().Logger }
	n.Gateway.Scripts.Events = n.Events()
	n.PolicyValues.Store(event.ValueKey{}, n.Events())
	n.Data.Traffic = n.Gateway.Traffic
}

// activeCertsConfig returns the certificate settings of the active configuration, or nil if there is none.
func (n *Node) activeCertsConfig() *certs.Config {
	if c := n.activeConfig(); c != nil {
		return c.Certs
	}
	return nil
}

// newStore returns the node's store, not yet opened, with the handlers for messages from other nodes.
func (n *Node) newStore() *raftstorage.Node {
	return raftstorage.New(raftstorage.Config{
		Dir:     n.dataLocation.Dir,
		Memory:  n.dataLocation.Memory,
		Logger:  func() *zap.Logger { return n.logger().Named("raft") },
		Applied: func(took time.Duration) { n.metrics.store.applyDuration.Observe(took.Seconds()) },
		Exiting: caddy.Exiting,
		// Told has the handlers of one-way messages, and Asked those of requests, by subject. Hear merges a message
		// into the receiver's own state.
		Told: map[string]func(string, []byte) error{
			limitsSubject:    n.Limiter.Hear,
			statsSubject:     n.receiveStats,
			candidateSubject: n.peerCounts.receive,
			// This is a closure because n.Gateway does not exist yet.
			tailSubject: func(from string, message []byte) error { return n.Gateway.Tail.Hear(from, message) },
		},
		Asked: map[string]func(context.Context, []byte) (any, error){
			healthSubject:    n.serveHealth,
			statsSubject:     n.serveStats,
			selfCheckSubject: n.serveSelfCheck,
			rewrapSubject:    n.serveRewrap,
			refusalsSubject:  n.serveRefusals,
			totalsSubject:    n.serveTotals,
			leaseSubject:     lease.NewTable().Serve,
		},
		// Backups of the store include the usage that the limiter has counted.
		BackupUsage:  n.Limiter.Backup,
		RestoreUsage: n.Limiter.Restore,
	})
}

// newGateway returns a gateway whose scripts can read the node's secrets and environment variables. It creates both
// the live gateway and the gateways on which rehearsals replay requests.
func (n *Node) newGateway(deps host.Deps, o js.Options) *gateway.Gateway {
	deps.Secrets = n.Data
	o.Modules = append(host.Modules(deps), test.RefusingModule()) // stands in for "dgate/test" outside tests
	o.Globals = host.Globals(deps)
	o.Env = n.scriptEnv
	return gateway.New(o, gateway.Options{Logger: zap.NewNop()})
}

// Writer returns a writer for the changes of the node itself, of its resource files and of its modules. It is trusted,
// which means that it accepts changes whose context has no authorizer.
func (n *Node) Writer() *change.Writer {
	return &change.Writer{
		Trusted:             true,
		Store:               n.measuredStore(),
		Turns:               &n.incrementTurns,
		Code:                changeChecks{Changes: check.Changes{Gateway: n.Gateway}, node: n},
		Sealer:              n.Keys,
		DescribeSecretNeeds: handlers.SecretNeeds,
		ReadFiles:           n.settings.Load().Files,
	}
}

// measuredStore returns the store, instrumented with metrics for writes.
func (n *Node) measuredStore() measuredStore { return measuredStore{n.Store, &n.metrics.store} }

// lookUpService looks up a service for a script, opening the store if necessary.
func (n *Node) lookUpService(
	ctx context.Context, namespace, name string,
) (base *url.URL, transport http.RoundTripper, err error) {
	if !n.Open() {
		// Opened opens the store and waits for it.
		if _, err := n.Opened(ctx); err != nil {
			return nil, nil, err
		}
	}
	return n.Gateway.Service(ctx, namespace, name)
}
