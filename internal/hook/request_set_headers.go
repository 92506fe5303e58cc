package hook

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

// headerField is one line of a header.
type headerField struct{ name, value string }

// TrackSetHeaders makes s remember the request headers that steps and hooks set from now on. The request alone does
// not show that if the client has sent the same value.
func (s *State) TrackSetHeaders() { s.bags().tracksSetHeaders = true }

// NoteSetHeader records that a step or a hook has replaced the values of a request header. It does nothing before
// [State.TrackSetHeaders].
func (s *State) NoteSetHeader(name string, values []string) {
	if s.kept == nil || !s.kept.tracksSetHeaders {
		return
	}

	for _, value := range values {
		if !s.HasSetHeader(name, value) {
			s.kept.setHeaders = append(s.kept.setHeaders, headerField{name, value})
		}
	}
}

// HasSetHeader reports whether [State.NoteSetHeader] has recorded a value of a header.
func (s *State) HasSetHeader(name, value string) bool {
	return s.kept != nil && slices.Contains(s.kept.setHeaders, headerField{name, value})
}

var _ headers.SetWatcher = (*requestView)(nil)

// AfterSet implements [headers.SetWatcher].
func (v *requestView) AfterSet(name string, values []string) {
	if !v.late.begun() { // background work must not access the State
		v.s.info.State.NoteSetHeader(name, values)
	}
}
