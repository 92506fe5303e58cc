package gateway

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Rehearser runs plans of a gateway on an engine whose host modules have no effect. It counts for nobody, and logs
// nothing.
type Rehearser struct {
	live *Gateway
	own  *Gateway

	mu      sync.Mutex
	options *Options // of live
	trial   *Trial
	plans   map[*Plan]*Plan
	units   map[unitKey]*code
	after   []func()
}

// Rehearser returns the one of a candidate. [Gateway.Dry] must be set.
func (g *Gateway) Rehearser(id string) *Rehearser {
	g.rehearsing.Lock()
	defer g.rehearsing.Unlock()
	if g.rehearsers == nil {
		g.rehearsers = map[string]*Rehearser{}
	}
	if g.rehearsers[id] == nil {
		g.rehearsers[id] = &Rehearser{live: g, own: g.Dry(), plans: map[*Plan]*Plan{}, units: map[unitKey]*code{}}
	}
	return g.rehearsers[id]
}

// EndRehearsal lets go of what the rehearsal of a candidate has needed.
func (g *Gateway) EndRehearsal(id string) {
	g.rehearsing.Lock()
	r := g.rehearsers[id]
	delete(g.rehearsers, id)
	g.rehearsing.Unlock()
	if r == nil {
		return
	}
	r.mu.Lock()
	after := r.after
	for _, c := range r.units {
		c.close()
	}
	r.mu.Unlock()
	for _, f := range after {
		f()
	}
}

// After has f called when the rehearsal has ended.
func (r *Rehearser) After(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.after = append(r.after, f)
}

// Match is m for [Rehearser.Serve].
func (r *Rehearser) Match(t *Trial, m Match) Match {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.live.options.Load(); r.options != now {
		r.options = now
		options := *now
		options.Logger, options.Proxies, options.Policies, options.Scripted = zap.NewNop(), nil, nil, nil
		r.own.Configure(options)
	}
	if r.trial != t {
		r.trial = t
		clear(r.plans)
	}
	plan := r.plans[m.Plan]
	if plan == nil {
		plan = r.plan(m.Plan)
		r.plans[m.Plan] = plan
	}
	m.Plan = plan
	return m
}

// plan is a copy whose scripts, services and counters are those of the rehearser.
func (r *Rehearser) plan(p *Plan) *Plan {
	own := *p
	own.stats = new(RouteStats)
	if p.service != nil {
		service := *p.service
		service.turn, service.stats = new(atomic.Uint32), new(ServiceStats)
		service.replayed, service.pool = true, new(atomic.Pointer[pool])
		configured := &pool{proxied: service.proxied}
		for _, t := range service.targets {
			plain := *t
			plain.auth = nil
			configured.targets = append(configured.targets, &plain)
		}
		service.pool.Store(configured)
		own.service = &service
	}
	if p.code != nil {
		own.code = r.unit(p.modules)
	}
	if p.chain != nil {
		chain := *p.chain
		chain.Scripts = slices.Clone(chain.Scripts)
		for i, s := range chain.Scripts {
			if s != nil {
				chain.Scripts[i] = &Script{code: r.unit(s.modules), modules: s.modules, names: s.names, options: s.options}
			}
		}
		own.chain = &chain
	}
	return &own
}

func (r *Rehearser) unit(modules []*resource.Module) *code {
	key := keyOf(modules)
	if r.units[key] == nil {
		r.units[key] = r.own.newCode(modules, nil)
	}
	return r.units[key]
}

// Serve is [Gateway.Serve] for a match of this rehearser.
func (r *Rehearser) Serve(w http.ResponseWriter, req *http.Request, m Match, client string, trace *Trace, fw Forwarder) error {
	return r.own.Serve(w, req, m, client, trace, fw)
}

// Settle waits for the ctx.waitUntil tasks of replays, and reports whether they have ended before ctx.
func (r *Rehearser) Settle(ctx context.Context) bool { return r.own.tasks.wait(ctx) == 0 }

// SameCode reports whether two matches run the same modules.
func (m Match) SameCode(other Match) bool {
	return m.Plan.code == other.Plan.code &&
		slices.EqualFunc(m.Plan.chain.scripts(), other.Plan.chain.scripts(), func(a, b *Script) bool { return a.code == b.code })
}

// FromFirst has the exchange begin with the first of its upstreams, whoever's turn it is.
func (x *Exchange) FromFirst() { x.turn = 0 }

// Upstreams are the addresses that the exchange can choose from.
func (x *Exchange) Upstreams() []string {
	all := map[string]bool{}
	for _, t := range x.targets {
		all[t.Scheme+"://"+t.Dial] = true
	}
	return slices.Sorted(maps.Keys(all))
}

// Settings are the fields of the service that can change a response without showing in the request, by name. A field
// that is added to services is among them unless it is excluded here.
func (x *Exchange) Settings() (map[string]string, error) {
	s := x.plan.service
	var fields map[string]json.RawMessage
	data, err := resource.Encode(s.res)
	if err == nil {
		err = json.Unmarshal(data, &fields)
	}
	all := map[string]string{}
	for name, value := range fields {
		all[name] = string(value)
	}
	for _, name := range [...]string{"name", "namespace", "tags", "use", "hideDGateHeaders", "disableQueryParams", "urls", "proxy"} {
		delete(all, name)
	}
	if proxy, ok := fields["proxy"]; ok {
		all["proxy settings"] = string(proxy)
	}
	if x.targets[0].Transport.Scripted {
		delete(all, "credential")
		delete(all, "clientCertificate")
		return all, err
	}
	if len(s.res.URLs) > 1 { // the request shows only the first
		all["urls"] = string(fields["urls"])
	}
	if s.auth != nil && s.auth.overlay != nil && slices.ContainsFunc(credentialKeys(s.res), s.auth.overlay.Changes) {
		all["secret"] = "changed"
	}
	return all, err
}
