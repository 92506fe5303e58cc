package upstream

import (
	"maps"
	"net/netip"
	"slices"
)

// InstanceLists holds addresses by the namespace and the name of their list.
type InstanceLists map[[2]string][]string

// StageInstances replaces the given lists. With replaceAll, it also drops the others. Services get the lists only with
// the next [Pools.Swap] or [Pools.ApplyStagedInstances]. So if one transaction switches a service to another list and
// empties the old one, no request sees an empty list.
func (ps *Pools) StageInstances(lists InstanceLists, replaceAll bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()

	if replaceAll || ps.instances == nil {
		ps.staged = slices.AppendSeq(ps.staged, maps.Keys(ps.instances))
		ps.instances = InstanceLists{}
	}

	for key, addresses := range lists {
		ps.staged = append(ps.staged, key)
		ps.reportInstances(key, ps.instances[key], addresses)
		ps.instances[key] = addresses
		if len(addresses) == 0 {
			delete(ps.instances, key)
		}
	}
}

// ApplyStagedInstances updates the services of the staged lists, and no others. Instances that stay keep their health.
func (ps *Pools) ApplyStagedInstances() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if len(ps.staged) == 0 || ps.closed {
		return
	}

	// A tracker holds the health of one address. Those of the affected services move to oldHealth. bindService takes
	// back those that stay, and the rest are retired.
	var affected []*Service
	oldHealth := map[trackerKey]*tracker{}
	for _, s := range ps.services {
		if s.Resource.Instances != "" && slices.Contains(ps.staged, s.instanceListKey()) {
			affected = append(affected, s)
			for _, t := range s.pool.Load().targets {
				oldHealth[t.health.key] = t.health
				delete(ps.health, t.health.key)
			}
		}
	}

	ps.staged = nil
	options := ps.options.Load()
	for _, s := range affected {
		ps.bindService(s, oldHealth, nil, options) // nil: a service with instances has no DNS lookups
	}

	ps.retireTrackers(oldHealth)
	if slices.ContainsFunc(affected, func(s *Service) bool { return s.ownProxy != nil }) {
		options.retainOnlyProxiesOf(ps.services)
	}
	ps.startChecks()
}

// instanceListKey returns the service's key in [InstanceLists].
func (s *Service) instanceListKey() [2]string {
	return [2]string{s.Resource.Namespace, s.Resource.Instances}
}

// instancesOf returns the addresses of the service's list of instances, or nil if it has none. Without
// options.AllowsDiscovery, the gateway is offline and can reach only the address of the service's URL, so that address
// is returned. The caller holds ps.mu.
func (ps *Pools) instancesOf(s *Service, options *Options) []string {
	switch {
	case s.Resource.Instances == "":
		return nil
	case !options.AllowsDiscovery:
		return []string{s.targets[0].Dial}
	}
	return ps.instances[s.instanceListKey()]
}

// atInstances returns one copy of t for each address of a list.
func (t *Target) atInstances(addresses []string) []*Target {
	template := t.atEndpoint(endpoint{}, false /* srv */)
	targets := make([]*Target, len(addresses))
	for i, address := range addresses {
		_, parseErr := netip.ParseAddrPort(address)
		targets[i] = new(*template)
		targets[i].Dial = address
		targets[i].Transport.Named = parseErr != nil // the address has a host name, not an IP
	}
	return targets
}
