package caddymodule

import (
	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
)

// Leases returns the client for the cluster's leases, for the directives of sites.
func (a *App) Leases() lease.Client { return a.node.Leases }

var _ dgateapp.LeaseHolder = (*App)(nil)
