package hook

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// The request's headers describe the body that the upstream gets. A script may see another: its body is decoded, and
// stays the same if a later module replaces the upstream's. This file finds the headers for the script's body.

// passedOnBody describes the request body at the time when a module passed the request to the next step.
type passedOnBody struct {
	version         uint16 // State.bodyVersion
	contentType     []string
	contentEncoding []string
}

// noteBodyPassedOn saves the headers that a later module would overwrite by replacing the body.
func (s *Scope) noteBodyPassedOn() {
	s.body.passedOn = &passedOnBody{
		version:         s.info.State.bodyVersion,
		contentType:     s.r.Header["Content-Type"],
		contentEncoding: s.r.Header["Content-Encoding"],
	}
}

// bodyHeader returns headers that describe this module's request body, before it is decoded.
func (s *Scope) bodyHeader() http.Header {
	passedOn := s.body.passedOn
	if passedOn == nil || passedOn.version == s.info.State.bodyVersion {
		return s.r.Header
	}
	return http.Header{"Content-Type": passedOn.contentType, "Content-Encoding": passedOn.contentEncoding}
}

// RequestBody implements [fetch.RequestScope].
func (f *frame) RequestBody() *fetch.IncomingBody {
	f.CheckAccess()
	s := f.scope
	body := &fetch.IncomingBody{Data: s.body.readOrThrow(f)}

	own := s.bodyHeader()
	for _, name := range append(encodingHeaderNames[:], "Content-Type") {
		header := fetch.BodyHeader{Name: name, OnRequest: slices.Clone(s.r.Header[name])}
		if !slices.Equal(own[name], s.body.beforeDecoding[name]) {
			header.ForData = slices.Clone(own[name])
		}
		body.Headers = append(body.Headers, header)
	}
	return body
}

// RequestBody delegates to the frame of the running hook.
func (s sharedScope) RequestBody() *fetch.IncomingBody { return s.f.RequestBody() }
