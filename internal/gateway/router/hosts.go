package router

import (
	"iter"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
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

// keysOfHost yields the keys that match a canonical host, except [AnyHost], in order of precedence: the whole host,
// then each suffix that begins with a dot, which is the key of a wildcard.
func keysOfHost(host string) iter.Seq[HostKey] {
	return func(yield func(HostKey) bool) {
		for i := max(0, len(host)-resource.MaxHost); i < len(host); i++ { // no key is longer
			if (i == 0 || host[i] == '.') && !yield(HostKey(host[i:])) {
				return
			}
		}
	}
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
