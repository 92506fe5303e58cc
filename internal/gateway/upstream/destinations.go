package upstream

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Destinations returns where the URLs of the service lead. The caller must not modify the result.
func (s *Service) Destinations() []resource.Destination { return s.destinations }

// findDestinations returns the value of s.destinations, for which s needs its targets.
func (s *Service) findDestinations() (all []resource.Destination) {
	for _, t := range s.targets {
		found := resource.Destination{Application: applicationAt(t), BasePath: strings.TrimSuffix(t.path, "/")}
		if s.Resource.Instances != "" { // they replace the host and port of the URL
			found.Application = "instances " + s.Resource.Instances
		}
		if !slices.Contains(all, found) {
			all = append(all, found)
		}
	}
	return all
}

// applicationAt returns the address of a target in the form that its spellings share. It resolves no names.
func applicationAt(t *Target) string {
	if t.Transport.Socket != "" {
		return t.Dial
	}

	host, port, _ := net.SplitHostPort(t.Dial) // newTarget has joined them
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if addr, err := netip.ParseAddr(host); err == nil {
		host = addr.Unmap().String()
	}
	switch host {
	case "127.0.0.1", "::1", "0.0.0.0", "::":
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}
