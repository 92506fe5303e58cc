package request

import (
	"net/http"
	"slices"
)

// NoteVerifiedHeader records that an authentication policy has replaced or removed a request header. That matters only
// for a directive of a site, which runs before the gateway removes the client's identity headers.
func (s *State) NoteVerifiedHeader(name string) {
	if s.Chain == nil {
		optional := s.ensureOptional()
		optional.verifiedHeaders = append(optional.verifiedHeaders, http.CanonicalHeaderKey(name))
	}
}

// DirectiveHasSetHeader reports whether a directive of DGate, such as dgate_jwt or dgate_js, has replaced the client's
// values of a request header. The name must be canonical.
func (s *State) DirectiveHasSetHeader(r *http.Request, name string) bool {
	if s.optional != nil && slices.Contains(s.optional.verifiedHeaders, name) {
		return true
	}
	return s.Script.WroteHeader(name) && len(r.Header[name]) == 1 // with more, the hook may have added to the client's
}
