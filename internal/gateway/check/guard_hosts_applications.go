package check

import (
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
)

// applicationsOf returns names for where routes without a split, or shares, send their requests. Two services are the
// same application if they have a name in common.
func (s *hostSearch) applicationsOf(shares ...*router.Route) (names []string) {
	for _, share := range shares {
		switch service := s.service(share.Resource.Service); {
		case service != nil && service.Instances != "":
			names = append(names, "instances "+service.Instances)
		case service != nil:
			for _, u := range service.URLs {
				names = append(names, "url "+comparableURL(u))
			}
		case len(share.Resource.Modules) > 0:
			names = append(names, "module "+share.Resource.Modules[0])
		case len(share.Steps) > 0 && share.Steps[len(share.Steps)-1].Module != "":
			names = append(names, "module "+share.Steps[len(share.Steps)-1].Module)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// applicationsBehind is applicationsOf for guarded routes. If one strips /admin and its service has the URL
// http://app/admin, then its requests also reach that application unchanged through http://app.
func (s *hostSearch) applicationsBehind(shares ...*router.Route) (names []string) {
	for _, share := range shares {
		own := s.applicationsOf(share)
		names = append(names, own...)
		if !share.Resource.StripPath {
			continue
		}

		for _, pattern := range share.Patterns {
			stripped := strings.TrimRight(pattern.Text, "/*")
			for _, name := range own {
				names = append(names, strings.TrimSuffix(name, stripped))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// comparableURL returns the URL of a service without a final slash, and with localhost as an address.
func comparableURL(text string) string {
	text = strings.TrimSuffix(text, "/")
	u, err := url.Parse(text)
	if err != nil || u.Hostname() != "localhost" {
		return text
	}

	u.Host = strings.TrimSuffix(net.JoinHostPort("127.0.0.1", u.Port()), ":")
	return u.String()
}
