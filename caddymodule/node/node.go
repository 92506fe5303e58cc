// Package node holds the DGate state that outlives Caddy configurations: the store, the gateway and the certificates
// of domains. A configuration's apps and modules look the node up by its data directory (see [Acquire]) and apply
// their settings to it (see [Config]).
package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/certs"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/backup"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/js/host/test"
	"github.com/dgate-io/caddy-dgate/internal/keyring"
	"github.com/dgate-io/caddy-dgate/internal/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// StartTimeout limits how long a script or a reload waits for the store. stopTimeout limits each stage of closing the
// node.
const (
	StartTimeout = 30 * time.Second
	stopTimeout  = 10 * time.Second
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
	// Stats reports the statistics of all nodes.
	Stats *traffic.Reporter
	// Backups writes the scheduled backups.
	Backups *backup.Scheduler
	// Ready is closed once the first routing table is built.
	Ready chan struct{}

	serving    atomic.Bool // whether the last CheckServing succeeded
	probes     probes
	key        Key
	process    string     // identifies this process in stored records
	fetchMu    sync.Mutex // serializes calls to Fetch.Configure
	metrics    *metrics
	peerCounts peerCounts
	settings   atomic.Pointer[Settings] // the settings in effect; set by Use and Prepare

	configuring sync.Mutex                // serializes changes to settings and configs
	configs     atomic.Pointer[[]*Config] // the running configurations, oldest first

	mu       sync.Mutex
	started  bool
	closed   bool
	cancel   context.CancelFunc
	followed chan struct{} // closed when Follow has returned

	endSchedules func() // cancels scheduled runs and waits until their results are stored

	announced    chan struct{}  // closed when announceAll has returned
	background   sync.WaitGroup // goroutines for keys, purges, rate limits, statistics, backups and candidates
	stepDownOnce sync.Once      // makes stepDown run only once
}

// New returns a node with its own rate limiter, outside the pool that [Acquire] uses. Its store stays closed until
// [Node.Start] is called.
func New(key Key) *Node { return newNode(key, ratelimit.New()) }

func newNode(key Key, limiter *ratelimit.Limiter) *Node {
	n := &Node{
		Limiter:   limiter,
		key:       key,
		process:   rand.Text(),
		Ready:     make(chan struct{}),
		followed:  make(chan struct{}),
		announced: make(chan struct{}),
	}
	n.settings.Store(&Settings{Logger: zap.NewNop()})
	n.configs.Store(new([]*Config))
	n.metrics = newMetrics(n)
	n.Store = raftstorage.New(raftstorage.Config{
		Dir: key.Dir, Memory: key.Memory,
		Logger:  func() *zap.Logger { return n.logger().Named("raft") },
		Applied: func(took time.Duration) { n.metrics.store.apply.Observe(took.Seconds()) },
		Told: map[string]func(string, []byte) error{
			limitsSubject:    n.Limiter.Hear,
			candidateSubject: n.peerCounts.receive,
			tailSubject:      func(from string, message []byte) error { return n.Gateway.Tail.Hear(from, message) },
		},
		Asked: map[string]func(context.Context, []byte) (any, error){
			healthSubject: n.serveHealth, statsSubject: n.serveStats, selfCheckSubject: n.serveSelfCheck,
			rewrapSubject: n.serveRewrap, totalsSubject: n.serveTotals,
		},
		BackupUsage: limiter.Backup, RestoreUsage: limiter.Restore,
	})
	n.Keys = keyring.New(n.measured(), n.kekSource())
	n.Keys.Approve = n.approveRewrap
	n.Fetch = fetch.New(fetch.Options{Forbidden: forbidden.list()})
	n.Data = moduledata.New(n.openedComplete, n.Keys)
	n.Fetch.Services, n.Fetch.Declared, n.Fetch.OwnsPort = n.service, n.declares, ownsPort
	cache, recorder := storage.New(), traffic.NewRecorder()
	n.Gateway = n.newGateway(
		host.Deps{Fetch: n.Fetch, Documents: n.Data, Cache: cache, Limiter: n.Limiter, Events: &recorder.Events},
		js.Options{Failed: n.metrics.failed},
	)
	n.Gateway.Attach(n.Data, tail.New(others{n.Store, tailSubject}), recorder)
	n.Gateway.Cache = cache
	n.Events().Logger = func() *zap.Logger { return n.settings.Load().Logger }
	n.Gateway.Scripts.Events = n.Events()
	n.PolicyValues.Store(event.ValueKey{}, n.Events())
	n.Data.Traffic = n.Gateway.Traffic
	n.Stats = &traffic.Reporter{
		Recorder: n.Gateway.Traffic,
		Cluster:  others{n.Store, statsSubject},
		Node:     &alerts{node: n, scans: map[string]quotaScan{}},
	}
	n.Gateway.NewReplayGateway = func() *gateway.Gateway {
		return n.newGateway(n.replayDeps(cache), js.Options{Replays: true})
	}
	n.Storage = newStorage(n)
	n.Backups = backup.New(backupSource{n.Store}, n.logger)
	n.Certs = certs.New(certs.Node{
		Store: n.Store, Keys: n.Keys, Storage: n.Storage, Logger: n.logger, Events: n.Events(),
		Config: func() *certs.Config {
			if c := n.config(); c != nil {
				return c.Certs
			}
			return nil
		},
	})
	n.Gateway.Watch(n.Certs)
	return n
}

