package upstream

import "time"

// Health is the state of a service's upstreams.
type Health struct {
	// Checks are the kinds of health checks that the service has: active, passive, both or none.
	Checks []string
	// Upstreams are in the order of the service's URLs.
	Upstreams []TargetHealth
	// Discovery is why the last lookup has failed, or "".
	Discovery string
	// Secrets is what is wrong with the credential or the client certificate, or "".
	Secrets string
}

// TargetHealth is the state of one upstream.
type TargetHealth struct {
	// URL is that of the service.
	URL string
	// Label is URL without its query, for logs and metrics.
	Label string
	// Address is the host:port that is dialed.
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

// Health reports the state of a service's upstreams on this node. It leaves Secrets empty.
func (ps *Pools) Health(s *Service) Health {
	p := s.pool.Load()
	checks := ps.checks(p)
	h := Health{Checks: checks.Checks}
	if err := p.lookupError(); err != nil {
		h.Discovery = err.Error()
	}
	for i, t := range p.targets {
		up := TargetHealth{URL: t.url, Address: t.Dial, Healthy: true}
		var checked *TargetHealth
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
func (ps *Pools) checks(p *pool) Health {
	proxies := ps.options.Load().Proxies
	if p.proxied == nil || proxies == nil {
		return Health{}
	}
	h, _ := proxies.Health(p.proxied) // it has just been replaced, or its failure has been logged
	return h
}

// monitorInterval is how often the results of Caddy's health checks are read. It reports no changes of passive ones.
const monitorInterval = time.Second

// monitor logs the changes in the results of health checks.
func (ps *Pools) monitor() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	seen := map[*passiveHealth]bool{} // a canary's service shares its upstreams with the live one
	for _, s := range ps.checked {
		p := s.pool.Load()
		for i, up := range ps.checks(p).Upstreams {
			if u := p.targets[i].health; !seen[u] {
				seen[u] = true
				u.noteVerdict(up.Healthy)
			}
		}
	}
	if len(ps.checked) == 0 {
		ps.timer = nil
		return
	}
	ps.timer.Reset(monitorInterval)
}

// Watched reports whether anything is known about the upstreams: they have been used, or are checked or discovered.
func (s *Service) Watched() bool {
	return s.Stats.used.Load() || s.checks || s.Resource.Discovery != ""
}
