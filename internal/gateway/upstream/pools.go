package upstream

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// Options are the settings of [Pools] that a reload can change.
type Options struct {
	Proxies           Proxies   // nil: services with a `proxy` object are served like the others
	InternalForwarder Forwarder // for the requests of scripts, mirrors and health checks
	AllowsDiscovery   bool      // enables the fields `discovery` and `instances` of services
	// Resolvers are the DNS servers for discovery, as IP addresses with optional ports. Empty means the system's.
	Resolvers []string
	Tags      []string    // the value of X-DGate-Tags, or nil
	MaxBody   int64       // the largest request body that is buffered for retryOn
	Logger    *zap.Logger // required

	// Started is closed once the sites of this process are listening. It is nil if there are none.
	Started <-chan struct{}
}

// startedIfPending returns Started while it is open, and nil afterwards.
func (o *Options) startedIfPending() <-chan struct{} {
	select {
	case <-o.Started:
		return nil
	default:
		return o.Started
	}
}

// Pools holds what outlives a compiled service: the health of upstreams, the lookups of discovery, and open tunnels.
// Configure must be called first.
type Pools struct {
	Secrets Secrets           // set before the first request; may be nil
	Traffic *traffic.Recorder // likewise

	options  atomic.Pointer[Options]
	tunnels  openTunnels
	buffered atomic.Int64 // bytes of request bodies that are kept for retries

	hasWitnesses atomic.Bool // see EnableWitnesses

	mu              sync.Mutex
	services        []*Service // those in use
	health          map[trackerKey]*tracker
	retired         []*tracker // of removed upstreams, which may still have requests
	lookups         map[lookupKey]*lookup
	pendingCheckers []*checker // new checkers, which start once their proxies exist
	closed          bool

	nextExpiry time.Time   // when the first discovered address exceeds its discoveryMaxAge; zero if none has a limit
	expiry     *time.Timer // fires then; may be nil

	instances InstanceLists
	staged    [][2]string // the lists that have changed since ApplyStagedInstances
}

// Configure changes the settings, once the new proxies of all services exist.
func (ps *Pools) Configure(options Options) {
	ps.mu.Lock()
	defer ps.mu.Unlock()

	ps.rebindServices(&options)
	options.retainOnlyProxiesOf(ps.services)
	ps.options.Store(&options)
	ps.startChecks()
}

// Swap replaces the services in use. It calls publish while the proxies of both the old and the new ones exist.
func (ps *Pools) Swap(services []*Service, publish func()) {
	ps.mu.Lock()
	defer ps.mu.Unlock()

	options := ps.options.Load()
	oldServices := ps.services
	ps.services = services

	ps.rebindServices(options)
	options.retainOnlyProxiesOf(slices.Concat(oldServices, services))
	publish()
	options.retainOnlyProxiesOf(services)
	ps.startChecks()
}

// applyDiscoveredAddresses puts the current results of all lookups in use.
func (ps *Pools) applyDiscoveredAddresses() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.rebindServices(ps.options.Load())
	ps.options.Load().retainOnlyProxiesOf(ps.services)
	ps.startChecks()
}

// retainOnlyProxiesOf creates the reverse proxies that these services need, and retires all others. It also has the
// connections closed to discovered addresses that none of them has any longer.
func (o *Options) retainOnlyProxiesOf(services []*Service) {
	if o.Proxies == nil {
		return
	}

	var all []*Proxied
	discovered := map[string]bool{}
	for _, s := range services {
		p := s.pool.Load()
		if p.proxied != nil {
			all = append(all, p.proxied)
		}
		if len(p.lookups) > 0 {
			for _, t := range p.targets {
				discovered[t.Dial] = true
			}
		}
	}

	o.Proxies.Keep(all)
	o.Proxies.KeepDiscovered(discovered)
}

// rebindServices gives each service an up-to-date pool, which is its current set of targets. It drops the DNS lookups
// and the health trackers that no service needs. The caller holds mu.
func (ps *Pools) rebindServices(options *Options) {
	if ps.closed {
		return
	}

	oldHealth := ps.health
	oldLookups := ps.lookups
	ps.health = make(map[trackerKey]*tracker, len(oldHealth))
	ps.lookups = map[lookupKey]*lookup{}
	ps.nextExpiry = time.Time{}
	for _, s := range ps.services {
		ps.bindService(s, oldHealth, oldLookups, options)
	}
	ps.scheduleExpiry()

	for key, l := range oldLookups {
		if ps.lookups[key] == nil {
			l.stop()
		}
	}
	ps.retireTrackers(oldHealth)
}

