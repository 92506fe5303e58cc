package upstream

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// Options are the settings of [Pools] that a reload can change.
type Options struct {
	Proxies   Proxies     // nil: services with a `proxy` object are served like the others
	Scripted  Forwarder   // for requests that scripts and mirrors make
	Discover  bool        // enables the field `discovery` of services
	Resolvers []string    // its DNS servers, as IP addresses with optional ports; empty for the system's
	Tags      []string    // the value of X-DGate-Tags, or nil
	MaxBody   int64       // the largest request body that is buffered for retryOn
	Logger    *zap.Logger // required
}

// Pools holds what outlives a compiled service: the health of upstreams, the lookups of discovery, and open tunnels.
// Configure must be called first.
type Pools struct {
	Secrets Secrets           // set before the first request; may be nil
	Traffic *traffic.Recorder // likewise

	options      atomic.Pointer[Options]
	tunnels      openTunnels
	retryBuffers atomic.Int64 // bytes of request bodies that are buffered for retryOn

	mu       sync.Mutex
	services []*Service // those in use
	health   map[healthKey]*passiveHealth
	lookups  map[lookupKey]*lookup
	checked  []*Service  // those that may have health checks
	timer    *time.Timer // of monitor; nil while checked is empty
	closed   bool
}

// Configure changes the settings, once the new proxies of all services exist.
func (ps *Pools) Configure(options Options) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.bind(&options)
	options.keep(ps.services)
	ps.options.Store(&options)
}

// Swap replaces the services in use. It calls publish while the proxies of both the old and the new ones exist.
func (ps *Pools) Swap(services []*Service, publish func()) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	options, before := ps.options.Load(), ps.services
	ps.services = services
	ps.bind(options)
	options.keep(slices.Concat(before, services))
	publish()
	options.keep(services)
}

// rediscovered puts the current results of all lookups in use.
func (ps *Pools) rediscovered() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.bind(ps.options.Load())
	ps.options.Load().keep(ps.services)
}

// keep creates the proxies of some services, and retires all others.
func (o *Options) keep(services []*Service) {
	if o.Proxies == nil {
		return
	}
	var all []*Proxied
	for _, s := range services {
		if p := s.pool.Load().proxied; p != nil {
			all = append(all, p)
		}
	}
	o.Proxies.Keep(all)
}

// bind gives each service its pool, and drops the state that none of them needs. The caller holds mu.
func (ps *Pools) bind(options *Options) {
	if ps.closed {
		return
	}
	health, lookups := ps.health, ps.lookups
	ps.health, ps.lookups, ps.checked = make(map[healthKey]*passiveHealth, len(health)), map[lookupKey]*lookup{}, nil
	for _, s := range ps.services {
		ps.bindService(s, health, lookups, options)
	}
	for key, l := range lookups {
		if ps.lookups[key] == nil {
			l.stop()
		}
	}
	if ps.timer == nil && len(ps.checked) > 0 {
		ps.timer = time.AfterFunc(monitorInterval, ps.monitor)
	}
}

// bindService replaces the pool of a service, unless it is up to date.
func (ps *Pools) bindService(s *Service, oldHealth map[healthKey]*passiveHealth, oldLookups map[lookupKey]*lookup, options *Options) {
	p := s.pool.Load()
	var lookups []*lookup
	var results []*lookupResult
	for _, t := range s.targets {
		if key, ok := s.lookupKey(t, options); ok {
			if ps.lookups[key] = cmp.Or(ps.lookups[key], oldLookups[key]); ps.lookups[key] == nil {
				ps.lookups[key] = startLookup(key, ps.log, ps.rediscovered)
			}
			lookups, results = append(lookups, ps.lookups[key]), append(results, ps.lookups[key].result.Load())
		}
	}
	same := func(a, b *lookupResult) bool { return slices.Equal(a.endpoints, b.endpoints) }
	if !p.bound || !slices.Equal(lookups, p.lookups) || !slices.EqualFunc(results, p.results, same) {
		if !p.bound && s.auth != nil {
			s.auth.pools = ps
		}
		p = s.newPool(lookups, results)
		for _, t := range p.targets {
			key := healthKey{s.Resource.Namespace, s.Resource.Name, t.label(), t.Dial}
			if t.health = cmp.Or(ps.health[key], oldHealth[key]); t.health == nil {
				t.health = &passiveHealth{key: key, logger: ps.log}
			}
			ps.health[key] = t.health
		}
		s.pool.Store(p)
	}
	for _, t := range p.targets {
		ps.health[t.health.key] = t.health
	}
	if p.proxied != nil && s.checks {
		ps.checked = append(ps.checked, s)
	}
}

// Close ends discovery and monitoring.
func (ps *Pools) Close() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, l := range ps.lookups {
		l.stop()
	}
	ps.closed, ps.checked = true, nil
}

func (ps *Pools) log() *zap.Logger { return ps.options.Load().Logger }
