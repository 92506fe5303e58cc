package upstream

import (
	"context"
	"net/url"
	"slices"
	"strings"
)

// directory has the targets of a pool by the URLs under which scripts know them.
type directory struct {
	addresses []string
	targets   []*Target          // one for each address
	byAddress map[string]*Target // also by [Target.normalizedURL]
}

// addressDirectory returns the directory of the pool, and builds it on first use. It lists the targets by SRV priority.
func (p *pool) addressDirectory() *directory {
	if d := p.cachedDirectory.Load(); d != nil {
		return d
	}

	d := &directory{byAddress: make(map[string]*Target, len(p.targets))}
	byPriority := func(a, b *Target) int { return a.priority - b.priority }
	for _, t := range slices.SortedStableFunc(slices.Values(p.targets), byPriority) {
		if address := t.urlForScripts(); d.byAddress[address] == nil {
			d.addresses = append(d.addresses, address)
			d.targets = append(d.targets, t)
			d.byAddress[address] = t
		}
	}

	// Normalized spellings come second, so that they never replace an exact address.
	for _, t := range d.targets {
		if key := t.normalizedURL(); d.byAddress[key] == nil {
			d.byAddress[key] = t
		}
	}

	// If several goroutines have built one, all return the same.
	p.cachedDirectory.CompareAndSwap(nil, d)
	return p.cachedDirectory.Load()
}

// urlForScripts returns the URL under which scripts know the target: the service's URL, with the host and port of an
// instance or a discovered address in place of its own.
func (t *Target) urlForScripts() string {
	if t.Dial == t.origin || t.Transport.Socket != "" {
		return t.url
	}
	u, _ := url.Parse(t.url) // Compile has parsed it
	u.Host = t.Dial
	return u.String()
}

// normalizedURL returns the target's URL in a form that is equal for all its spellings, such as with and without a
// default port or a final slash.
func (t *Target) normalizedURL() string {
	u := url.URL{Scheme: t.Scheme, Host: strings.ToLower(t.Dial), Path: strings.TrimSuffix(t.path, "/")}
	u.RawQuery = t.query
	return u.String()
}

// Addresses returns the URLs of the service's current upstreams, whatever their health. The slice is the same until
// they change, and must not be modified. It waits if discovery has not yet found the first ones.
func (s *Service) Addresses(ctx context.Context) []string {
	return s.awaitPool(ctx).addressDirectory().addresses
}

// HasAddress reports whether [Request.PreferredAddresses] can name an address.
func (s *Service) HasAddress(address string) bool {
	return s.findTarget(s.pool.Load().addressDirectory(), address) != nil
}

// findTarget returns the target with an address, or nil.
func (s *Service) findTarget(d *directory, address string) *Target {
	if t := d.byAddress[address]; t != nil {
		return t
	}

	if !strings.Contains(address, "://") { // as when a script returns a single URL
		address = "http://" + address
	}
	if u, err := url.Parse(address); err == nil {
		if t, err := s.newTarget(u); err == nil {
			return d.byAddress[t.normalizedURL()]
		}
	}
	return nil
}

// targetsAt returns the targets with the given addresses, in that order and each once. Unknown ones are left out.
func (s *Service) targetsAt(p *pool, addresses []string) []*Target {
	if s.original != nil { // s is a rehearsal's copy of the service s.original
		return s.original.targetsAtInReplay(addresses)
	}

	d := p.addressDirectory()
	if slices.Equal(addresses, d.addresses) { // the addresses are the directory's own, in the same order
		return d.targets
	}

	capacity := min(len(addresses), len(d.targets))
	targets := make([]*Target, 0, capacity)
	seen := make(map[*Target]bool, capacity)
	for _, address := range addresses {
		if t := s.findTarget(d, address); t != nil && !seen[t] {
			targets = append(targets, t)
			seen[t] = true
		}
	}
	return targets
}

// targetsAtInReplay is like targetsAt, but returns copies of the targets without health and credentials. A replayed
// hook sees the real addresses, so that a rehearsal shows which requests a new balancer moves.
func (s *Service) targetsAtInReplay(addresses []string) (targets []*Target) {
	for _, t := range s.targetsAt(s.pool.Load(), addresses) {
		clone := *t
		clone.health = nil
		clone.baseline = nil
		clone.auth = nil
		targets = append(targets, &clone)
	}
	return targets
}
