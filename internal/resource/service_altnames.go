package resource

import (
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Limits of `subjectAltNames`. The length is that of the longest SPIFFE ID.
const (
	maxAltNames      = 16
	maxAltNameLength = 2048
)

var dnsAltName = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*$`)

// checkAltNames validates `subjectAltNames`, and removes duplicates from it.
func (s *Service) checkAltNames() (errs []error) {
	const field = "subjectAltNames"
	s.SubjectAltNames = withoutDuplicates(s.SubjectAltNames)
	if len(s.SubjectAltNames) == 0 {
		return nil
	}

	switch {
	case len(s.SubjectAltNames) > maxAltNames:
		return []error{Invalid(field, "", "must not be more than %d", maxAltNames)}
	case s.TLSSkipVerify:
		errs = errorListAt(field, "cannot be verified with tlsSkipVerify: remove one of the two")
	case s.proxySkipsVerify():
		errs = errorListAt(
			field, "cannot be verified with proxy.transport.tls.insecure_skip_verify: remove one of the two",
		)
	case slices.ContainsFunc(s.URLs, func(u string) bool { return !usesTLS(u) }):
		errs = errorListAt(field, "need TLS: all urls must begin with https or wss")
	}

	for i, name := range s.SubjectAltNames {
		if !isValidAltName(name) {
			errs = append(errs, Invalid(
				indexPath(field, i), name, "must be a DNS name, or a URI such as spiffe://example.org/orders",
			))
		}
	}
	return errs
}

// proxySkipsVerify reports whether s.Proxy sets transport.tls.insecure_skip_verify.
func (s *Service) proxySkipsVerify() bool {
	var proxy struct {
		Transport struct {
			TLS struct {
				SkipVerify bool `json:"insecure_skip_verify"`
			} `json:"tls"`
		} `json:"transport"`
	}
	_ = json.Unmarshal(s.Proxy, &proxy) // normalizeProxy reports what is wrong with it
	return proxy.Transport.TLS.SkipVerify
}

// isValidAltName reports whether name is a DNS name or a URI, and not too long.
func isValidAltName(name string) bool {
	u, err := url.Parse(name)
	// A URI needs more than a number after its scheme, because host:port parses as a URI too.
	isURI := err == nil && u.Scheme != "" && !isValidPort(u.Opaque+u.Host+u.Path) && !strings.Contains(name, " ")
	return len(name) <= maxAltNameLength && (isURI || dnsAltName.MatchString(name))
}
