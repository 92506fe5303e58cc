package upstream

import "slices"

// retireTrackers stops the health checks of those trackers in before that are no longer in use, and keeps them for
// [Pools.Draining]. Even an idle one stays until the next call, because a request that has the old pool may still
// choose it. The caller holds mu.
func (ps *Pools) retireTrackers(before map[trackerKey]*tracker) {
	ps.retired = slices.DeleteFunc(ps.retired, func(tr *tracker) bool { return tr.requestsInFlight() == 0 })
	for key, tr := range before {
		if ps.health[key] == nil {
			tr.stopChecks()
			ps.retired = append(ps.retired, tr)
		}
	}
}

// Draining counts the requests in flight to each address that a service no longer has.
func (ps *Pools) Draining(s *Service) map[string]int {
	ps.mu.Lock()
	defer ps.mu.Unlock()

	requests := map[string]int{}
	for _, tr := range ps.retired {
		isOfService := tr.key.namespace == s.Resource.Namespace && tr.key.service == s.Resource.Name
		if n := tr.requestsInFlight(); isOfService && n > 0 {
			requests[tr.key.address] += n
		}
	}

	for _, t := range s.pool.Load().targets {
		delete(requests, t.Dial)
	}
	return requests
}
