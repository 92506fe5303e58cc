package resource

import (
	"net/url"
	"path"
	"slices"
	"strings"
)

// SocketPathOf returns the path of the Unix socket that a service's URL names, or "" if it is no valid URL of a socket.
func SocketPathOf(raw string) string {
	if !strings.HasPrefix(raw, "unix:/") || strings.ContainsAny(raw, "?#") {
		return ""
	}

	u, err := url.Parse(raw)
	if err != nil || u.Host != "" || u.User != nil {
		return ""
	}
	return path.Clean("/" + u.Path)
}

func (s *Service) hasSocket() bool {
	return slices.ContainsFunc(s.URLs, func(raw string) bool { return SocketPathOf(raw) != "" })
}

// checkSockets rejects the fields that replace the host of a URL, which a socket does not have.
func (s *Service) checkSockets() error {
	if s.hasSocket() && (s.Discovery != "" || s.Instances != "") {
		return Invalid("urls", "", "must not have a Unix socket with discovery or instances: use a separate service")
	}
	return nil
}

// CheckSockets returns an error for each URL of a Unix socket that allowed rejects.
func CheckSockets(s *Service, allowed func(path string) error) (errs []error) {
	for i, raw := range s.URLs {
		if socket := SocketPathOf(raw); socket != "" {
			if err := allowed(socket); err != nil {
				errs = append(errs, Invalid(indexPath("urls", i), raw, "is not allowed: %s", err))
			}
		}
	}
	return errs
}
