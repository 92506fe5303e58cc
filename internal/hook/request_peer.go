package hook

import (
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// Peer tells fetch who sent the request. It records that at its first call, which must therefore come before any
// background work, and before a script changes the X-Forwarded-* headers. Most requests need no call.
func (f *frame) Peer() *fetch.Peer {
	if f.peer == nil {
		route := f.scope.info.Route
		f.peer = fetch.NewPeer(f.scope.r, route != nil && route.ForwardPrefix)
	}
	return f.peer
}

// Peer delegates to the frame of the running hook.
func (s sharedScope) Peer() *fetch.Peer { return s.f.Peer() }

// forwardedSet is a bit set of those X-Forwarded-* headers that scripts may set to a constant, such as "https", which
// the client may happen to send too. X-Forwarded-For is not among them, because an equal address is no coincidence.
type forwardedSet uint8

const (
	forwardedProto forwardedSet = 1 << iota
	forwardedHost
	forwardedPrefix
)

func forwardedSetOf(header string) forwardedSet {
	switch header {
	case "X-Forwarded-Proto":
		return forwardedProto
	case "X-Forwarded-Host":
		return forwardedHost
	case "X-Forwarded-Prefix":
		return forwardedPrefix
	}
	return 0
}

// NoteForwarded records that the script has read one of the request's X-Forwarded-* headers.
func (f *frame) NoteForwarded(header string) {
	f.forwardedHeadersRead |= forwardedSetOf(header)
	if !f.background.onlyBackgroundRemains() { // the script may pass the value to a later hook
		f.scope.info.State.forwardedRead |= f.forwardedHeadersRead
	}
}

// NoteForwarded records the read for the running hook.
func (s sharedScope) NoteForwarded(header string) { s.f.NoteForwarded(header) }

// MayHaveCopied reports whether the script can know the client's value of an X-Forwarded-* header. That is always
// assumed for a header that [forwardedSet] does not track.
func (f *frame) MayHaveCopied(header string) bool {
	set := forwardedSetOf(header)
	return set == 0 || f.forwardedHeadersRead&set != 0
}

// MayHaveCopied always returns true, because it is unknown what the request that created the callback has read.
func (sharedScope) MayHaveCopied(string) bool { return true }

// BeforeRead implements headers.Watcher.
func (*requestView) BeforeRead() {}

// BeforeWrite implements headers.Watcher.
func (v *requestView) BeforeWrite(name string) {
	(*frame)(v).checkRequestIsWritable()
	if strings.HasPrefix(name, "X-Forwarded-") {
		(*frame)(v).Peer() // records the client's values before they change
	}
	if s := v.requestState(); s != nil {
		s.writtenHeaders = s.writtenHeaders.with(name)
	}
}
