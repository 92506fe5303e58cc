package options

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ParseSize parses a size such as 256MiB. A number without a unit is bytes, and is rejected below minWithoutUnit.
func ParseSize(text string, minWithoutUnit uint64) (uint64, error) {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && n > 0 && n < minWithoutUnit {
		return 0, fmt.Errorf("needs a unit: %d is %[1]d bytes; write %[1]dMiB, or %[1]dB if that is meant", n)
	}

	n, err := humanize.ParseBytes(text)
	if err != nil || n == 0 || n > 1<<50 {
		return 0, fmt.Errorf("must be a size such as 256MiB, not %q", text)
	}
	return n, nil
}

// ParseIPRanges parses IP addresses and CIDR ranges.
func ParseIPRanges(list []string) (all []netip.Prefix, err error) {
	for _, text := range list {
		prefix, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil && addr.Zone() == "" {
			addr = addr.Unmap()
			prefix, err = addr.Prefix(addr.BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%q must be an address such as 192.0.2.7 or a range such as 10.0.0.0/8", text)
		}

		// An IPv4-mapped IPv6 address has 96 bits before the IPv4 address.
		if ipv4Bits := prefix.Bits() - 96; ipv4Bits >= 0 && prefix.Addr().Is4In6() {
			prefix = netip.PrefixFrom(prefix.Addr().Unmap(), ipv4Bits)
		}
		all = append(all, prefix.Masked())
	}
	return all, nil
}

// CheckNamespace rejects an invalid namespace name. The empty string is valid.
func CheckNamespace(name string) error {
	if name == "" {
		return nil
	}
	if err := (&resource.Namespace{Name: name}).Validate(); err != nil {
		return fmt.Errorf("namespace %q: %w", name, err)
	}
	return nil
}
