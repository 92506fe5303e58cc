// Package adminguard finds the addresses of Caddy's admin endpoints and blocks scripts and services from reaching
// them.
package adminguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

func init() { caddy.RegisterModule(new(Guard)) }

// Guard is an admin module without routes. Caddy loads it into every admin endpoint before the endpoint starts
// listening. Guard then blocks scripts and services from reaching the endpoint's address. This also protects the
// endpoint of a configuration that fails to load, which Caddy leaves open.
type Guard struct{}

// CaddyModule implements [caddy.Module].
func (*Guard) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "admin.api.dgate_guard", New: func() caddy.Module { return new(Guard) }}
}

// Routes implements [caddy.AdminRouter].
func (*Guard) Routes() []caddy.AdminRoute { return nil }

// Provision implements [caddy.Provisioner].
func (*Guard) Provision(ctx caddy.Context) error {
	addrs, err := Addresses(ctx)
	// Forbid blocks the addresses, and reports whether this process has a node.
	if node.Forbid(addrs) {
		return err
	}
	// This process has no DGate node, and so no scripts or services to block: ignore err. If the configuration has a
	// dgate app, App.Start calls Addresses again and reports the error.
	return nil
}

// Addresses returns the addresses of Caddy's admin endpoints in the configuration of ctx. It returns an error if they
// cannot be determined, since they could then not be protected. An endpoint on a Unix socket is not in the result: its
// name is recorded for [CheckSocket] instead.
func Addresses(ctx caddy.Context) ([]netip.AddrPort, error) {
	// Package private reads unexported fields of Caddy, which another version of Caddy may not have.
	if err := private.Check(); err != nil {
		return nil, err
	}

	admin := private.AdminConfig(ctx)
	var all []netip.AddrPort
	var err error
	if !admin.Disabled {
		all, err = ResolveListenAddress(ctx, admin.Listen, caddy.DefaultAdminListen)
	}
	if admin.Remote != nil {
		addrs, remoteErr := ResolveListenAddress(ctx, admin.Remote.Listen, caddy.DefaultRemoteAdminListen)
		all = append(all, addrs...)
		err = errors.Join(err, remoteErr)
	}

	if err != nil {
		return nil, fmt.Errorf(
			"cannot determine Caddy's admin address, which scripts and services must not reach: %w", err,
		)
	}
	return all, nil
}

// ResolveListenAddress resolves a Caddy listen address to IP addresses and ports. If listen is empty, defaultListen is
// resolved instead. The result is empty for a Unix socket, whose name is recorded in adminSockets.
func ResolveListenAddress(ctx context.Context, listen, defaultListen string) ([]netip.AddrPort, error) {
	const errOnEmpty, errOnUnknown = true, true // about placeholders, such as {env.ADMIN}
	listen, err := caddy.NewReplacer().ReplaceOrErr(listen, errOnEmpty, errOnUnknown)
	if err != nil {
		return nil, err
	}

	addr, err := caddy.ParseNetworkAddress(cmp.Or(listen, defaultListen))
	switch {
	case err != nil:
		return nil, err
	case addr.IsUnixNetwork():
		name, _, _ := strings.Cut(addr.Host, "|") // permission bits may follow
		adminSockets.Store(name, true)
		return nil, nil
	case addr.IsFdNetwork():
		return inheritedAddress(ctx, addr)
	case !strings.HasPrefix(addr.Network, "tcp"):
		return nil, fmt.Errorf("%s: unknown network %s", addr, addr.Network)
	case addr.StartPort == 0:
		return nil, fmt.Errorf("%s: the port would be chosen at random; specify one", addr)
	}
	return resolveHost(ctx, addr.Host, uint16(addr.StartPort)) //nolint:gosec // a port fits in 16 bits
}

// inheritedAddress returns the address of a socket that this process inherited as a file descriptor. The result is
// empty for a Unix socket, whose name is recorded in adminSockets.
func inheritedAddress(ctx context.Context, addr caddy.NetworkAddress) ([]netip.AddrPort, error) {
	l, err := addr.Listen(ctx, 0, net.ListenConfig{}) // duplicates the descriptor, so the listener is safe to close
	if err != nil {
		return nil, err
	}

	ln, ok := l.(net.Listener)
	if !ok {
		return nil, fmt.Errorf("%s is a %T", addr, l)
	}
	defer ln.Close() //nolint:errcheck // only its address is used

	if tcpAddr, ok := ln.Addr().(*net.TCPAddr); ok {
		return []netip.AddrPort{tcpAddr.AddrPort()}, nil
	}
	adminSockets.Store(ln.Addr().String(), true)
	return nil, nil
}

// resolveHost returns the addresses at which a listener on host is reachable.
func resolveHost(ctx context.Context, host string, port uint16) ([]netip.AddrPort, error) {
	host = cmp.Or(host, "0.0.0.0")
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // this also accepts IP addresses
	if err != nil {
		return nil, err
	}

	list := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		list[i] = netip.AddrPortFrom(ip, port)
	}
	return list, nil
}

var (
	_ caddy.Provisioner = (*Guard)(nil)
	_ caddy.AdminRouter = (*Guard)(nil)
)