// newGateway returns a gateway whose scripts can read the node's secrets and environment variables. It creates both
// the live gateway and the gateways on which rehearsals replay requests.
func (n *Node) newGateway(deps host.Deps, o js.Options) *gateway.Gateway {
	deps.Secrets = n.Data
	o.Modules, o.Globals, o.Env = append(host.Modules(deps), test.Refused()), host.Globals(deps), n.env
	return gateway.New(o, gateway.Options{Logger: zap.NewNop()})
}

// Writer returns a writer for changing resources.
func (n *Node) Writer() *change.Writer {
	return &change.Writer{
		Store:  n.measured(),
		Code:   check.Changes{Gateway: n.Gateway},
		Sealer: n.Keys,
		Needs:  handlers.SecretNeeds,
		Files:  n.settings.Load().Files,
	}
}

// measured returns the store, instrumented with metrics for writes.
func (n *Node) measured() measuredStore { return measuredStore{n.Store, &n.metrics.store} }

// kekSource returns the source of the node's key-encryption keys. An in-memory store has an ephemeral key in addition
// to the configured ones.
func (n *Node) kekSource() keyring.Source {
	if n.key.Memory {
		own := keyring.NewKEK()
		return keyring.Source{Keys: func() []*keyring.KEK {
			return append(slices.Clip(n.settings.Load().KEKs), own)
		}}
	}
	return keyring.Source{
		Keys: func() []*keyring.KEK { return n.settings.Load().KEKs },
		File: filepath.Join(n.key.Dir, keyring.FileName),
	}
}

// envKey is the context key for the names of the environment variables that scripts may read. It is needed during
// provisioning, when scripts are validated before the node has its settings.
type envKey struct{}

// WithEnv returns a context in which scripts can read the named environment variables. Use it to validate scripts
// during provisioning, before the node has the new configuration's settings.
func WithEnv(ctx context.Context, names []string) context.Context {
	return context.WithValue(ctx, envKey{}, names)
}

// env returns the environment variables visible to scripts.
func (n *Node) env(ctx context.Context) map[string]string {
	settings := n.settings.Load()
	names, ok := ctx.Value(envKey{}).([]string)
	if !ok {
		names = settings.Gateway.Env
	}
	lookup := settings.LookupEnv
	if lookup == nil {
		lookup = os.LookupEnv //nolint:forbidigo // the option env allows it
	}
	env := map[string]string{}
	for _, name := range names {
		if value, ok := lookup(name); ok {
			env[name] = value
		}
	}
	return env
}

// Open reports whether the store is open.
func (n *Node) Open() bool {
	select {
	case <-n.Ready:
		return true
	default:
		return false
	}
}

// Opened opens the store if necessary, and returns a writer for it. If ctx is canceled, Opened returns early but the
// store continues to open, since other callers may be waiting for it.
func (n *Node) Opened(ctx context.Context) (*change.Writer, error) {
	if n.Open() {
		return n.Writer(), nil
	}
	started := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), StartTimeout)
		defer cancel()
		started <- n.Start(ctx)
	}()
	select {
	case err := <-started:
		return n.Writer(), err
	case <-ctx.Done():
		return nil, fmt.Errorf("open the store: %w", context.Cause(ctx))
	}
}

