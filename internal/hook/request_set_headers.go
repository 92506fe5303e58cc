package hook

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

// Hooks and steps change a request in place, so it does not show where its headers come from. This file records that,
// for two purposes: logs hide what a module has written, and the llm policy keeps the provider account that a step has
// chosen with a header.

// nameList is a list of header names. It is never modified, so copies of a request can share it.
type nameList struct {
	name string
	next *nameList
}

func (l *nameList) has(name string) bool {
	for ; l != nil; l = l.next {
		if l.name == name {
			return true
		}
	}
	return false
}

// with returns a list that contains name and all names of l.
func (l *nameList) with(name string) *nameList {
	if l.has(name) {
		return l
	}
	return &nameList{name, l}
}

// WroteHeader reports whether a hook has set a request header, or added a value to it. The name must be canonical.
func (s *State) WroteHeader(name string) bool { return s.writtenHeaders.has(name) }

// headerField is one line of a header.
type headerField struct{ name, value string }

// TrackSetHeaders makes s remember the values that steps and hooks give to request headers from now on.
func (s *State) TrackSetHeaders() { s.ensureExtras().tracksSetHeaders = true }

func (s *State) tracksSetHeaders() bool { return s.extras != nil && s.extras.tracksSetHeaders }

// NoteSetHeader records that a step or a hook has replaced the values of a request header with its own. It does
// nothing before [State.TrackSetHeaders].
func (s *State) NoteSetHeader(name string, values []string) {
	if !s.tracksSetHeaders() {
		return
	}

	for _, value := range values {
		if !s.HasSetHeader(name, value) {
			s.extras.setHeaders = append(s.extras.setHeaders, headerField{name, value})
		}
	}
}

// HasSetHeader reports whether [State.NoteSetHeader] has recorded a value of a header.
func (s *State) HasSetHeader(name, value string) bool {
	return s.extras != nil && slices.Contains(s.extras.setHeaders, headerField{name, value})
}

var _ headers.SetWatcher = (*requestView)(nil)

// requestState returns the State of the request, or nil in background work, which must not access it.
func (v *requestView) requestState() *State {
	if v.background.onlyBackgroundRemains() {
		return nil
	}
	return v.scope.info.State
}

// AfterGet implements [headers.SetWatcher].
func (v *requestView) AfterGet(name string) {
	if s := v.requestState(); s != nil && s.tracksSetHeaders() {
		s.extras.readHeaders = s.extras.readHeaders.with(name)
	}
}

// AfterSet implements [headers.SetWatcher]. A script that has read the header may only be writing the client's value
// back, as in a loop over all headers.
func (v *requestView) AfterSet(name string, values []string) {
	if s := v.requestState(); s != nil && s.tracksSetHeaders() && !s.extras.readHeaders.has(name) {
		s.NoteSetHeader(name, values)
	}
}
