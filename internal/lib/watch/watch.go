// Package watch reports when files change. It polls them, which works on every file system.
package watch

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Watch polls files in a goroutine.
type Watch struct {
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// Stamp identifies a version of a file.
type Stamp struct {
	name     string
	modified time.Time
	size     int64
}

// StampsOf returns the stamps of some files. If a file cannot be examined, its stamp has only the name.
func StampsOf(names []string) []Stamp {
	stamps := make([]Stamp, len(names))
	for i, name := range names {
		stamps[i].name = name
		if info, err := os.Stat(name); err == nil {
			stamps[i] = Stamp{name: name, modified: info.ModTime(), size: info.Size()}
		}
	}
	return stamps
}

// StampsBelow returns the stamps of the files in and below folders whose base names are wanted. It skips hidden files
// and folders, and node_modules.
func StampsBelow(wanted func(name string) bool, folders ...string) []Stamp {
	var names []string
	for _, folder := range folders {
		_ = filepath.WalkDir(folder, func(path string, entry os.DirEntry, err error) error {
			if err != nil {
				return nil // it has been deleted meanwhile
			}

			isHidden := path != folder && strings.HasPrefix(entry.Name(), ".")
			isSkipped := isHidden || entry.Name() == "node_modules"
			if isSkipped && entry.IsDir() {
				return filepath.SkipDir
			}
			if !isSkipped && !entry.IsDir() && wanted(entry.Name()) {
				names = append(names, path)
			}
			return nil
		})
	}
	return StampsOf(names)
}

// Changed returns the names of the files that differ between two lists, or are in only one.
func Changed(before, now []Stamp) (names []string) {
	for _, pair := range [][2][]Stamp{{before, now}, {now, before}} {
		for _, s := range pair[0] {
			if !slices.Contains(pair[1], s) && !slices.Contains(names, s.name) {
				names = append(names, s.name)
			}
		}
	}
	return names
}

// Start calls poll after each pause, to get the current stamps. It calls changed when they differ from the initial
// ones, or from those at its last call, and have stayed the same for one pause, because editors write a file in several
// steps.
func Start(pause time.Duration, initial []Stamp, poll func() []Stamp, changed func(context.Context)) *Watch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watch{cancel: cancel}
	w.done.Go(func() {
		tick := time.NewTicker(pause)
		defer tick.Stop()
		reported := initial
		previous := initial

		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}

			current := poll()
			if !slices.Equal(current, reported) && slices.Equal(current, previous) {
				reported = current
				changed(ctx)
			}
			previous = current
		}
	})
	return w
}

// Stop ends the watch, and waits until its goroutine has returned.
func (w *Watch) Stop() {
	w.cancel()
	w.done.Wait()
}

// Set has files that are discovered while a watch runs. The zero value is empty, and it is safe for concurrent use.
type Set struct {
	mu      sync.Mutex
	known   map[string]bool
	names   []string
	initial []Stamp // of names, when they were added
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
	s.names = append(s.names, name)
	s.initial = append(s.initial, StampsOf([]string{name})...)
}

// Stamps returns the stamps of the files that changed since they were added. Adding a file is thus not a change.
func (s *Set) Stamps() (changed []Stamp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, now := range StampsOf(s.names) {
		if now != s.initial[i] {
			changed = append(changed, now)
		}
	}
	return changed
}
