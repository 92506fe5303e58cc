package upstream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// This file implements discoveryMaxAge. Services with different limits share a lookup, which keeps its last addresses
// while DNS fails. Each service leaves out those that are too old for it.

var errLookupPending = errors.New("DNS has not responded")

// usableResult returns the result of a lookup without the addresses that have exceeded the service's discoveryMaxAge.
func (s *Service) usableResult(l *lookup) *lookupResult {
	result := l.result.Load()
	if s.Resource.DiscoveryMaxAge == 0 {
		return result
	}
	return result.confirmedWithin(time.Duration(s.Resource.DiscoveryMaxAge))
}

// confirmedWithin returns the part of r that DNS has confirmed within maxAge. If that is not all, its error says so.
func (r *lookupResult) confirmedWithin(maxAge time.Duration) *lookupResult {
	isTooOld := func(e endpoint) bool { return time.Since(e.confirmed) >= maxAge }
	if !slices.ContainsFunc(r.endpoints, isTooOld) {
		return r
	}

	recent := slices.DeleteFunc(slices.Clone(r.endpoints), isTooOld)
	expired := len(r.endpoints) - len(recent)
	err := fmt.Errorf(
		"%w; discoveryMaxAge (%s) has dropped %d of %d addresses",
		cmp.Or(r.err, errLookupPending), maxAge, expired, len(r.endpoints),
	)

	// If only backups are left, normalizing gives them the best priority.
	return &lookupResult{endpoints: normalizeEndpoints(recent), err: err, expired: expired}
}

// mayHaveExpired reports whether some service may have dropped an address of r.
func (r *lookupResult) mayHaveExpired() bool {
	return r.confirmedWithin(resource.MinDiscoveryMaxAge).expired > 0
}

// scheduleExpiry has the services bound again when the first address in use could exceed its discoveryMaxAge. That
// takes a timer, because a lookup can hang for longer than the limit. The caller holds mu.
func (ps *Pools) scheduleExpiry() {
	if ps.expiry != nil {
		ps.expiry.Stop()
	}
	if ps.nextExpiry.IsZero() {
		return
	}
	ps.expiry = time.AfterFunc(time.Until(ps.nextExpiry), ps.applyDiscoveredAddresses)
}

// noteExpiry moves ps.nextExpiry forward if an address that a service uses expires before it. The caller holds mu.
func (ps *Pools) noteExpiry(s *Service, usable *lookupResult) {
	if s.Resource.DiscoveryMaxAge == 0 {
		return
	}

	for _, e := range usable.endpoints {
		expires := e.confirmed.Add(time.Duration(s.Resource.DiscoveryMaxAge))
		if ps.nextExpiry.IsZero() || expires.Before(ps.nextExpiry) {
			ps.nextExpiry = expires
		}
	}
}

// expiredURLs returns the label of each URL that has lost all its addresses in p, because they are too old or its name
// is gone. A name that has never resolved has lost none.
func (s *Service) expiredURLs(p *pool) (labels []string) {
	results := p.results // one for each URL with a host name, or none without discovery
	for _, configured := range s.targets {
		if len(results) == 0 || !configured.Transport.Named {
			continue
		}

		result := results[0]
		results = results[1:]
		if result.expired > 0 && len(result.endpoints) == 0 {
			labels = append(labels, configured.label())
		}
	}
	return labels
}

// logExpired logs the addresses that a new pool of a service has left out.
func (ps *Pools) logExpired(s *Service, p *pool) {
	for _, result := range p.results {
		if result.expired > 0 {
			ps.log().Warn(
				"discovered addresses have expired", zap.Stringer("service", s.Resource.Key()), zap.Error(result.err),
			)
		}
	}
}
