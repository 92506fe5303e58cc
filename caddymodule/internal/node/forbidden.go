package node

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// forbiddenAddresses holds the addresses of all admin endpoints that this process has had. None is ever removed,
// because Caddy closes old endpoints with a delay.
//
//nolint:gochecknoglobals // admin endpoints belong to the whole process
var forbiddenAddresses addressSet

// addressSet is a set of addresses that only grows. It is safe for concurrent use.
type addressSet struct {
	mu    sync.Mutex
	addrs []netip.AddrPort
}

func (s *addressSet) add(addrs []netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, addr := range addrs {
		if !slices.Contains(s.addrs, addr) {
			s.addrs = append(slices.Clip(s.addrs), addr) // copy, because readers hold the old slice
		}
	}
}

func (s *addressSet) list() []netip.AddrPort {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addrs
}

// Forbid permanently blocks the scripts and services of all nodes from reaching addrs. It reports whether any node
// exists.
func Forbid(addrs []netip.AddrPort) (running bool) {
	forbiddenAddresses.add(addrs)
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
	n.Fetch.Configure(fetch.Options{Policy: s.Fetch, Forbidden: forbiddenAddresses.list(), FakeNetwork: s.Network})
}
