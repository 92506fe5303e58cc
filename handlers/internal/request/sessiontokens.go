package request

import (
	"net/http"
	"slices"
	"strings"
)

// AddSessionToken records that a step has put a token of the user's login session into a request header.
func (s *State) AddSessionToken(token string) {
	optional := s.ensureOptional()
	optional.sessionTokens = append(slices.Clip(optional.sessionTokens), token) // clones share the array
}

// HasSessionToken reports whether [State.AddSessionToken] was called.
func (s *State) HasSessionToken() bool {
	return s.optional != nil && len(s.optional.sessionTokens) > 0
}

// WithholdSessionTokens removes the headers that have a token of [State.AddSessionToken], for a request to a third
// party. A header stays if a later step has replaced the token.
func (s *State) WithholdSessionTokens(header http.Header) {
	if !s.HasSessionToken() {
		return
	}

	isToken := func(value string) bool {
		return slices.Contains(s.optional.sessionTokens, strings.TrimPrefix(value, "Bearer "))
	}
	for name, values := range header {
		if slices.ContainsFunc(values, isToken) {
			delete(header, name)
		}
	}
}
