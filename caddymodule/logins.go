package caddymodule

import (
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
)

// Leases returns the client for the cluster's leases, for the directives of sites.
func (a *App) Leases() lease.Client { return a.node.Leases }

// CookieKey returns the source of the node's key for session cookies, for the directives of sites. It returns nil if
// the configuration does not open the store.
func (a *App) CookieKey() cookiekey.Source {
	if !a.opensStoreAtStart {
		return nil
	}
	return a.node.CookieKey
}

var (
	_ dgateapp.LeaseHolder     = (*App)(nil)
	_ dgateapp.CookieKeyHolder = (*App)(nil)
)
