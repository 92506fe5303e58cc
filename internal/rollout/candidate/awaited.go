package candidate

import "slices"

// Calls counts the requests that a canary has sent upstream with one of its awaited changes: those, such as a new
// address or credential, that must be tried before the canary can pass.
type Calls struct {
	Requests  uint64 `json:"requests"`
	Succeeded uint64 `json:"succeeded"`
}

func (c Calls) plus(other Calls) Calls {
	return Calls{Requests: c.Requests + other.Requests, Succeeded: c.Succeeded + other.Succeeded}
}

// areSufficient reports whether the calls have tested an address or a credential. One success shows that it works. A
// single error or redirect proves nothing either way, so it takes enough of those for the [Judge] to decide.
func (c Calls) areSufficient() bool { return c.Succeeded > 0 || c.Requests >= minFinalTestFailures }

// stillAwaited returns the awaited changes that do not have sufficient calls yet.
func (r *Record) stillAwaited(counts *Counts) []string {
	return slices.DeleteFunc(slices.Clone(r.Awaited), func(name string) bool {
		if r.ByAttempts {
			return r.isTried(name, counts)
		}
		return counts.Calls[name].areSufficient()
	})
}

// CountUpstreamCall counts a request of the canary for each of the named changes.
func (t *Tally) CountUpstreamCall(names []string, succeeded bool) {
	one := Calls{Requests: 1}
	if succeeded {
		one.Succeeded = 1
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		t.calls[name] = t.calls[name].plus(one)
	}
}
