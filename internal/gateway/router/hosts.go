package router

import (
	"slices"
	"strings"
)

// HostKey is a host of a route: a canonical name, or the suffix of a wildcard, which begins with a dot.
type HostKey string

// AnyHost is the key of routes without hosts.
const AnyHost HostKey = ""

// IsExact reports whether k is a single host name, and not a wildcard or [AnyHost].
func (k HostKey) IsExact() bool { return k != AnyHost && k[0] != '.' }

// Covers reports whether k matches every host that other matches.
func (k HostKey) Covers(other HostKey) bool {
	return k == other || (!k.IsExact() && strings.HasSuffix(string(other), string(k)))
}

// Compare orders keys that match the same host by precedence. A name is longer than the wildcards that match it.
func (k HostKey) Compare(other HostKey) int { return len(other) - len(k) }

// String returns the key as a route writes it, or "" for any host.
func (k HostKey) String() string {
	if k == AnyHost || k.IsExact() {
		return string(k)
	}
	return "*" + string(k)
}

var anyHosts = []HostKey{AnyHost}

// HostKeys returns the hosts of the route, or only [AnyHost] if it has none.
func (route *Route) HostKeys() []HostKey {
	if route.hosts == nil {
		return anyHosts
	}
	return route.hosts
}

// HasHost reports whether the route serves every host that host matches.
func (route *Route) HasHost(host HostKey) bool {
	return slices.ContainsFunc(route.HostKeys(), func(k HostKey) bool { return k.Covers(host) })
}