// bindService replaces the pool of a service, unless it is up to date. It enters the service's trackers and lookups in
// ps.health and ps.lookups, and reuses those in oldHealth and oldLookups. The caller holds mu.
func (ps *Pools) bindService(
	s *Service, oldHealth map[trackerKey]*tracker, oldLookups map[lookupKey]*lookup, options *Options,
) {
	p := s.pool.Load()
	lookups, results := ps.bindLookups(s, oldLookups, options)
	instances := ps.instancesOf(s, options)

	isFirstBinding := !p.hasTrackers
	if isFirstBinding || !p.hasAddressesOf(lookups, results) || !slices.Equal(instances, p.instances) {
		if isFirstBinding && s.auth != nil {
			s.auth.pools = ps // gives it access to secrets
		}

		// Only an address that joins a list of instances in use waits for its first check. At startup, no address is
		// known to be better than another.
		newTargetsAwaitCheck := !isFirstBinding && instances != nil && s.settings.HealthChecks.Active != nil
		p = s.newPool(lookups, results, instances)
		for _, t := range p.targets {
			ps.bindTracker(s, t, oldHealth, newTargetsAwaitCheck)
		}
		s.pool.Store(p)
		ps.logExpired(s, p)
	}

	for _, t := range p.targets {
		ps.health[t.health.key] = t.health
		ps.bindChecks(s, p, t)
	}
}

// hasAddressesOf reports whether p was built from the same lookups, with results that had the same endpoints.
func (p *pool) hasAddressesOf(lookups []*lookup, results []*lookupResult) bool {
	same := func(a, b *lookupResult) bool { return sameEndpoints(a.endpoints, b.endpoints) }
	return slices.Equal(lookups, p.lookups) && slices.EqualFunc(results, p.results, same)
}

// bindLookups enters in ps.lookups the lookups that discover the addresses of a service, and returns them with their
// current results. It reuses those in oldLookups, and starts the others. The caller holds mu.
func (ps *Pools) bindLookups(
	s *Service, oldLookups map[lookupKey]*lookup, options *Options,
) (lookups []*lookup, results []*lookupResult) {
	for _, t := range s.targets {
		key, isDiscovered := s.lookupKey(t, options)
		if !isDiscovered {
			continue
		}

		ps.lookups[key] = cmp.Or(ps.lookups[key], oldLookups[key])
		if ps.lookups[key] == nil {
			ps.lookups[key] = ps.startLookup(key)
		}

		result := s.usableResult(ps.lookups[key])
		ps.noteExpiry(s, result)
		lookups = append(lookups, ps.lookups[key])
		results = append(results, result)
	}
	return lookups, results
}

// bindTracker gives a target of a new pool the tracker of its health, and enters that in ps.health. It reuses the
// upstream's existing tracker, if any. With awaitsCheck, a new tracker counts as unready until it has passed an active
// check. The caller holds mu.
func (ps *Pools) bindTracker(s *Service, t *Target, oldHealth map[trackerKey]*tracker, awaitsCheck bool) {
	key := trackerKey{
		namespace: s.Resource.Namespace,
		service:   s.Resource.Name,
		canary:    s.canaryID,
		url:       t.label(),
		address:   t.Dial,
	}
	t.health = cmp.Or(ps.health[key], oldHealth[key])
	if t.health == nil {
		t.health = &tracker{key: key, logger: ps.log, report: ps.reportHealth}
		if awaitsCheck {
			t.health.proxyKey = s.ownProxy.Key // otherwise bindChecks would reset the state
			t.health.state.Store(uint32(unready))
		}
	}
	ps.health[key] = t.health

	// A canary's target also refers to the tracker of the same upstream outside the canary.
	if s.canaryID != "" {
		key.canary = ""
		t.baseline = cmp.Or(ps.health[key], oldHealth[key])
	}
}

// bindChecks prepares the health checks of a target. Their results are kept unless the proxy of the service has
// changed.
func (ps *Pools) bindChecks(s *Service, p *pool, t *Target) {
	tr := t.health
	proxyKey := [32]byte{} // a hash of the service's proxy; zero without one
	if s.ownProxy != nil {
		proxyKey = s.ownProxy.Key
	}

	if tr.proxyKey != proxyKey {
		tr.stopChecks()
		tr.forgetCheckResults()
		tr.proxyKey = proxyKey
	}

	if active := s.settings.HealthChecks.Active; active != nil {
		if tr.checker == nil {
			tr.checker = &checker{activeCheck: active, pools: ps, tracker: tr}
			ps.pendingCheckers = append(ps.pendingCheckers, tr.checker)
		}
		tr.checker.upstream.Store(&checkedUpstream{target: t, service: p.proxied})
	}
}

// startChecks starts the new checkers. The caller holds mu.
func (ps *Pools) startChecks() {
	for _, c := range ps.pendingCheckers {
		if c.tracker.checker == c { // unless it was stopped or replaced in the meantime
			var ctx context.Context
			ctx, c.stop = context.WithCancel(context.Background())
			go c.run(ctx)
		}
	}
	ps.pendingCheckers = nil
}

// stopChecks ends the active checks. The caller holds Pools.mu.
func (tr *tracker) stopChecks() {
	if tr.checker != nil && tr.checker.stop != nil {
		tr.checker.stop()
	}
	tr.checker = nil
}

// Close ends discovery and health checks.
func (ps *Pools) Close() {
	ps.mu.Lock()
	defer ps.mu.Unlock()

	for _, l := range ps.lookups {
		l.stop()
	}
	for _, tr := range ps.health {
		tr.stopChecks()
	}
	if ps.expiry != nil {
		ps.expiry.Stop()
	}
	ps.closed = true
}

func (ps *Pools) log() *zap.Logger { return ps.options.Load().Logger }
