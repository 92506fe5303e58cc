// Package certs provides certificates for domains to Caddy's TLS app. It contains the modules `tls.permission.dgate`
// and `tls.get_certificate.dgate`. Both use the node's [Keeper], which outlives reloads. The keeper tracks issuance
// through Caddy's events, prefetches certificates, and warns about expiring ones.
//
// Package domaintls, which does not depend on Caddy, decides which names may get a certificate and which custom
// certificate a name is served with.
//
// # Source files
//
//   - certs.go: the keeper, and waiting for the stored domains
//   - config.go: what Caddy's own configuration provides for a name: its certificates and issuers
//   - stored.go: finding the issued certificate of a name in storage
//   - served.go: which certificate a handshake would get, and why not the custom one
//   - ondemand.go: the warning for a domain whose site cannot obtain certificates
//   - options.go: the certificates option, with the default limits on issuance. domaintls/limiter.go counts the orders.
//   - permission.go: whether a name may get an automatic certificate now, given its domain, the limits and the backoff
//   - manager.go: serving the custom certificate of a domain
//   - ports.go: separate certificates for each port (by_port)
//   - handshakes.go: failing a handshake early when its certificate cannot be issued
//   - eviction.go: replacing a cached automatic certificate with a custom one
//   - events.go: receiving Caddy's certificate events
//   - failures.go: recording the results of issuance, and sharing failures with other nodes. The delays of the backoff
//     are in domaintls/log.go.
//   - renewals.go: showing a failed renewal on all nodes
//   - retryafter.go: reading a CA's Retry-After header
//   - prefetch.go: obtaining certificates in advance
//   - watch.go: the warnings in the log for a custom certificate that expires soon or is not served
//   - restore.go: reloading Caddy's CAs and cached certificates after a backup is restored
//   - status.go: a domain's certificate status and warnings in the admin API
//   - metrics.go: the Prometheus metrics
package certs

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// App is the part of the dgate app that the TLS modules need.
type App interface {
	// Certs returns the node's certificate keeper.
	Certs() *Keeper
	// CertConfig returns the certificate settings of the app's configuration.
	CertConfig() *Config
	// RequireStore declares, during provisioning, that the store must be opened.
	RequireStore() error
	// Wait blocks until the stored domains are known, or ctx is done.
	Wait(ctx context.Context) error
}

// appWithStore returns the dgate app and makes it open its store, which the TLS modules need.
func appWithStore(ctx caddy.Context) (App, error) {
	app, err := ctx.App("dgate")
	if err != nil {
		return nil, fmt.Errorf("dgate app: %w", err)
	}
	return app.(App), app.(App).RequireStore()
}

// storeWaitTimeout is how long a handshake waits for the store to open.
const storeWaitTimeout = 10 * time.Second

// awaitDomains waits until the stored domains are loaded. name is used only in the error.
func awaitDomains(ctx context.Context, app App, name string) error {
	ctx, cancel := context.WithTimeout(ctx, storeWaitTimeout)
	defer cancel()
	if err := app.Wait(ctx); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Node holds a [Keeper]'s dependencies on its node.
type Node struct {
	// Store coordinates work that only one node of a cluster should do.
	Store Store
	// Keys decrypts the private keys of domains.
	Keys domaintls.Opener
	// Storage is the replicated certificate storage, which needs a leader.
	Storage certmagic.Storage
	// Config returns the newest started configuration, or nil.
	Config func() *Config
	// Logger returns the logger of the running configuration.
	Logger func() *zap.Logger
	// Events records failed issuances and renewals.
	Events *event.Log
}

// Store is the part of the replicated store that a [Keeper] uses.
type Store interface {
	TryLock(ctx context.Context, name string) (*raftstorage.Lock, error)
	Once(ctx context.Context, job, slot string) (bool, error)
	Status() raftstorage.Status
	DB() *state.DB
}

// Keeper tracks and manages the certificates of domains on one node.
type Keeper struct {
	*domaintls.Directory
	node          Node
	limiter       *domaintls.Limiter
	issuances     *domaintls.Log // the certificate and the last failure of each name
	limitWarnings warningThrottle
	restores      restoreState
	// waitingHandshakes maps the context of each waiting handshake to its server name; see
	// cancelHandshakeIfIssuanceFails.
	waitingHandshakes sync.Map

	workers        sync.WaitGroup
	configChanged  chan struct{} // wakes the watch goroutine when the configuration changes
	wakePrefetch   chan struct{} // wakes the prefetch goroutine when the configuration changes
	restored       chan struct{} // wakes the prefetch goroutine when a restore has replaced the storage
	domainsChanged chan struct{} // wakes the watch goroutine when the domains change
}

// New returns the keeper of a node. It does no background work until Start is called.
func New(node Node) *Keeper {
	return &Keeper{
		Directory:      domaintls.New(node.Keys),
		node:           node,
		limiter:        domaintls.NewLimiter(),
		issuances:      domaintls.NewLog(),
		configChanged:  make(chan struct{}, 1),
		wakePrefetch:   make(chan struct{}, 1),
		restored:       make(chan struct{}, 1),
		domainsChanged: make(chan struct{}, 1),
	}
}

// Start runs the background work until ctx is done. The caller must then call Wait.
func (k *Keeper) Start(ctx context.Context) {
	lastRestore, _, _ := k.node.Store.DB().LastRestore() // followRestores reports errors
	k.restores.mu.Lock()
	k.restores.loadedID = lastRestore.ID
	k.restores.mu.Unlock()

	k.workers.Go(func() { k.followRestores(ctx) })
	k.workers.Go(func() { k.watch(ctx) })
	k.workers.Go(func() { k.prefetch(ctx) })
}

// Wait blocks until the goroutines launched by [Keeper.Start] have returned.
func (k *Keeper) Wait() { k.workers.Wait() }

// Configure applies the issuance limits of a configuration.
func (k *Keeper) Configure(c *Certificates) { k.limiter.Configure(c.limits()) }

// Wake rechecks all certificates after the active configuration has changed.
func (k *Keeper) Wake() {
	k.issuances.EndLocalBackoffs()
	k.evictSuperseded()
	wake(k.configChanged)
	wake(k.wakePrefetch)
}

// wake signals a channel of capacity 1 without blocking.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Update implements [gateway.Hosts].
func (k *Keeper) Update(domains iter.Seq[*resource.Domain]) {
	k.Directory.Update(domains)
	k.evictSuperseded()
	wake(k.domainsChanged)
}

// Misdirected implements [gateway.Hosts].
func (k *Keeper) Misdirected(host string) bool {
	return k.Directory.Misdirected(host) && !k.node.Config().caddyProvidesCertificate(host)
}

// warningThrottle throttles log warnings about issuance limits.
type warningThrottle struct {
	mu   sync.Mutex
	last map[domaintls.Refusal]time.Time
}

// warningPause is the minimum interval between warnings about one limit.
const warningPause = time.Minute

// claimWarning reports whether no warning about limit was logged within warningPause. If so, it records now as the time
// of the last warning.
func (w *warningThrottle) claimWarning(limit domaintls.Refusal, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	if last, ok := w.last[limit]; ok && now.Sub(last) < warningPause {
		return false
	}

	if w.last == nil {
		w.last = map[domaintls.Refusal]time.Time{}
	}
	w.last[limit] = now
	return true
}

var _ gateway.Hosts = (*Keeper)(nil)
