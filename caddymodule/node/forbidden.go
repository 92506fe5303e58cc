package node

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// forbidden holds the addresses of all admin endpoints that this process has had. None is ever removed, because Caddy
// closes old endpoints with a delay.
//
//nolint:gochecknoglobals // admin endpoints belong to the whole process
var forbidden endpoints

type endpoints struct {
	mu    sync.Mutex
	addrs []netip.AddrPort
}

func (e *endpoints) add(addrs []netip.AddrPort) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, addr := range addrs {
		if !slices.Contains(e.addrs, addr) {
			e.addrs = append(slices.Clip(e.addrs), addr) // copy, because readers hold the old slice
		}
	}
}

func (e *endpoints) list() []netip.AddrPort {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.addrs
}

// Forbid permanently blocks the scripts and services of all nodes from reaching addrs. It reports whether any node
// exists.
func Forbid(addrs []netip.AddrPort) (running bool) {
	forbidden.add(addrs)
	nodes.Range(func(_, n any) bool {
		running = true
		n.(*Node).configureFetch()
		return true
	})
	return running
}

// configureFetch applies the current settings to the fetch client, and blocks the admin endpoints.
func (n *Node) configureFetch() {
	n.fetchMu.Lock()
	defer n.fetchMu.Unlock()
	s := n.settings.Load()
	n.Fetch.Configure(fetch.Options{Policy: s.Fetch, Forbidden: forbidden.list(), Network: s.Network})
}
