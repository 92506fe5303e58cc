package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// DefaultPort is used for join addresses that have no port.
const DefaultPort = "7373"

// resolver is the part of [net.Resolver] that finds members.
type resolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// CheckJoin validates one entry of the join list. It does no DNS lookups.
func CheckJoin(entry string) error {
	_, err := parseJoin(entry)
	return err
}

type joinEntry struct {
	scheme string // "", dns or srv
	host   string
	port   string // "" for srv
}

// parseJoin reads host:port, dns://name:port or srv://_dgate._tcp.name.
func parseJoin(entry string) (joinEntry, error) {
	scheme, rest, found := strings.Cut(entry, "://")
	if !found {
		scheme = ""
		rest = entry
	}

	invalid := func(problem string) (joinEntry, error) {
		return joinEntry{}, fmt.Errorf(
			"join %s %s: expected host:port, dns://name:port or srv://_dgate._tcp.name", entry, problem,
		)
	}

	switch scheme {
	case "", "dns": // checked below
	case "srv":
		if !strings.HasPrefix(rest, "_") || strings.Contains(rest, ":") || strings.Count(rest, ".") < 2 {
			return invalid("does not name a service, such as srv://_dgate._tcp.example.com")
		}
		return joinEntry{scheme: scheme, host: rest}, nil
	default:
		return invalid("has an unknown scheme")
	}

	host, port, err := splitAddress(rest)
	if err != nil {
		return invalid("is not an address (" + err.Error() + ")")
	}
	return joinEntry{scheme: scheme, host: host, port: port}, nil
}

// splitAddress splits an address into host and port, and validates both. A missing port means [DefaultPort].
func splitAddress(address string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(address)
	if addrErr, ok := errors.AsType[*net.AddrError](err); ok && addrErr.Err == "missing port in address" {
		host = strings.Trim(address, "[]")
		port = DefaultPort
		err = nil
	}

	if err != nil {
		return "", "", err
	}
	if host == "" || strings.ContainsAny(host, "/ @") {
		return "", "", errors.New("it has no host")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", "", fmt.Errorf("invalid port %q", port)
	}
	return host, port, nil
}

// resolveJoin resolves the join list to unique addresses, in order. The error names the entries that failed; the
// addresses of the others are still returned.
func resolveJoin(ctx context.Context, r resolver, entries []string) (addresses []string, err error) {
	var problems []error
	for _, text := range entries {
		entry, err := parseJoin(text)
		if err != nil {
			problems = append(problems, err)
			continue
		}

		found, err := entry.resolve(ctx, r)
		if err == nil && len(found) == 0 {
			err = errors.New("it resolves to no address")
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("join %s: %w", text, err))
		}
		for _, address := range found {
			if !slices.Contains(addresses, address) {
				addresses = append(addresses, address)
			}
		}
	}
	return addresses, errors.Join(problems...)
}

// resolve looks up the addresses of one entry. A plain host:port is returned as it is.
func (e joinEntry) resolve(ctx context.Context, r resolver) (addresses []string, err error) {
	switch e.scheme {
	case "dns":
		hosts, err := r.LookupHost(ctx, e.host)
		slices.Sort(hosts)
		for _, host := range hosts {
			addresses = append(addresses, net.JoinHostPort(host, e.port))
		}
		return addresses, err
	case "srv":
		_, records, err := r.LookupSRV(ctx, "", "", e.host)
		for _, record := range records {
			target := strings.TrimSuffix(record.Target, ".")
			addresses = append(addresses, net.JoinHostPort(target, strconv.Itoa(int(record.Port))))
		}
		return addresses, err
	}
	return []string{net.JoinHostPort(e.host, e.port)}, nil
}
