package ratelimit

// Releases up to 0.5.0 have other names for users in the keys of counters and owners. Keys are hashes, so they cannot
// be renamed. Instead, callers read under both names, and write under the one that all nodes read.

// UseFormerNamesWhile makes [Limiter.UsesFormerNames] true until the first time that hasOlderNodes returns false. That
// function reports whether the cluster has nodes of releases up to 0.5.0.
func (l *Limiter) UseFormerNamesWhile(hasOlderNodes func() bool) { l.formerNames.Store(&hasOlderNodes) }

// UsesFormerNames reports whether users must be counted and recorded under the names that 0.5.0 has for them.
func (l *Limiter) UsesFormerNames() bool {
	hasOlderNodes := l.formerNames.Load()
	if hasOlderNodes == nil {
		return false
	}
	if (*hasOlderNodes)() {
		return true
	}
	l.formerNames.CompareAndSwap(hasOlderNodes, nil)
	return false
}
