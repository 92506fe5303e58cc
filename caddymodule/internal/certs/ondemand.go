package certs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// OnDemandFindings warns about the first pattern of a domain that can get no certificate, because its HTTPS site lacks
// on-demand TLS. It finds nothing before [Config.Begin].
func (c *Config) OnDemandFindings(domain *resource.Domain) lint.Findings {
	if domain.TLS == resource.TLSOff || domain.Cert != "" {
		return nil
	}

	apps := c.apps.Load()
	if apps == nil || apps.sites == nil {
		return nil
	}
	if !slices.ContainsFunc(domain.PortsOrZero(), apps.sites.hasCatchAllOn) {
		return nil
	}

	for i, pattern := range domain.Patterns {
		subject := certificateSubject(pattern, domain.TLS)
		if subject == "" || c.isOnDemand(subject) {
			continue
		}

		// A site that names the host gets its own certificate, which may not have arrived yet, or is for plain HTTP.
		if apps.sites.names(subject) || len(c.cachedFor(subject)) > 0 {
			continue
		}

		return lint.Findings{lint.MissingOnDemand.At(
			domain.Key(), fmt.Sprintf("patterns[%d]", i),
			"domain %s can get no certificate for %s, because its HTTPS site lacks tls { on_demand }",
			domain.Name, pattern,
		)}
	}
	return nil
}

// certificateSubject returns the name or wildcard for which a domain's pattern allows certificates, or "" if it allows
// none. tlsMode is the domain's field tls.
func certificateSubject(text, tlsMode string) string {
	pattern, err := resource.ParseHostPattern(text)
	if err != nil || pattern.NoMatchReason() != "" || strings.Contains(pattern.Text, "_") {
		return "" // each has its own error or warning
	}

	isWildcard := pattern.Form == resource.HostSuffix && strings.HasPrefix(pattern.Text, ".")
	switch {
	case pattern.Form == resource.HostExact:
		return pattern.Text
	case isWildcard && tlsMode == resource.TLSEach:
		return "*" + pattern.Text
	}
	return ""
}

// siteSummary says which hosts the sites of a configuration accept.
type siteSummary struct {
	hosts     []string               // the names and wildcards of all sites
	catchAlls []caddy.NetworkAddress // the addresses of the HTTPS sites that have dgate and accept any host
}

// summarizeSites reads the sites of a provisioned HTTP app.
func summarizeSites(app *caddyhttp.App) *siteSummary {
	summary := &siteSummary{}
	for _, server := range app.Servers {
		hasCatchAll := false
		for _, route := range server.Routes {
			hosts := hostsOf(route)
			summary.hosts = append(summary.hosts, hosts...)
			hasCatchAll = hasCatchAll || (len(hosts) == 0 && hasGateway(route))
		}
		if !hasCatchAll || len(server.TLSConnPolicies) == 0 {
			continue
		}

		for _, listen := range server.Listen {
			if address, err := caddy.ParseNetworkAddress(listen); err == nil {
				summary.catchAlls = append(summary.catchAlls, address)
			}
		}
	}
	return summary
}

// names reports whether a site lists a host, or a wildcard that covers it.
func (s *siteSummary) names(host string) bool {
	return slices.ContainsFunc(s.hosts, func(listed string) bool { return certmagic.MatchWildcard(host, listed) })
}

// hasCatchAllOn reports whether an HTTPS site with dgate accepts any host on a port. Port 0 stands for any port.
func (s *siteSummary) hasCatchAllOn(port int) bool {
	return slices.ContainsFunc(s.catchAlls, func(address caddy.NetworkAddress) bool {
		return port == 0 || (address.StartPort <= uint(port) && uint(port) <= address.EndPort)
	})
}

// hostsOf returns the hosts in a route's own matchers, as Caddy's automatic HTTPS reads them.
func hostsOf(route caddyhttp.Route) []string {
	var hosts []string
	replacer := caddy.NewReplacer()
	for _, matcher := range slices.Concat(route.MatcherSets...) {
		if listed, ok := matcher.(*caddyhttp.MatchHost); ok {
			for _, host := range *listed {
				hosts = append(hosts, replacer.ReplaceKnown(host, ""))
			}
		}
	}
	return hosts
}

// hasGateway reports whether a route, or a block within it, has the directive dgate.
func hasGateway(route caddyhttp.Route) bool {
	return slices.ContainsFunc(route.Handlers, func(handler caddyhttp.MiddlewareHandler) bool {
		if block, ok := handler.(*caddyhttp.Subroute); ok {
			return slices.ContainsFunc(block.Routes, hasGateway)
		}
		return caddy.GetModuleID(handler) == "http.handlers.dgate"
	})
}
