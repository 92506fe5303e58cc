package raftstorage

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// listen opens the cluster port of c, and returns it with the credentials that it uses.
func (s *store) listen(c *Cluster) (*peer.Port, *peer.Credentials, error) {
	cred := peer.NewCredentials(c.Name, string(s.id()))
	if err := applyCredentials(cred, c); err != nil {
		return nil, nil, err
	}

	port, err := peer.Listen(c.Listen, cred, peer.Options{Logger: s.cfg.Logger, Handler: s.rpc})
	if err != nil {
		return nil, nil, fmt.Errorf("cluster: %w", err)
	}
	return port, cred, nil
}

// applyCredentials updates cred from the configuration. Without a secret or TLS files it uses a random secret, so no
// peer can authenticate.
func applyCredentials(cred *peer.Credentials, c *Cluster) error {
	var err error
	switch {
	case c.Files != nil:
		err = cred.UseFiles(*c.Files)
	case c.Secret != nil:
		err = cred.UseSecrets(c.Secret, c.Previous...)
	default:
		err = cred.UseSecrets(peer.NewSecret())
	}

	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	return nil
}

// advertisedAddress returns the address at which peers reach this node. It is c.Advertise if that is set, and otherwise
// the address that is listened on. A wildcard such as 0.0.0.0 is replaced by one of this machine's addresses.
func advertisedAddress(c *Cluster, listening net.Addr) (string, error) {
	host, port, err := net.SplitHostPort(listening.String())
	if err != nil {
		return "", fmt.Errorf("cluster: %w", err)
	}

	isConfigured := c.Advertise != ""
	if isConfigured {
		host = strings.Trim(c.Advertise, "[]")
		if h, p, err := net.SplitHostPort(c.Advertise); err == nil {
			host = h
			port = p
		}
	}

	listenHost, _, _ := net.SplitHostPort(c.Listen) // Cluster.check has validated the address
	switch ip := net.ParseIP(host); {
	case ip != nil && ip.IsUnspecified() && isConfigured:
		return "", fmt.Errorf("cluster: advertise %s is not an address that others can reach", c.Advertise)
	case ip != nil && ip.IsUnspecified():
		if host, err = ownAddress(); err != nil {
			return "", err
		}
	case isLoopback(host) && !isLoopback(listenHost):
		return "", fmt.Errorf(
			"cluster: advertise %s can be reached from this machine only, and listen is %s: advertise another address, or listen on 127.0.0.1",
			host,
			c.Listen,
		)
	}
	return net.JoinHostPort(host, port), nil
}

// ownAddress returns the first global unicast address of this machine, preferring IPv4 to IPv6.
func ownAddress() (string, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("cluster: addresses of this machine: %w", err)
	}

	var firstIPv6 string
	for _, a := range all {
		n, ok := a.(*net.IPNet)
		if !ok || !n.IP.IsGlobalUnicast() {
			continue
		}
		if n.IP.To4() != nil {
			return n.IP.String(), nil
		}
		if firstIPv6 == "" {
			firstIPv6 = n.IP.String()
		}
	}

	if firstIPv6 == "" {
		return "", errors.New("cluster: this machine has no address that others can reach: set advertise")
	}
	return firstIPv6, nil
}
