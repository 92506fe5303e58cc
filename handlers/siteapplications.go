package handlers

import (
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// applications tells which namespaces have routes to the application behind one of a site's own proxies.
type applications struct {
	addresses []string // those that the proxy dials, in the form of comparableAddress
	isDynamic bool     // the proxy may dial any address
	known     atomic.Pointer[applicationsInTable]
}

// applicationsInTable holds the results for one routing table. It does not keep that table in memory.
type applicationsInTable struct {
	table   weak.Pointer[gateway.Table]
	sharing sync.Map // by the name of the namespace

	findDialing sync.Once
	dialing     []string
}

// sharing says how a namespace relates to the application behind a proxy. A closer relation is greater.
type sharing int

const (
	separate       sharing = iota // its routes lead to other applications
	sharesBasePath                // a service may lead to the application, but below a path of its URL
	sharesPaths                   // a route may lead to the application, which knows the route's paths
)

func newApplications(proxy *reverseproxy.Handler) *applications {
	addresses := proxyAddressesOf(proxy)
	hasPlaceholder := func(address string) bool { return strings.Contains(address, "{") }
	return &applications{
		addresses: addresses,
		isDynamic: proxy.DynamicUpstreams != nil || slices.ContainsFunc(addresses, hasPlaceholder),
	}
}

func (a *applications) in(table *gateway.Table) *applicationsInTable {
	known := a.known.Load()
	if known == nil || known.table.Value() != table {
		known = &applicationsInTable{table: weak.Make(table)}
		a.known.Store(known)
	}
	return known
}

// sharingWith returns how a namespace of table relates to the application.
func (a *applications) sharingWith(table *gateway.Table, n *gateway.Namespace) sharing {
	known := &a.in(table).sharing
	if result, ok := known.Load(n.Resource.Name); ok {
		return result.(sharing)
	}

	result := a.findSharing(n)
	known.Store(n.Resource.Name, result)
	return result
}

func (a *applications) findSharing(n *gateway.Namespace) sharing {
	result := separate
	for _, service := range n.Services {
		hasOtherAddresses := service.Resource.Instances != "" || service.Resource.Discovery != ""
		for _, target := range service.URLTargets() {
			if !hasOtherAddresses && !a.mayInclude(target) {
				continue
			}
			if !target.HasPath() {
				return sharesPaths
			}
			result = sharesBasePath
		}
	}

	// A step such as "caddy: reverse_proxy" has an upstream of its own.
	hasOwnUpstream := func(step resource.Step) bool { return step.Traits().MayReachUpstream }
	for _, route := range n.Routes {
		if route.Service == nil && slices.ContainsFunc(route.Steps, hasOwnUpstream) {
			return sharesPaths
		}
	}
	return result
}

// mayInclude reports whether a target may be the proxy's application. A host has many names and addresses, so only
// another port shows that it is not.
func (a *applications) mayInclude(target *upstream.Target) bool {
	hasSamePort := func(address string) bool { return comparablePort(address) == comparablePort(target.Dial) }
	return a.isDynamic || slices.ContainsFunc(a.addresses, hasSamePort)
}

// comparablePort returns the port of an address, or all of it for a Unix socket. 80 and 443 count as one port.
func comparablePort(address string) string {
	_, port, err := net.SplitHostPort(address)
	switch {
	case err != nil:
		return address
	case port == "443":
		return "80"
	default:
		return port
	}
}

// namespacesDialing returns the names of the namespaces in which a service has one of the proxy's very addresses.
func (a *applications) namespacesDialing(table *gateway.Table) []string {
	isOwn := func(target *upstream.Target) bool {
		return slices.Contains(a.addresses, comparableAddress(target.Dial))
	}

	known := a.in(table)
	known.findDialing.Do(func() {
		for name, n := range table.Namespaces {
			for _, service := range n.Services {
				if slices.ContainsFunc(service.URLTargets(), isOwn) {
					known.dialing = append(known.dialing, name)
					break
				}
			}
		}
		slices.Sort(known.dialing)
	})
	return known.dialing
}
