package domaintls

import (
	"sync"
	"sync/atomic"
)

// maxPatterns bounds the size of seenPatterns. Entries are derived from the patterns and certificates of stored
// domains.
const maxPatterns = 1 << 17

// seenPatterns is a bounded set of the hosts for which a domain has provided a certificate. Each entry is an exact
// name, or a suffix such as ".example.com" that stands for a wildcard.
type seenPatterns struct {
	all   sync.Map // a set of strings
	count atomic.Int64
}

// has reports whether name or one of its suffixes is in the set.
func (s *seenPatterns) has(name string) bool {
	if s.count.Load() == 0 {
		return false
	}
	if _, ok := s.all.Load(name); ok {
		return true
	}

	for i := range len(name) {
		if name[i] != '.' {
			continue
		}
		if _, ok := s.all.Load(name[i:]); ok {
			return true
		}
	}
	return false
}

// add inserts a pattern, evicting an arbitrary other one if the set is full.
func (s *seenPatterns) add(pattern string) {
	if _, loaded := s.all.LoadOrStore(pattern, struct{}{}); loaded {
		return
	}
	if s.count.Add(1) <= maxPatterns {
		return
	}
	s.all.Range(func(other, _ any) bool {
		if other == pattern {
			return true
		}
		if _, deleted := s.all.LoadAndDelete(other); deleted {
			s.count.Add(-1)
		}
		return false
	})
}
