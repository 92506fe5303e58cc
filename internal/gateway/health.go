package gateway

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// Health is what is known of the upstreams of a service.
type Health struct {
	// Checks are the kinds of health checks that the service has: active, passive, both or none.
	Checks []string
	// Upstreams are in the order of the service's URLs.
	Upstreams []UpstreamHealth
	// Discovery is why the last lookup has failed, or "".
	Discovery string
	// Secrets is what is wrong with the credential or the client certificate, or "".
	Secrets string
}

// UpstreamHealth is what is known of one upstream.
type UpstreamHealth struct {
	// URL is that of the service.
	URL string
	// Label is URL without its query, for logs and metrics.
	Label string
	// Address is what is dialled, host:port.
	Address string
	// Healthy is false while the upstream is skipped, or fails the service's health checks.
	Healthy bool
	// Error says why it is not healthy.
	Error string
	// Since is when it stopped being healthy, if that is known.
	Since time.Time
	// Requests counts those in flight.
	Requests int
	// Fails counts the failures since the last success, or those that passive checks remember if they are more.
	Fails int
	// Failures counts all failed attempts.
	Failures uint64
}

// Health tells how the upstreams of a service are, as far as this node knows.
func (g *Gateway) Health(ctx context.Context, namespace, name string) (Health, error) {
	s, err := g.table.Load().service(namespace, name)
	if err != nil {
		return Health{}, err
	}
	h := g.health(s.pool.Load())
	h.Secrets = s.auth.problem(ctx)
	return h, nil
}

func (g *Gateway) health(p *pool) Health {
	checks := g.checks(p)
	h := Health{Checks: checks.Checks}
	if err := p.lookupError(); err != nil {
		h.Discovery = err.Error()
	}
	for i, t := range p.targets {
		up := UpstreamHealth{URL: t.url, Address: t.Dial, Healthy: true}
		var checked *UpstreamHealth
		if i < len(checks.Upstreams) {
			checked = &checks.Upstreams[i]
		}
		if t.health != nil {
			t.health.describe(&up, checked)
		}
		h.Upstreams = append(h.Upstreams, up)
	}
	return h
}

// checks returns the results of the health checks of a service's own proxy, if it has one now.
func (g *Gateway) checks(p *pool) Health {
	proxies := g.options.Load().Proxies
	if p.proxied == nil || proxies == nil {
		return Health{}
	}
	h, _ := proxies.Health(p.proxied) // it has just been replaced, or the log says why it has none
	return h
}

// monitorInterval is how often the results of Caddy's health checks are read. It reports no changes of passive ones.
const monitorInterval = time.Second

// monitor logs the changes in the results of health checks.
func (g *Gateway) monitor() {
	g.swapping.Lock()
	defer g.swapping.Unlock()
	seen := map[*upstream]bool{} // a canary's service shares its upstreams with the live one
	for _, s := range g.pools.checked {
		p := s.pool.Load()
		for i, up := range g.checks(p).Upstreams {
			if u := p.targets[i].health; !seen[u] {
				seen[u] = true
				u.noteVerdict(up.Healthy)
			}
		}
	}
	if len(g.pools.checked) == 0 {
		g.pools.monitor = nil
		return
	}
	g.pools.monitor.Reset(monitorInterval)
}

// Upstreams yields the upstreams of the services that have been used, or that are watched without requests.
func (g *Gateway) Upstreams() iter.Seq2[Names, UpstreamHealth] {
	return func(yield func(Names, UpstreamHealth) bool) {
		for _, n := range g.namespaces() {
			for name, s := range n.services {
				if !s.stats.used.Load() && !s.checks && s.res.Discovery == "" {
					continue
				}
				seen := map[[2]string]bool{} // URLs that differ only in their queries share their state
				for _, up := range g.health(s.pool.Load()).Upstreams {
					key := [2]string{up.Label, up.Address}
					if !seen[key] && !yield(Names{Namespace: n.res.Name, Service: name}, up) {
						return
					}
					seen[key] = true
				}
			}
		}
	}
}

// ServiceProblems lists what is wrong with the secrets, the discovery and the upstreams of all services, in that order.
func (g *Gateway) ServiceProblems(ctx context.Context) []string {
	var secrets, lookups, upstreams []string
	for _, n := range g.namespaces() {
		for name, s := range n.services {
			about := fmt.Sprintf("service %s/%s: ", n.res.Name, name)
			if problem := s.auth.problem(ctx); problem != "" {
				secrets = append(secrets, about+problem)
			}
			h := g.health(s.pool.Load())
			if h.Discovery != "" {
				lookups = append(lookups, fmt.Sprintf("%sdiscovery: %s; %d addresses are in use", about, h.Discovery, len(h.Upstreams)))
			}
			for _, up := range h.Upstreams {
				if !up.Healthy {
					upstreams = append(upstreams, fmt.Sprintf("%supstream %s is unhealthy: %s", about, up.Address, up.Error))
				}
			}
		}
	}
	slices.Sort(secrets)
	slices.Sort(lookups)
	slices.Sort(upstreams)
	return slices.Concat(secrets, lookups, upstreams)
}

// UnhealthyUpstreams yields the unhealthy upstreams and the failures of discovery in the selected namespaces, also those
// of a canary.
func (g *Gateway) UnhealthyUpstreams(selected func(namespace string) bool) iter.Seq[traffic.Upstream] {
	return func(yield func(traffic.Upstream) bool) {
		seen := map[*service]bool{}
		for n := range g.table.Load().served() {
			if !selected(n.res.Name) {
				continue
			}
			for _, s := range n.services {
				if seen[s] {
					continue
				}
				seen[s] = true
				for _, problem := range g.health(s.pool.Load()).problems() {
					if problem.Namespace, problem.Service = n.res.Name, s.res.Name; !yield(problem) {
						return
					}
				}
			}
		}
	}
}

func (h Health) problems() (all []traffic.Upstream) {
	for _, up := range h.Upstreams {
		if !up.Healthy {
			all = append(all, traffic.Upstream{URL: up.Label, Address: up.Address, Since: up.Since.UTC().Truncate(time.Second), Error: up.Error})
		}
	}
	healthy := len(h.Upstreams) - len(all)
	if h.Discovery != "" {
		all = append(all, traffic.Upstream{Error: "discovery: " + h.Discovery})
	}
	for i := range all {
		all[i].Healthy, all[i].Total, all[i].Error = healthy, len(h.Upstreams), traffic.Redact(all[i].Error, "", nil)
	}
	return all
}