// service looks up a service for a script, opening the store if necessary.
func (n *Node) service(ctx context.Context, namespace, name string) (base *url.URL, to http.RoundTripper, err error) {
	if !n.Open() {
		if _, err := n.Opened(ctx); err != nil {
			return nil, nil, err
		}
	}
	return n.Gateway.Service(ctx, namespace, name)
}

// Start opens the store, waits until the stored resources are being served, and unlocks the secrets. It does nothing if
// the store is already open.
func (n *Node) Start(ctx context.Context) error {
	opened, err := n.serve(ctx)
	if opened {
		n.Unlock(ctx)
	}
	return err
}

// Unlock makes secrets readable with the encryption keys of the newest configuration. A failure is only logged, because
// everything that needs no secret keeps working.
func (n *Node) Unlock(ctx context.Context) {
	n.unlocked(n.Keys.Unlock(ctx))
}

// unlocked handles the result of decrypting the data keys, which encrypt secrets. It logs the result, and retries
// the domain certificates whose private keys were unreadable. It is called whenever the data keys or the
// configuration change.
func (n *Node) unlocked(renewed int, err error) {
	logger := n.logger()
	n.Certs.Retry()
	switch {
	case errors.Is(err, keyring.ErrPostponed):
		logger.Warn("the key rotation is waiting for other nodes; keep the previous key", zap.Error(err))
	case err != nil:
		logger.Error(
			"failed to decrypt secrets, or to re-encrypt their data keys with the first encryption_key", zap.Error(err),
		)
	case renewed > 0:
		logger.Info(
			"secrets are encrypted with the first encryption_key now; older ones are not needed any more, except to restore earlier backups",
		)
	}
}

// serve opens the store, builds the first routing table and starts the background work. opened is false if the store
// was already open.
func (n *Node) serve(ctx context.Context) (opened bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false, errors.New("the store has been closed")
	}
	if n.started {
		return false, nil
	}
	if err := n.Store.Open(ctx); err != nil {
		return false, err // the error already names the store
	}
	follower, err := n.Gateway.Load(n.Store.DB())
	if err != nil {
		return false, fmt.Errorf("read the store: %w", err)
	}
	followPurges, err := n.watchPurges()
	if err != nil {
		return false, fmt.Errorf("read the store: %w", err)
	}
	following, cancel := context.WithCancel(context.Background())
	n.started, n.cancel = true, cancel
	n.startLimits(following) // must run before any change is applied to the routing table
	n.startStats(following)
	go n.follow(following, follower)
	n.background.Go(func() { n.Keys.Watch(following, n.unlocked) })
	n.background.Go(func() { followPurges(following) })
	n.startSchedules(following)
	n.background.Go(func() { n.Backups.Run(following) })
	n.background.Go(func() { n.followCandidates(following) })
	go n.announceAll(following, n.Store.DB().Subscribe(n.Gateway.Table().Index))
	n.Certs.Start(following)
	close(n.Ready)
	n.Storage.serve()
	n.logger().Info(
		"serving stored resources", zap.String("data", n.key.String()), zap.Uint64("index", n.Gateway.Table().Index),
	)
	return true, nil
}

// follow keeps the gateway's table up to date until the node is closed.
func (n *Node) follow(ctx context.Context, follower *gateway.Follower) {
	defer close(n.followed)
	if err := follower.Follow(ctx); err != nil {
		n.logger().Error(
			"failed to read the store; keeping the current routing table", zap.Error(err), event.StateOf("routing"),
		)
	}
}

// Destruct implements [caddy.Destructor]. It closes the node once no configuration uses it. If the process is exiting,
// closing is deferred; see [Node.closeAtExit].
func (n *Node) Destruct() error {
	if n.closeAtExit() {
		return nil
	}
	return n.close()
}

// close closes the store, after waiting for scripts that may still need it.
func (n *Node) close() error {
	late, done := context.WithTimeout(context.Background(), stopTimeout)
	n.Gateway.Finish(late)
	done()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	err := n.Storage.close()
	if n.started {
		n.endSchedules()
		if caddy.Exiting() {
			n.stepDown()
		}
		n.cancel()
		n.Gateway.Tail.Close()
		<-n.followed
		n.background.Wait()
		n.Certs.Wait()
		select {
		case <-n.announced:
		case <-ctx.Done(): // a handler of events is still busy
		}
	}
	return errors.Join(err, n.Store.Close(ctx))
}

var _ caddy.Destructor = (*Node)(nil)
