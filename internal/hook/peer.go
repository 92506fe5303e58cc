package hook

import (
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// Peer tells fetch who sent the request. The first call must precede background work, and a script's changes to the
// X-Forwarded-* headers. Most requests need no call.
func (f *frame) Peer() *fetch.Peer {
	if f.peer == nil {
		route := f.s.info.Route
		f.peer = fetch.NewPeer(f.s.r, route != nil && route.ForwardPrefix)
	}
	return f.peer
}

// Peer returns that of the running hook.
func (s shared) Peer() *fetch.Peer { return s.f.Peer() }

// BeforeRead implements headers.Watcher.
func (*requestView) BeforeRead() {}

// BeforeWrite implements headers.Watcher.
func (v *requestView) BeforeWrite(name string) {
	if strings.HasPrefix(name, "X-Forwarded-") {
		(*frame)(v).Peer()
	}
}
