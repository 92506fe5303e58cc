package upstream

import "time"

// Health is the state of a service's upstreams.
type Health struct {
	// Checks are the kinds of health checks that the service has: active, passive, both or none.
	Checks []string
	// Upstreams are in the order of the service's URLs.
	Upstreams []TargetHealth
	// Expired are the labels of the URLs that have no upstream, because discoveryMaxAge has dropped their addresses.
	Expired []string
	// Draining is the result of [Pools.Draining].
	Draining map[string]int
	// Discovery is why the last lookup has failed, or "".
	Discovery string
	// Secrets is what is wrong with the credential or the client certificate, or "".
	Secrets string
}

// TargetHealth is the state of one upstream.
type TargetHealth struct {
	// URL is the service's URL that the upstream comes from.
	URL string
	// Label is URL without its query, for logs and metrics.
	Label string
	// Address is the host:port that is dialed.
	Address string
	// Healthy is false while the upstream is skipped, deserted or ejected.
	Healthy bool
	// Ejected reports that it fails the service's health checks.
	Ejected bool
	// LastResort reports that it is ejected, but has since passed an active check, and gets the requests that no other
	// upstream can take.
	LastResort bool
	// Error says why it is not healthy.
	Error string
	// Since is when it stopped being healthy, if that is known.
	Since time.Time
	// Requests counts the requests in flight.
	Requests int
	// Counted is the number of failures that passive checks remember.
	Counted int
	// Fails counts the failures since the last success, or is Counted if that is more.
	Fails int
	// Failures counts all failed attempts.
	Failures uint64
}

// Health reports the state of the service's upstreams on this node. It leaves Secrets and Draining empty.
func (s *Service) Health() Health {
	p := s.pool.Load()
	h := Health{Checks: s.settings.checkKinds(), Upstreams: healthOf(p.targets), Expired: s.expiredURLs(p)}
	if err := s.discoveryError(p); err != nil {
		h.Discovery = err.Error()
	}
	return h
}

// Health reports the state of the upstreams.
func (p *Proxied) Health() Health { return Health{Upstreams: healthOf(p.Targets)} }

func healthOf(targets []*Target) (all []TargetHealth) {
	for _, t := range targets {
		up := TargetHealth{URL: t.url, Address: t.Dial, Healthy: true}
		if t.health != nil {
			t.health.describe(&up)
		}
		all = append(all, up)
	}
	return all
}

// HasKnownHealth reports whether anything is known about the upstreams: they have been used, or are checked or
// discovered.
func (s *Service) HasKnownHealth() bool {
	dynamic := s.Resource.Discovery != "" || s.Resource.Instances != ""
	return s.Stats.used.Load() || s.settings.checkKinds() != nil || dynamic
}
