package resource

import (
	"errors"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// MaxInstances is how many addresses a list of instances may have.
const MaxInstances = 10_000

// instanceHost matches a host name. Its last label is not a number, which would be a mistyped IP address.
var instanceHost = regexp.MustCompile(`^([\w-]{1,63}\.){0,15}[\w-]{0,62}[a-z][\w-]{0,62}\.?$`)

// CheckInstanceList validates the namespace and the name of a list of instances.
func CheckInstanceList(key Key) error {
	return errors.Join(checkNameNamespaceAndTags(key.Name, key.Namespace, nil)...)
}

// InstanceAddresses validates the addresses in a field, and returns them in canonical form.
func InstanceAddresses(field string, addresses []string) ([]string, error) {
	var errs []error
	canonical := make([]string, len(addresses))
	for i, text := range addresses {
		canonical[i] = canonicalAddress(text)
		if canonical[i] == "" {
			errs = append(errs, Invalid(
				indexPath(field, i), text, "must be a host and a port without a scheme, such as 10.0.0.1:8080",
			))
		}
	}
	return canonical, errors.Join(errs...)
}

// canonicalAddress returns host:port in canonical form, or "" if the address is invalid.
func canonicalAddress(text string) string {
	host, digits, _ := net.SplitHostPort(strings.ToLower(text)) // after an error, digits is empty and fails to parse
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || port == 0 {
		return ""
	}

	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" {
		host = ip.Unmap().String()
	} else if !instanceHost.MatchString(host) {
		return ""
	}
	return net.JoinHostPort(host, strconv.FormatUint(port, 10))
}

// checkInstances validates `instances`.
func (s *Service) checkInstances() error {
	switch {
	case s.Instances == "":
		return nil
	case s.Discovery != "":
		return Invalid("instances", "", "cannot be used with discovery: remove one of them")
	case len(s.URLs) > 1:
		return Invalid("urls", "", "must be one URL with instances: add addresses with dgate-cli instance add")
	}
	return checkName("instances", s.Instances)
}
