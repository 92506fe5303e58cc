package watch

import (
	"sync"
)

// Set has files that are discovered while a watch runs. The zero value is empty, and it is safe for concurrent use.
type Set struct {
	mu    sync.Mutex
	known map[string]bool
	names []string
	first []Stamp // of names, when they were added
}

// Add adds a file, which need not exist. Call it before reading the file, so that no change is missed.
func (s *Set) Add(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known[name] {
		return
	}
	if s.known == nil {
		s.known = map[string]bool{}
	}
	s.known[name] = true
	s.names, s.first = append(s.names, name), append(s.first, Files([]string{name})...)
}

// Stamps returns the stamps of the files that changed since they were added. Adding a file is thus not a change.
func (s *Set) Stamps() (changed []Stamp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, now := range Files(s.names) {
		if now != s.first[i] {
			changed = append(changed, now)
		}
	}
	return changed
}
