package resource

import (
	"encoding/json"
	"net/netip"
	"net/url"
	"time"
)

// The values of [Service.Discovery].
const (
	DiscoveryDNS = "dns"
	DiscoverySRV = "srv"
)

// MinDiscoveryMaxAge is the least `discoveryMaxAge`. Names are looked up every five seconds, so a shorter one would
// drop working addresses after one slow lookup.
const MinDiscoveryMaxAge = 10 * time.Second

// checkDiscovery validates `discovery`, and the URLs that it applies to.
func (s *Service) checkDiscovery() (errs []error) {
	switch s.Discovery {
	case "":
		return nil
	case DiscoveryDNS, DiscoverySRV:
	default:
		return []error{Invalid("discovery", s.Discovery, "must be %s or %s", DiscoveryDNS, DiscoverySRV)}
	}

	urlsWithHostName := 0
	for i, raw := range s.URLs {
		u, err := url.Parse(raw)
		if err != nil {
			return nil // the validation of urls reports it
		}
		if _, err := netip.ParseAddr(u.Hostname()); err == nil {
			continue // an IP address is not resolved
		}
		urlsWithHostName++
		if s.Discovery == DiscoverySRV && u.Port() != "" {
			errs = append(errs, Invalid(
				indexPath("urls", i), raw, "must not have a port with discovery srv: the SRV records supply it",
			))
		}
	}

	if urlsWithHostName == 0 && len(s.URLs) > 0 {
		errs = append(errs, Invalid("discovery", "", "has no effect: all urls have IP addresses instead of names"))
	}
	return errs
}

// checkDiscoveryMaxAge validates `discoveryMaxAge`.
func (s *Service) checkDiscoveryMaxAge() error {
	const field = "discoveryMaxAge"
	switch {
	case s.DiscoveryMaxAge == 0:
		return nil
	case s.Discovery == "":
		return Invalid(field, "", "has no effect without discovery: set that to %s or %s", DiscoveryDNS, DiscoverySRV)
	case time.Duration(s.DiscoveryMaxAge) < MinDiscoveryMaxAge:
		return Invalid(field, s.DiscoveryMaxAge.String(), "must be at least %s, or 0 for no limit", MinDiscoveryMaxAge)
	}
	return nil
}

// Resolvers returns the addresses in `proxy.transport.resolver` of a valid service.
func Resolvers(s *Service) []string {
	var proxy struct {
		Transport struct {
			Resolver struct {
				Addresses []string `json:"addresses"`
			} `json:"resolver"`
		} `json:"transport"`
	}
	if s.Proxy != nil {
		_ = json.Unmarshal(s.Proxy, &proxy) // Validate has checked it
	}
	return proxy.Transport.Resolver.Addresses
}
